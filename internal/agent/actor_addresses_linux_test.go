package agent

import (
	"log/slog"
	"net/netip"
	"testing"

	"hacluster/internal/agent/address"
	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/runner"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/resources"
)

// tickle = false leaves the clients of a lost owner to their own timeouts.
func TestTickleCanBeSwitchedOff(t *testing.T) {
	b := newTestAddress(t)
	all := NewAddresses(AddressConfig{Node: "a", Log: slog.New(slog.DiscardHandler), Clock: clock.Now, Stack: b.Stack,
		Gate: b.Gate, Tickles: address.NewOfTickle(address.ConfigOfTickle{}), Leases: &heartbeat.Keeper{}})
	for _, on := range []bool{true, false} {
		r := config.Resource{ResourcePolicy: cluster.ResourcePolicy{Name: "ip", Address: true},
			Spec: resources.Spec{Address: netip.MustParsePrefix("198.18.0.101/24"), Tickle: on}}
		a := all.Driver("web", runner.Address{Resource: r, Possible: true}).(floating)
		if got := a.Tickle != nil; got != on {
			t.Errorf("tickle = %v: clients are told %v", on, got)
		}
		a.Close()
	}
}
