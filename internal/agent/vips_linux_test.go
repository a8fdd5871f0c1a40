package agent

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/agent/address/addresstest"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/vip/filter"
)

// endlessLease is a lease that never expires, for an address that no other node can have.
var endlessLease = address.Lease{
	Until:  func(string) (time.Time, bool) { return clock.Now().Add(time.Minute), true },
	Fresh:  func(context.Context, string) (time.Time, error) { return clock.Now().Add(time.Minute), nil },
	Proven: func(string) bool { return true },
}

// testAddress is a virtual IP in a test network.
type testAddress struct {
	*addresstest.Bench
	*address.Address
}

func newTestAddress(t *testing.T) *testAddress {
	b := addresstest.New(t)
	m, log := b.Stack.VIPs, slog.New(slog.DiscardHandler)
	front := address.NewOfGate(address.ConfigOfGate{Unsupported: filter.Supported(), VIPs: m, Gate: b.Stack.Filter, Conns: b.Stack.Conns,
		Clock: clock.Now, Log: log,
		Down: b.Stack.Forwarder.TakeDown})
	a := address.New(address.Config{VIPs: m, ARP: b.Stack.ARP, Gate: front,
		Spec: addresstest.Spec, Lease: endlessLease, Clock: clock.Now, Log: log,
		Possible: true, Wake: func() {}, Record: func(cluster.Step) {}})
	a.Gate.Follow(true, true, 0)
	t.Cleanup(func() { a.Close() })
	return &testAddress{b, a}
}
