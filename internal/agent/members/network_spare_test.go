package members

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
)

// The cluster continues over the other network, so only a warning shows that the next failure will partition
// it.
func TestLostRedundancyWarning(t *testing.T) {
	used, out, news := "10.0.0.2:7400", map[string]bool{"b@10.0.9.2:7400": true}, 0
	s := &RedundancyMonitor{Others: func() []string { return []string{"b"} }, onChange: func() { news++ }, Keep: func(map[string]bool) {},
		Used:      func(string) string { return used },
		Addresses: func(string) []string { return []string{"10.0.0.2:7400", "10.0.1.2:7400", "10.0.9.2:7400"} },
		Ask: func(_ context.Context, route string) error {
			if out[route] {
				return errors.New("no answer")
			}
			return nil
		}}
	want := func(when, address string) {
		t.Helper()
		for range routeFailureThreshold {
			s.check(t.Context())
		}
		text := strings.Join(s.Warnings(), "\n")
		if address == "" && text != "" || !strings.Contains(text, address) || strings.Contains(text, "10.0.9.2") {
			t.Errorf("%s: %q", when, text)
		}
	}
	want("all is well, and one address never answered: it may lead nowhere from here", "")
	out["b@10.0.1.2:7400"] = true
	s.check(t.Context())
	if len(s.Warnings()) > 0 || news > 0 {
		t.Error("one lost packet is told")
	}
	want("the network that is not in use is out", "b at 10.0.1.2:7400")
	used = ""
	want("the node is away", "")
	used, out["b@10.0.1.2:7400"], out["b@10.0.0.2:7400"] = "10.0.1.2:7400", false, true
	want("the network that was in use is out", "b at 10.0.0.2:7400")
	used, out["b@10.0.1.2:7400"] = "10.0.0.7:40000", true
	want("no address answers, and the node calls from another one", "")
	used, out["b@10.0.0.2:7400"], out["b@10.0.1.2:7400"] = "10.0.0.2:7400", false, false
	want("all are back", "")
	if news != 4 {
		t.Errorf("%d changes told", news)
	}
}

// A machine that got a new address by DHCP can connect to the others, but not the reverse. The warning must
// name the address instead of suggesting a firewall.
func TestMissingLocalAddressWarning(t *testing.T) {
	s := &RedundancyMonitor{localIPs: []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("192.0.2.1")},
		Others: func() []string { return nil }, onChange: func() {}, Keep: func(map[string]bool) {}}
	s.check(t.Context())
	if text := strings.Join(s.Warnings(), "\n"); !strings.HasPrefix(text, "no interface has 192.0.2.1, ") {
		t.Errorf("%q", text)
	}
}
