package java

import (
	"maps"
	"testing"

	"go.uber.org/goleak"
)

const sample = "# a=comment\r\n! and=another\na=1\n b : 2 \nc 3\nd\ne = x,\\\r\n   #y\\\n :z\nf==\n" +
	"dir=C:\\\\data\\\\\nh\\:i=\\u00e4\xe4${h}\r===\ng=last\\"

func TestPropertiesSyntax(t *testing.T) {
	want := map[string]string{"a": "1", "b": "2 ", "c": "3", "d": "", "e": "x,#y:z", "f": "=", "dir": `C:\data\`, "h:i": "ää${h}",
		"=": "=", "g": "last"}
	all, err := Properties([]byte(sample))
	if got := maps.Collect(all); err != nil || !maps.Equal(got, want) {
		t.Errorf("read %q, %v, want %q", got, err, want)
	}
}

// The service can write the file, and the agent reads it again and again.
func FuzzPropertiesLeaveNoGoroutine(f *testing.F) {
	for _, seed := range []string{sample, "=a\nb=c", " \f:a\rb", "a=\\u12\nb=c", "\\\n=a\nb"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
		_, _ = Properties(content)
	})
}

func TestPropertyContinuesAnywhere(t *testing.T) {
	for _, text := range []string{"ab\\\n=c", "a\\\n  b=c", "ab \\\n = c", "ab=\\\n c", "\\\nab=c", "\\\n\nab=c", "#x\\\nab=c",
		"ab=\\u00\\\n63", "ab=c\\\n\n"} {
		all, err := Properties([]byte(text))
		if got := maps.Collect(all); err != nil || !maps.Equal(got, map[string]string{"ab": "c"}) {
			t.Errorf("%q: read %q, %v", text, got, err)
		}
	}
}
