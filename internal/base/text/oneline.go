// Package text helps to build messages. It sanitizes untrusted text, suggests corrections for typing errors,
// limits repeated log messages, and provides the operating system commands that messages recommend.
//
// The commands are those of the local operating system, even in a message about another node, because most
// clusters run on a single operating system.
package text

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// OneLine makes untrusted text safe to print. It replaces each run of whitespace and unprintable characters
// with one space, and invalid UTF-8 with "?".
func OneLine(text string) string {
	return strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, "?"), func(r rune) bool {
		return r == ' ' || !unicode.IsPrint(r)
	}), " ")
}

// Abbreviate applies OneLine and truncates the result to maxBytes, including a trailing "...".
func Abbreviate(text string, maxBytes int) string {
	text = OneLine(text)
	if len(text) <= maxBytes {
		return text
	}
	end := maxBytes - len("...")
	for !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + "..."
}

var quoteReplacer = strings.NewReplacer(`"`, "'", "`", "'")

// WithoutQuotes prepares untrusted text for display between double quotes. The result can neither end the quotation nor
// mark a command with backticks.
func WithoutQuotes(text string) string { return quoteReplacer.Replace(text) }
