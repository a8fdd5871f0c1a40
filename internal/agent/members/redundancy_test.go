package members

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"hacluster/internal/core/incident/incidenttest"
)

// The cluster continues over the other network, so only a warning shows that the next failure will partition
// it.
func TestLostRedundancyWarning(t *testing.T) {
	network := &fakeRoutes{
		peers:  map[string][]string{"b": {"10.0.0.2:7400", "10.0.1.2:7400", "10.0.9.2:7400"}},
		active: "10.0.0.2:7400",
		down:   map[string]bool{"b@10.0.9.2:7400": true},
	}
	changes := 0
	s := &RedundancyMonitor{network: network, onChange: func() { changes++ }}
	want := func(when, address string) {
		t.Helper()
		for range routeFailureThreshold {
			s.check(t.Context())
		}
		text := incidenttest.Text(t, s.Conditions())
		if address == "" && text != "" || !strings.Contains(text, address) || strings.Contains(text, "10.0.9.2") {
			t.Errorf("%s: %q", when, text)
		}
	}
	want("one address has never responded", "")
	network.down["b@10.0.1.2:7400"] = true
	s.check(t.Context())
	if len(s.Conditions()) > 0 || changes > 0 {
		t.Error("a single failure causes a warning")
	}
	want("the network that is not in use is out", "b at 10.0.1.2:7400")
	network.active = ""
	want("the node is away", "")
	network.active = "10.0.1.2:7400"
	network.down["b@10.0.1.2:7400"], network.down["b@10.0.0.2:7400"] = false, true
	want("the network that was in use is out", "b at 10.0.0.2:7400")
	network.active = "10.0.0.7:40000"
	network.down["b@10.0.1.2:7400"] = true
	want("no address answers, and the node calls from another one", "")
	network.active = "10.0.0.2:7400"
	network.down["b@10.0.0.2:7400"], network.down["b@10.0.1.2:7400"] = false, false
	want("all are back", "")
	if changes != 4 {
		t.Errorf("got %d changes, want 4", changes)
	}
}

// A machine that got a new address by DHCP can connect to the others, but not the reverse. The warning must
// name the address instead of suggesting a firewall.
func TestMissingLocalAddressWarning(t *testing.T) {
	s := &RedundancyMonitor{localIPs: []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("192.0.2.1")},
		network: &fakeRoutes{}, onChange: func() {}}
	s.check(t.Context())
	if text := incidenttest.Text(t, s.Conditions()); !strings.HasPrefix(text, "node-address-missing: node NODE has lost its address 192.0.2.1.") {
		t.Errorf("%q", text)
	}
}

// fakeRoutes is a routeProber whose state the test sets directly.
type fakeRoutes struct {
	peers  map[string][]string
	active string
	down   map[string]bool
}

func (f *fakeRoutes) peerAddresses() map[string][]string { return f.peers }
func (f *fakeRoutes) activeAddress(string) string        { return f.active }
func (f *fakeRoutes) retainRoutes(map[string]bool)       {}

func (f *fakeRoutes) pingRoute(_ context.Context, route string) error {
	if f.down[route] {
		return errors.New("no response")
	}
	return nil
}
