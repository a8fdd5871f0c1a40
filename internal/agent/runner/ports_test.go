package runner

import (
	"net/netip"
	"slices"
	"testing"
)

func TestPortsOfWebServer(t *testing.T) {
	vip := netip.MustParseAddr("10.0.0.5")
	for name, c := range map[string]struct {
		listeners []string
		want      []uint16
	}{
		"unknown process":           {nil, []uint16{8080}},
		"connector without a probe": {[]string{"[::]:8080", "0.0.0.0:8443", "127.0.0.1:8005"}, []uint16{8080, 8443}},
		"only behind a local proxy": {[]string{"127.0.0.1:8080"}, nil},
		"bound to virtual IPs":      {[]string{"10.0.0.6:8080", "10.0.0.5:8081"}, []uint16{8081}},
	} {
		var listeners []netip.AddrPort
		for _, text := range c.listeners {
			listeners = append(listeners, netip.MustParseAddrPort(text))
		}
		if got := selectPorts(listeners, []uint16{8080}, vip); !slices.Equal(got, c.want) {
			t.Errorf("%s: ports %v, want %v", name, got, c.want)
		}
	}
}
