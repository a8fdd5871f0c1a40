// Package report writes measured results into the manual.
package report

import (
	"fmt"
	"os"
	"strings"
	"unicode/utf8"
)

// Write replaces what stands between a file's lines "<!-- begin NAME..." and "<!-- end NAME -->".
func Write(file, name, put string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	head, rest, ok := strings.Cut(string(text), "<!-- begin "+name)
	mark, rest, ok2 := strings.Cut(rest, "\n")
	_, tail, ok3 := strings.Cut(rest, "<!-- end "+name+" -->")
	if !ok || !ok2 || !ok3 {
		return fmt.Errorf("%s: no lines <!-- begin %s ... --> and <!-- end %s -->", file, name, name)
	}
	return os.WriteFile(file, []byte(head+"<!-- begin "+name+mark+"\n"+put+"<!-- end "+name+" -->"+tail), 0o644)
}

// Fill breaks a paragraph into lines as the documents have them, of 118 characters at most.
func Fill(paragraph string) string {
	var b strings.Builder
	wide := 0
	for _, word := range strings.Fields(paragraph) {
		n := utf8.RuneCountInString(word)
		switch {
		case wide == 0:
		case wide+1+n > 118:
			b.WriteByte('\n')
			wide = 0
		default:
			b.WriteByte(' ')
			wide++
		}
		b.WriteString(word)
		wide += n
	}
	b.WriteByte('\n')
	return b.String()
}
