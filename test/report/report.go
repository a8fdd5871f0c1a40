// Package report writes measured results and generated reference sections into the manual.
package report

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

// ReplaceSection replaces the text between the lines "<!-- begin NAME -->" and "<!-- end NAME -->" in a file. The first
// line may have a remark after the name. It returns an error if either marker is missing.
func ReplaceSection(file, name, content string) error {
	head, _, tail, err := splitAtSection(file, name)
	if err != nil {
		return err
	}
	return os.WriteFile(file, []byte(head+content+tail), 0o644)
}

// ReadSection returns the content of a section of a file. See ReplaceSection.
func ReadSection(file, name string) (string, error) {
	_, content, _, err := splitAtSection(file, name)
	return content, err
}

// CheckSection fails the test unless a section of a file (see ReplaceSection) has the wanted content. If rewrite is
// true, it updates the section instead.
func CheckSection(t testing.TB, file, name, want string, rewrite bool) {
	t.Helper()
	_, got, _, err := splitAtSection(file, name)
	switch {
	case err != nil:
		t.Error(err)
	case got == want:
	case rewrite:
		if err := ReplaceSection(file, name, want); err != nil {
			t.Error(err)
		}
	default:
		t.Errorf("section %q of %s is out of date. To update it, run this package's tests with: -run %s -rewrite",
			name, file, t.Name())
	}
}

// splitAtSection returns the content of a section and the text around it, which includes the markers.
func splitAtSection(file, name string) (head, content, tail string, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return "", "", "", err
	}
	pattern := fmt.Sprintf(`(?s)^(.*?<!-- begin %s[ :,(][^\n]*\n)(.*?)(<!-- end %[1]s -->.*)$`, regexp.QuoteMeta(name))
	parts := regexp.MustCompile(pattern).FindStringSubmatch(string(text))
	if parts == nil {
		return "", "", "", fmt.Errorf("%s: no lines <!-- begin %s ... --> and <!-- end %s -->", file, name, name)
	}
	return parts[1], parts[2], parts[3], nil
}

// Escape prepares text for Markdown. Outside of code spans, it escapes the characters that would start HTML, emphasis
// or a table cell, and it turns Go templates into code spans, which the site generator would otherwise evaluate.
func Escape(text string) string {
	parts := strings.Split(text, "`")
	for i := 0; i < len(parts); i += 2 {
		parts[i] = templateAction.ReplaceAllString(markdownEscaper.Replace(parts[i]), "`$0`")
	}
	return strings.Join(parts, "`")
}

var (
	markdownEscaper = strings.NewReplacer(`\`, `\\`, "<", `\<`, "*", `\*`, "|", `\|`, "$", `\$`)
	templateAction  = regexp.MustCompile(`\{\{.*?\}\}`)
)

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
