package runner

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// The owner keeps a hot service with its old settings until the group has left or the service is down.
func TestOwnerDefersRestartForNewSettings(t *testing.T) {
	owned := cluster.GroupState{Owner: "n1", Phase: cluster.PhaseOwned, Epoch: 1}
	left := cluster.GroupState{Owner: "n2", Phase: cluster.PhaseOwned, Epoch: 2}
	lost := cluster.GroupState{Owner: "n2", Trigger: cluster.TriggerNodeLost}
	for name, c := range map[string]struct {
		gs   cluster.GroupState
		dead bool
		want bool // the old instance keeps running
		was  cluster.RunOn
	}{
		"it owns the group":               {owned, false, true, cluster.RunOnEveryNode},
		"it was a cold standby until now": {owned, false, true, cluster.RunOnOwner},
		"the group has left":              {left, false, false, cluster.RunOnEveryNode},
		"its connections stay": {cluster.GroupState{Owner: "n2", Phase: cluster.PhaseOwned, Epoch: 2,
			Drain: &cluster.Drain{Node: "n1"}}, false, true, cluster.RunOnEveryNode},
		"the group was just taken": {lost, false, true, cluster.RunOnEveryNode},
		"it fails there": {cluster.GroupState{Owner: "n2", Recovery: cluster.Recovery{Retries: 1}}, false, true,
			cluster.RunOnEveryNode},
		"it is down": {owned, true, false, cluster.RunOnEveryNode},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newFakeDriver()
				m.running = !c.dead
				s := newSet(t)
				defer s.Close()
				previous, next := service(), changedService()
				previous.RunOn, next.RunOn = c.was, cluster.RunOnEveryNode
				old := addRunner(s, previous, m)
				configure(s, next)
				runPass(s, reconcile.Input{Stale: true}) // A stale state defers every change.
				st := cluster.State{Policy: cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web"}}},
					Groups: map[string]cluster.GroupState{"web": c.gs},
					Nodes:  map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember}}}
				snap := runPass(s, withLease(st)).Local.Resources["web"]["svc"]
				isActive := findRunner(s, "web", "svc") == old
				if snap.Outdated != c.want || isActive != c.want {
					t.Errorf("outdated: %t, still active: %t, want %t", snap.Outdated, isActive, c.want)
				}
				if wantRetiring := !c.want && !c.dead; slices.Contains(s.retiring, old) != wantRetiring {
					t.Errorf("%d runners are retiring, want retiring: %t", len(s.retiring), wantRetiring)
				}
				advanceTime(30 * time.Second) // By now the leader knows whether a failover has worked.
				runPass(s, withLease(st))
				if c.gs.Why.IsFailure() && findRunner(s, "web", "svc") == old {
					t.Error("it keeps them for ever")
				}
			})
		})
	}
}
