//go:build integration

package agent

import (
	"log/slog"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/agent/address/addresstest"
	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/members"
	"hacluster/internal/agent/runner"
	"hacluster/internal/base/clock"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/resources"
	"hacluster/vip/filter"
)

// testAddress is a virtual IP in a test network.
type testAddress struct {
	*addresstest.Network
	*address.Address
	filter *address.Filter
}

func newTestAddress(t *testing.T) *testAddress {
	b := addresstest.New(t)
	m, log := b.Stack.VIPs, slog.New(slog.DiscardHandler)
	vipFilter := address.NewFilter(address.FilterConfig{Unsupported: filter.Supported(), VIPs: m,
		Rules: b.Stack.Filter, Conns: b.Stack.Conns,
		Clock: clock.Now, Log: log,
		Forwarder: b.Stack.Forwarder})
	a := address.New(address.Config{VIPs: m, ARP: b.Stack.ARP, Filter: vipFilter,
		Spec: addresstest.Spec, Leases: addresstest.EndlessLeases{}, Clock: clock.Now, Log: log,
		PossibleOwner: true, Wake: func() {}})
	vipFilter.Configure(true, true, 0)
	t.Cleanup(func() { a.Close() })
	return &testAddress{Network: b, Address: a, filter: vipFilter}
}

// With reset_connections = false, the clients of a lost owner are left to their own timeouts.
func TestTickleCanBeSwitchedOff(t *testing.T) {
	b := newTestAddress(t)
	n := &Node{log: discard(), clock: clock.Now, stack: b.Stack, leases: &heartbeat.Keeper{},
		directory: &members.Directory{}}
	all := newVIPSet(n, b.filter, address.NewConnReplicator(address.ReplicatorConfig{}))
	for _, on := range []bool{true, false} {
		r := config.Resource{ResourcePolicy: cluster.ResourcePolicy{Name: "ip", Address: true},
			Spec: resources.Spec{Address: netip.MustParsePrefix("198.18.0.101/24"), Tickle: on}}
		a := all.NewDriver("web", runner.Address{Resource: r, PossibleOwner: true}).(vipDriver)
		if got := a.IsTickleEnabled(); got != on {
			t.Errorf("reset_connections = %v: tickle ACKs enabled = %v", on, got)
		}
		a.Close()
	}
}

// TestSuspendDropsLease in package heartbeat covers the effect on the lease.
func TestSuspendRemovesVIPs(t *testing.T) {
	b := newTestAddress(t)
	var slept time.Duration
	runners := runner.NewSet(runner.SetConfig{})
	leases := heartbeat.New(heartbeat.Config{Name: "a", Clock: clock.Now, Suspend: clock.NewSuspendDetector(nil),
		Timing: func() lease.Timing { return lease.Timing{} }, LeaseFile: filepath.Join(t.TempDir(), "lease")})
	a := newReconciler(&Node{clock: clock.Now, runners: runners, leases: leases,
		vips:     &vipSet{stack: b.Stack, runners: runners},
		deadline: newSupervisorDeadline(nil, b.filter, clock.NewSuspendDetector(func() time.Duration { return slept }))})
	if err := b.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		slept   time.Duration
		stays   bool
		noticed bool
	}{{0, true, false}, {20 * time.Millisecond, false, true}, {20 * time.Millisecond, false, false}} {
		slept = c.slept
		if got := a.handleSuspend(); got != c.noticed {
			t.Errorf("after %v of suspend: noticed %v", c.slept, got)
		}
		if there, err := b.Stack.VIPs.Present(b.Spec()); there != c.stays || err != nil {
			t.Errorf("after %v of suspend: %v, %v", c.slept, there, err)
		}
	}
}
