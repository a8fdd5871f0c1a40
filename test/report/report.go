// Package report writes measured results into the manual.
package report

import (
	"fmt"
	"os"
	"strings"
	"unicode/utf8"
)

// ReplaceSection replaces the text between the lines "<!-- begin NAME..." and "<!-- end NAME -->" in a file.
// It returns an error if either marker is missing.
func ReplaceSection(file, name, content string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	head, rest, hasBegin := strings.Cut(string(text), "<!-- begin "+name)
	mark, rest, hasNewline := strings.Cut(rest, "\n")
	_, tail, hasEnd := strings.Cut(rest, "<!-- end "+name+" -->")
	if !hasBegin || !hasNewline || !hasEnd {
		return fmt.Errorf("%s: no lines <!-- begin %s ... --> and <!-- end %s -->", file, name, name)
	}
	return os.WriteFile(file, []byte(head+"<!-- begin "+name+mark+"\n"+content+"<!-- end "+name+" -->"+tail), 0o644)
}

// WrapParagraph breaks a paragraph into lines of at most 118 characters, the width of the manual. Longer
// words are not split.
func WrapParagraph(paragraph string) string {
	var b strings.Builder
	width := 0
	for _, word := range strings.Fields(paragraph) {
		n := utf8.RuneCountInString(word)
		switch {
		case width == 0:
		case width+1+n > 118:
			b.WriteByte('\n')
			width = 0
		default:
			b.WriteByte(' ')
			width++
		}
		b.WriteString(word)
		width += n
	}
	b.WriteByte('\n')
	return b.String()
}
