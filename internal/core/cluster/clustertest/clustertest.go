// Package clustertest provides fixtures and checks for tests that use the replicated state.
package clustertest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// State returns a cluster with the members n1 and n2, the witness w, and the unowned group web at epoch 0.
func State(t *testing.T) cluster.State {
	t.Helper()
	var s cluster.State
	p := cluster.Policy{Groups: []cluster.GroupPolicy{Group("web", Resource("ip"))}}
	for _, c := range []cluster.Proposal{
		{Command: cluster.InitCluster{ID: "id", Cluster: "c"}},
		{Command: cluster.UpsertNode{Node: "n1", Info: &cluster.NodeState{ID: "i1", Role: cluster.RoleMember}}},
		{Command: cluster.UpsertNode{Node: "n2", Info: &cluster.NodeState{ID: "i2", Role: cluster.RoleMember}}},
		{Command: cluster.UpsertNode{Node: "w", Info: &cluster.NodeState{ID: "iw", Role: cluster.RoleWitness}}},
		{Command: cluster.ApplyConfig{Policy: &p}},
	} {
		s = Apply(t, s, c)
	}
	return s
}

// Apply applies a proposal at the next index. It fails the test if the proposal is rejected or breaks an invariant.
func Apply(t *testing.T, s cluster.State, c cluster.Proposal) cluster.State {
	t.Helper()
	if c.At.IsZero() {
		c.At = Wall
	}
	s.Index++
	next, res := s.Apply(c)
	if !res.Applied {
		t.Fatalf("%s: %+v", c.Kind(), res)
	}
	if err := CheckStep(s, next); err != nil {
		t.Fatal(err)
	}
	if err := next.Check(); err != nil {
		t.Fatal(err)
	}
	return next
}

// ThreeNodes returns a cluster of n1, the paused member n2 and the witness w1. If owner is set, it owns the group web.
func ThreeNodes(owner string) cluster.State {
	s := cluster.State{Cluster: "prod", ID: "c1",
		Nodes: map[string]cluster.NodeState{"n1": {ID: "id1", Role: cluster.RoleMember, Admin: cluster.AdminUp},
			"n2": {ID: "id2", Role: cluster.RoleMember, Admin: cluster.AdminPaused},
			"w1": {ID: "id3", Role: cluster.RoleWitness, Admin: cluster.AdminUp}},
		Policy: cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web"}}, SuspectAfter: time.Second},
		Groups: map[string]cluster.GroupState{"web": {Phase: cluster.PhaseUnowned}}}
	if owner != "" {
		s.Groups["web"] = cluster.GroupState{Phase: cluster.PhaseOwned, Owner: owner, Epoch: 4}
	}
	return s
}

// FormatResult returns "applied", "stale: WHY" or "refused: WHY".
func FormatResult(r cluster.Result) string {
	switch {
	case r.Applied:
		return "applied"
	case r.Stale:
		return "stale: " + string(r.Why.Code)
	}
	return "refused: " + string(r.Why.Code)
}

// Boot and Wall are the same instant on the boot-time clock and on the wall clock.
var (
	Boot = time.Unix(1_000_000, 0).UTC()
	Wall = time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)
)

// Resource returns the policy of an owner-only resource with typical limits.
func Resource(name string) cluster.ResourcePolicy {
	return cluster.ResourcePolicy{Name: name, RunOn: cluster.RunOnOwner, RestartAction: cluster.RestartThenFailover,
		RecoveryWait: 30 * time.Second, RestartThreshold: 1, RestartPeriod: 15 * time.Minute,
		RestartDelay: 500 * time.Millisecond, PendingTimeout: 3 * time.Minute, KillTimeout: time.Second}
}

// Group returns the policy of a cold standby group with typical limits.
func Group(name string, resources ...cluster.ResourcePolicy) cluster.GroupPolicy {
	return cluster.GroupPolicy{Name: name, FailoverThreshold: -1, FailoverPeriod: 6 * time.Hour, FailbackFrom: -1,
		FailbackTo:  -1,
		RetryPeriod: time.Hour, FailingTimeout: 5 * time.Minute, Priority: 2000, Standby: cluster.StandbyCold, Resources: resources}
}

// CheckStep verifies invariant 1 of cluster.State between a state and its successor.
func CheckStep(before, after cluster.State) error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(before.Groups)) {
		b := before.Groups[name]
		a, ok := after.Groups[name]
		if !ok {
			if after.RetiredEpochs[name] < b.Epoch {
				errs = append(errs, fmt.Errorf("invariant 1: group %s went at epoch %d, kept %d", name, b.Epoch,
					after.RetiredEpochs[name]))
			}
			continue
		}
		if a.Epoch < b.Epoch {
			errs = append(errs, fmt.Errorf("invariant 1: epoch of group %s fell from %d to %d", name, b.Epoch, a.Epoch))
		}
		if a.Owner != b.Owner && a.Owner != "" && a.Epoch <= b.Epoch {
			errs = append(errs, fmt.Errorf("invariant 1: group %s went from %q to %q within epoch %d", name,
				b.Owner, a.Owner, a.Epoch))
		}
	}
	return errors.Join(errs...)
}
