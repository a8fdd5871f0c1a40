// Package text makes text from outside fit for messages and terminals: what a program has written, or another
// machine has answered.
package text

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// OneLine is the text on one line, with a space for all that cannot be printed.
func OneLine(text string) string {
	return strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, "?"), func(r rune) bool {
		return r == ' ' || !unicode.IsPrint(r)
	}), " ")
}

// Abbreviate is Of, cut to so many bytes.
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
