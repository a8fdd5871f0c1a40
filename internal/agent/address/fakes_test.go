package address

import (
	"context"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

// fakeLeases implements Leases. By default a lease always has one minute left.
type fakeLeases struct {
	heldByLastOwner bool
	expiry          func(group string) (time.Time, bool) // optional replacement for Expiry
}

func (l fakeLeases) Expiry(group string) (time.Time, bool) {
	if l.expiry != nil {
		return l.expiry(group)
	}
	return clock.Now().Add(time.Minute), true
}

func (fakeLeases) Renew(context.Context, string) (time.Time, error) {
	return clock.Now().Add(time.Minute), nil
}

func (l fakeLeases) WasHeldByLastOwner(string) bool { return l.heldByLastOwner }

// stalePlans is the DrainPlanSource of a node that has not caught up.
type stalePlans struct{}

func (stalePlans) DrainPlan(string) (cluster.GroupState, bool) { return cluster.GroupState{}, false }
