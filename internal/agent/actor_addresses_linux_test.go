package agent

import (
	"net/netip"
	"testing"

	"hacluster/internal/agent/address"
	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/members"
	"hacluster/internal/agent/runner"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/resources"
)

// With tickle = false, the clients of a lost owner are left to their own timeouts.
func TestTickleCanBeSwitchedOff(t *testing.T) {
	b := newTestAddress(t)
	n := &Node{log: discard(), clock: clock.Now, stack: b.Stack, leases: &heartbeat.Keeper{},
		directory: &members.Directory{}}
	all := newVIPSet(n, b.Gate, address.NewOfTickle(address.ConfigOfTickle{}))
	for _, on := range []bool{true, false} {
		r := config.Resource{ResourcePolicy: cluster.ResourcePolicy{Name: "ip", Address: true},
			Spec: resources.Spec{Address: netip.MustParsePrefix("198.18.0.101/24"), Tickle: on}}
		a := all.newDriver("web", runner.Address{Resource: r, PossibleOwner: true}).(vipDriver)
		if got := a.Tickle != nil; got != on {
			t.Errorf("tickle = %v: clients are told %v", on, got)
		}
		a.Close()
	}
}
