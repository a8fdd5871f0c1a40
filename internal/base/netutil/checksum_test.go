package netutil

import "testing"

func TestChecksum(t *testing.T) {
	even, odd := []byte{0x00, 0x01, 0xf2, 0x03, 0xf4, 0xf5, 0xf6, 0xf7}, []byte{0x01}
	for _, c := range []struct {
		pseudo int
		parts  [][]byte
		want   uint16
	}{
		{0, [][]byte{even}, 0x220d}, // the example of RFC 1071
		{0, [][]byte{even[:4], even[4:]}, 0x220d},
		{0, [][]byte{even, odd}, 0x210d},
		{0x0d, [][]byte{even}, 0x2200},
		{0, [][]byte{even, {0x22, 0x0d}}, 0},
		{0, nil, 0xffff},
	} {
		if got := Checksum(c.pseudo, c.parts...); got != c.want {
			t.Errorf("%d, %x: %04x, want %04x", c.pseudo, c.parts, got, c.want)
		}
	}
}
