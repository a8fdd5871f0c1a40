//go:build integration

package address

import (
	"log/slog"
	"testing"

	"hacluster/internal/agent/address/addresstest"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/vip/filter"
)

// testAddress is a virtual IP in a test network.
type testAddress struct {
	*addresstest.Network
	*Address
}

func newTestAddress(t *testing.T) *testAddress {
	b := addresstest.New(t)
	m, log := b.Stack.VIPs, slog.New(slog.DiscardHandler)
	vipFilter := NewFilter(FilterConfig{Unsupported: filter.Supported(), VIPs: m, Rules: b.Stack.Filter, Conns: b.Stack.Conns,
		Clock: clock.Now, Log: log,
		Forwarder: b.Stack.Forwarder})
	a := New(Config{VIPs: m, ARP: b.Stack.ARP, Filter: vipFilter,
		Spec: addresstest.Spec, Leases: addresstest.EndlessLeases{}, Clock: clock.Now, Log: log,
		PossibleOwner: true, Wake: func() {}, Record: func(cluster.Step) {}})
	a.cfg.Filter.Configure(true, true, 0)
	t.Cleanup(func() { a.Close() })
	return &testAddress{b, a}
}
