package hold

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
)

// clientHello returns a TLS record with a ClientHello that has the given extensions.
func clientHello(extensions ...uint16) []byte {
	prefixed := func(b []byte) []byte { return append(binary.BigEndian.AppendUint16(nil, uint16(len(b))), b...) }
	var list []byte
	for _, e := range extensions {
		// This is an outer ECH extension with arbitrary content, as a browser sends it to a server without keys.
		content := slices.Concat([]byte{0, 0, 1, 0, 1, 7}, prefixed(make([]byte, 32)), prefixed(make([]byte, 144)))
		list = append(binary.BigEndian.AppendUint16(list, e), prefixed(content)...)
	}
	body := slices.Concat([]byte{3, 3}, make([]byte, 32), []byte{0}, prefixed([]byte{0x13, 0x01}), []byte{1, 0}, prefixed(list))
	return append([]byte{22, 3, 1}, prefixed(append([]byte{1, 0}, prefixed(body)...))...)
}

func TestOnlyBrowsersAreRecognized(t *testing.T) {
	firefox := clientHello(4000, 65037)
	for name, c := range map[string]struct {
		data []byte
		want bool
	}{
		"ECH":                 {firefox, true},
		"ALPS":                {clientHello(17513), true},
		"ALPS, new number":    {clientHello(17613, 4000), true},
		"early data follows":  {append(slices.Clone(firefox), 20, 3, 3, 0, 1, 1), true},
		"another TLS client":  {clientHello(4000), false},
		"incomplete":          {firefox[:len(firefox)-1], false},
		"HTTP with the bytes": {append([]byte("POST / HTTP/1.1\r\n\r\n"), firefox...), false},
		"nothing":             {nil, false},
	} {
		if got := isBrowserHello(c.data); got != c.want {
			t.Errorf("%s: %t, want %t", name, got, c.want)
		}
	}
}

func FuzzIsBrowserHello(f *testing.F) {
	f.Add(clientHello(65037))
	f.Add(clientHello(4000, 17613))
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		original := slices.Clone(data)
		if isBrowserHello(data) && data[0] != 22 && data[0] != 21 { // A warning may precede the handshake.
			t.Errorf("%x is no TLS handshake", data)
		}
		if !bytes.Equal(data, original) {
			t.Error("the data was modified")
		}
	})
}
