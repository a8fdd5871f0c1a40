package health

import (
	"testing"
)

func FuzzParsePID(f *testing.F) {
	for _, s := range []string{"1", " 42 \n", "0", "-1", "", "abc", "99999999999999999999", "12\n34"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if pid, err := parsePID(b); err == nil && pid < 1 {
			t.Errorf("%q gave %d, which kill(2) takes for a group", b, pid)
		}
	})
}
