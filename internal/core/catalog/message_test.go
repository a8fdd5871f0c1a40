package catalog

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestArgumentsAreLimited(t *testing.T) {
	long := strings.Repeat("€", 20_000)
	for _, m := range []Message{Quote(long), New(Quoted, "text", long), New(Quoted, "text", []string{"a", long})} {
		if got := m.String(); len(got) > 4096 || !utf8.ValidString(got) || !strings.HasSuffix(got, "€...") {
			t.Errorf("got %d bytes that end with %q", len(got), got[len(got)-9:])
		}
	}
}
