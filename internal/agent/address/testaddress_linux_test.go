package address

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"hacluster/internal/agent/address/addresstest"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/vip/filter"
)

// endlessLease is a lease that never expires, for an address that no other node can have.
var endlessLease = Leases{
	Expiry:             func(string) (time.Time, bool) { return clock.Now().Add(time.Minute), true },
	Renew:              func(context.Context, string) (time.Time, error) { return clock.Now().Add(time.Minute), nil },
	WasHeldByLastOwner: func(string) bool { return true },
}

// testAddress is a virtual IP in a test network.
type testAddress struct {
	*addresstest.Network
	*Address
}

func newTestAddress(t *testing.T) *testAddress {
	b := addresstest.New(t)
	m, log := b.Stack.VIPs, slog.New(slog.DiscardHandler)
	front := NewFilter(FilterConfig{Unsupported: filter.Supported(), VIPs: m, Rules: b.Stack.Filter, Conns: b.Stack.Conns,
		Clock: clock.Now, Log: log,
		Down: b.Stack.Forwarder.TakeDown})
	a := New(Config{VIPs: m, ARP: b.Stack.ARP, Filter: front,
		Spec: addresstest.Spec, Lease: endlessLease, Clock: clock.Now, Log: log,
		PossibleOwner: true, Wake: func() {}, Record: func(cluster.Step) {}})
	a.Filter.Configure(true, true, 0)
	t.Cleanup(func() { a.Close() })
	return &testAddress{b, a}
}
