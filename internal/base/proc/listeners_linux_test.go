package proc

import (
	"testing"
)

func FuzzParseListener(f *testing.F) {
	f.Add("0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 4711 1")
	f.Add("0: 01007F:1F90 00000000:0000 0A 0 0 0 0 0 4711")
	f.Fuzz(func(t *testing.T, line string) {
		if l, ok := parseListener(line); ok && !l.Address.IsValid() {
			t.Errorf("accepted an invalid address: %+v", l)
		}
	})
}
