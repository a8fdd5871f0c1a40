package health

import (
	"strings"
	"testing"
)

func FuzzIsReply(f *testing.F) {
	payload := []byte("0123456789abcdef")
	reply := Echo(false, 1, 1, payload)
	reply[0] = echoReply4
	f.Add(reply)
	f.Add(append([]byte{0x45, 19: 0}, reply...))
	f.Add([]byte{0x4f})
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, v6 := range []bool{false, true} {
			for _, raw := range []bool{false, true} {
				if IsReply(b, v6, raw, 1, payload) && !strings.HasSuffix(string(b), string(payload)) {
					t.Errorf("% x taken for a reply", b)
				}
			}
		}
	})
}
