package netutil

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/windows"
)

func TestOnlyOwnAddressesAreLocal(t *testing.T) {
	for addr, want := range map[string]bool{"127.0.0.1": true, "198.18.255.254": false} {
		if got := canBind(netip.MustParseAddr(addr)); got != want {
			t.Errorf("%s is local: %v", addr, got)
		}
	}
}

func TestClosedLocalPortIsRefusedWithinProbeTimeout(t *testing.T) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range all {
		n, ok := a.(*net.IPNet)
		if !ok || n.IP.To4() == nil || !n.IP.IsGlobalUnicast() {
			continue
		}
		ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: n.IP})
		if err != nil {
			continue // The adapter is disconnected.
		}
		ln.Close()
		d := net.Dialer{Timeout: time.Second, Control: FailFastIfLocal}
		if _, err := d.Dial("tcp", ln.Addr().String()); !errors.Is(err, windows.WSAECONNREFUSED) {
			t.Errorf("connecting to %s: %v", ln.Addr(), err)
		}
		return
	}
	t.Skip("needs an IPv4 address other than loopback")
}
