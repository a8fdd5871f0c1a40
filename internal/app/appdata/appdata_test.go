package appdata

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func FuzzNamesAreSafeToPrint(f *testing.F) {
	for _, name := range []string{"uploads", "a\x1b[2J", "$(reboot)", "a\n\"b", "\xff", "a\u202eb", strings.Repeat("a/", 500)} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		var r Result
		r.add(Directory{Path: "/srv/" + name, Example: name})
		for _, d := range r.Directories {
			if text := d.Path + d.Example; len(text) > 320 || !utf8.ValidString(text) || strings.ContainsAny(text, "\x1b\n\u202e$`'\";|&,") {
				t.Errorf("got %+v", d)
			}
		}
	})
}
