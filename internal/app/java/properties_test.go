package java

import (
	"maps"
	"strings"
	"testing"
)

const sample = "# a=comment\r\n! and=another\na=1\n b : 2 \nc 3\nd\ne = x,\\\n   #y\nf==\ng=last\\"

func TestPropertiesSyntax(t *testing.T) {
	want := map[string]string{"a": "1", "b": "2", "c": "3", "d": "", "e": "x,#y", "f": "=", "g": "last"}
	if got := maps.Collect(Properties(sample)); !maps.Equal(got, want) {
		t.Errorf("read %q, want %q", got, want)
	}
}

func FuzzProperties(f *testing.F) {
	f.Add(sample)
	f.Fuzz(func(t *testing.T, text string) {
		for key, value := range Properties(text) {
			if strings.ContainsAny(key, "=: \t") || strings.Contains(key+value, "\n") {
				t.Errorf("read %q = %q from %q", key, value, text)
			}
		}
	})
}
