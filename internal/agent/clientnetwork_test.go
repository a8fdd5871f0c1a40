package agent

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/vip"
)

// fakeNeighbors is a network on which only the machines in alive respond.
type fakeNeighbors struct {
	known vip.Neighborhood
	alive []netip.Addr
}

func (f *fakeNeighbors) Neighborhood(vip.Spec) (vip.Neighborhood, error) { return f.known, nil }

func (f *fakeNeighbors) Responding(_ context.Context, _ vip.Neighborhood, ips []netip.Addr,
	_ time.Duration) ([]netip.Addr, error) {
	return slices.DeleteFunc(slices.Clone(ips), func(ip netip.Addr) bool { return !slices.Contains(f.alive, ip) }), nil
}

func TestClientNetworkIsLostOnlyAfterLongUnexpectedSilence(t *testing.T) {
	gateway, neighbor := netip.MustParseAddr("198.18.0.1"), netip.MustParseAddr("198.18.0.2")
	network := &fakeNeighbors{known: vip.Neighborhood{Cached: []netip.Addr{neighbor}}}
	m := &clientNetworkMonitor{state: func() cluster.State { return cluster.State{} }, prober: network, onChange: func() {}}
	m.networks.Store(&map[clientNetwork][]vip.Spec{{}: {{Group: "web", Resource: "vip"}}})
	isLostAfter := func(d time.Duration) bool {
		for elapsed := time.Duration(0); elapsed <= d; {
			elapsed += m.check(t.Context())
		}
		r := cluster.Report{Groups: map[string]cluster.GroupReport{"web": {}}}
		m.addToReport(&r)
		return !r.Groups["web"].FailedCheck.IsZero()
	}
	if isLostAfter(time.Minute) {
		t.Error("lost because a neighbor was switched off")
	}
	network.known.Gateways = []netip.Addr{gateway}
	if isLostAfter(10 * time.Second) {
		t.Error("lost after 10 seconds")
	}
	if !isLostAfter(10 * time.Second) {
		t.Error("not lost after 20 seconds")
	}
	network.alive = []netip.Addr{neighbor}
	if isLostAfter(0) {
		t.Error("lost although a neighbor responds")
	}
}

func TestClientLinkIsDownOnlyIfNoGroupCanBeServed(t *testing.T) {
	resolve := func(s vip.Spec) (vip.Link, error) {
		if s.Interface == "missing" {
			return vip.Link{}, vip.ErrNoInterface
		}
		return vip.Link{Up: true, Carrier: s.Interface == "connected"}, nil
	}
	for _, c := range []struct {
		groupByInterface map[string]string
		want             bool
	}{
		{nil, false},
		{map[string]string{"connected": "web"}, false},
		{map[string]string{"connected": "web", "unplugged": "batch"}, false},
		{map[string]string{"connected": "web", "unplugged": "web"}, true},
		{map[string]string{"missing": "web", "unplugged": "batch"}, true},
	} {
		networks := map[clientNetwork][]vip.Spec{}
		for device, group := range c.groupByInterface {
			networks[clientNetwork{device: device}] = []vip.Spec{{Group: group, Interface: device}}
		}
		var m clientNetworkMonitor
		m.networks.Store(&networks)
		if got := m.isLinkDown(resolve); got != c.want {
			t.Errorf("%v: got %t", c.groupByInterface, got)
		}
	}
}
