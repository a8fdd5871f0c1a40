//go:build integration

package vip

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/vip/viptest"
)

// On an interface without an address in the subnet, a route is added with the first VIP and removed with the
// last.
func TestNamedInterfaceGetsSubnetRoute(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.Serve(w.N1)
	for _, c := range []struct{ client, first, second, subnet, family string }{
		{"198.19.0.3/24", "198.19.0.100/24", "198.19.0.101/24", "198.19.0.0/24", "-4"},
		{"fd00:19::3/64", "fd00:19::100/64", "fd00:19::101/64", "fd00:19::/64", "-6"},
	} {
		w.IP(w.Client, c.family, "addr", "add", c.client, "dev", "eth0", "nodad")
		first, second := Spec{Address: netip.MustParsePrefix(c.first), Interface: "eth0"},
			Spec{Address: netip.MustParsePrefix(c.second), Interface: "eth0"}
		routes := func() string { t.Helper(); return w.IP(w.N1, c.family, "route", "show", c.subnet) }
		for _, s := range []Spec{first, second} {
			viptest.Must(t, w.m1.Add(s, 10*time.Second))
			testutil.EventuallyWithin(t, 5*time.Second, "the client is answered by "+s.String(), func() bool {
				return w.CanConnect(w.Client, s.Address.Addr(), time.Second)
			})
		}
		viptest.Must(t, w.m1.Remove(first))
		if got := routes(); !strings.Contains(got, "dev eth0 proto 104") {
			t.Errorf("the route is gone although an address needs it: %q", got)
		}
		viptest.Must(t, w.m1.Remove(second))
		if got := routes(); got != "" {
			t.Errorf("the route is left: %q", got)
		}
	}
}

// Restarting systemd-networkd or taking the interface down removes the route but keeps the VIP, so replies to
// clients would be lost.
func TestRenewRestoresSubnetRoute(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.Serve(w.N1)
	w.IP(w.Client, "addr", "add", "198.19.0.3/24", "dev", "eth0")
	s := Spec{Address: netip.MustParsePrefix("198.19.0.100/24"), Interface: "eth0"}
	viptest.Must(t, w.m1.Add(s, 10*time.Second))
	for _, loss := range [][][]string{{{"route", "del", "198.19.0.0/24"}},
		{{"link", "set", "eth0", "down"}, {"link", "set", "eth0", "up"}}} {
		for _, step := range loss {
			w.IP(w.N1, step...)
		}
		if w.CanConnect(w.Client, s.Address.Addr(), 100*time.Millisecond) {
			t.Errorf("after %v the client is answered without a route: the test shows nothing", loss)
		}
		testutil.EventuallyWithin(t, 5*time.Second, "the client is answered again", func() bool {
			viptest.Must(t, w.m1.Renew([]Spec{s}, 10*time.Second))
			return w.CanConnect(w.Client, s.Address.Addr(), time.Second)
		})
	}
}

// When the node's own address returns, for example after a DHCP renewal, it must be the source of outgoing
// connections again. A database may accept only that address.
func TestSubnetRouteYieldsToOtherRoutes(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	viptest.Must(t, w.m1.Add(Spec{Address: netip.MustParsePrefix("198.19.0.100/24"), Interface: "eth0"}, 10*time.Second))
	w.IP(w.N1, "addr", "add", "198.19.0.11/24", "dev", "eth0", "noprefixroute") // as NetworkManager does
	w.IP(w.N1, "route", "add", "198.19.0.0/24", "dev", "eth0", "src", "198.19.0.11", "metric", "100")
	if got := w.IP(w.N1, "route", "get", "198.19.0.3"); !strings.Contains(got, "src 198.19.0.11 ") {
		t.Error(got)
	}
}

// Otherwise renewing a thousand VIPs would add the same route a thousand times.
func TestSharedSubnetRouteIsRestoredOnce(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	var all []Spec
	for _, a := range []string{"198.19.0.100/24", "198.19.0.101/24", "198.19.0.102/24"} {
		all = append(all, Spec{Address: netip.MustParsePrefix(a), Interface: "eth0"})
		viptest.Must(t, w.m1.Add(all[len(all)-1], 10*time.Second))
	}
	snap, err := w.m1.Snapshot()
	viptest.Must(t, err)
	if subnets := snap.routedSubnets(all); len(subnets) != 1 {
		t.Errorf("routes to restore: %v, want one", subnets)
	}
	requests := func(specs []Spec) uint32 {
		before := w.m1.rtnl.sock.NextSequence()
		viptest.Must(t, w.m1.Renew(specs, 10*time.Second))
		return w.m1.rtnl.sock.NextSequence() - before
	}
	if one, three := requests(all[:1]), requests(all); three != one+2 { // one renewal for each address
		t.Errorf("%d requests for one address, %d for three of one subnet", one, three)
	}
}
