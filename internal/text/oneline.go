// Package text makes text from outside fit for messages and terminals: what a program has written, or another
// machine has answered.
package text

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// Of is the text on one line, with a space for all that cannot be printed.
func Of(text string) string {
	return strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, "?"), func(r rune) bool {
		return r == ' ' || !unicode.IsPrint(r)
	}), " ")
}

// Short is Of, cut to so many bytes.
func Short(text string, most int) string {
	text = Of(text)
	if len(text) <= most {
		return text
	}
	end := most - len("...")
	for !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + "..."
}
