package lab

import (
	"net/netip"
	"testing"
)

func FuzzParseFrame(f *testing.F) {
	mac, a := probeMAC(7), netip.MustParseAddr("198.18.0.100")
	a6 := netip.MustParseAddr("fd00:18::100")
	f.Add(unicastARPFrame(mac, arpReply, proberMAC, a, mac, a))
	f.Add(echoFrame(mac, proberMAC, a, a, 1, 2))
	f.Add(echoFrame(mac, proberMAC, a6, a6, 1, 2))
	f.Add(solicitationFrame(mac, proberMAC, a6, a6))
	f.Add(advertisementFrame(mac, proberMAC, naSolicited, a6, a6))
	f.Fuzz(func(t *testing.T, b []byte) {
		if h, ok := parseFrame(b); ok && (!h.addr.IsValid() || len(h.src) != 6) {
			t.Errorf("%+v", h)
		}
	})
}

func FuzzNetlinkAddresses(f *testing.F) {
	f.Add([]byte{24, 0, 0, 0, 20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 24, 0, 0, 1, 0, 0, 0})
	f.Add([]byte{32, 0, 0, 0, 20, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 24, 0, 0, 1, 0, 0, 0, 8, 0, 2, 0, 198, 18, 0, 1})
	f.Add([]byte{16, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		forEachAddrMessage(b, func(kind uint16, a netip.Addr, _ bool) {
			if !a.IsValid() {
				t.Errorf("kind %d: invalid address", kind)
			}
		})
	})
}

func FuzzCheckResponse(f *testing.F) {
	f.Add([]byte("HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\nnode=n1"), true)
	f.Add([]byte("HTTP/1.0 503 No\r\n\r\n"), false)
	f.Add([]byte("garbage"), true)
	f.Fuzz(func(t *testing.T, b []byte, eof bool) {
		in := b[:min(len(b), maxResponseBytes)]
		req := &pendingRequest{response: in, size: len(b)}
		done, errClass := req.checkResponse(eof)
		if eof && !done {
			t.Error("not done at the end of the stream")
		}
		if done && errClass == "" && len(parseNodeName(in)) > len(in) {
			t.Error("a name longer than the answer")
		}
		parseARP(b)
	})
}
