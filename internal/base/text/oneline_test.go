package text

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func FuzzAbbreviate(f *testing.F) {
	for _, s := range []string{"", "ok", "a\nb", "\r\n x", "\xff\xfe", strings.Repeat("ä", 300), "a\x1b[31m\u00a0"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		got := Abbreviate(s, 200)
		if len(got) > 200 || !utf8.ValidString(got) || got != strings.TrimSpace(got) ||
			strings.ContainsFunc(got, func(r rune) bool { return !unicode.IsPrint(r) }) {
			t.Errorf("%q became %q", s, got)
		}
	})
}

func TestOneLineCollapsesWhitespace(t *testing.T) {
	if got := OneLine(" a\tb\n\x1b c\xff "); got != "a b c?" {
		t.Errorf("%q", got)
	}
}
