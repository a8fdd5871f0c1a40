package runner

import (
	"testing"
	"testing/synctest"

	"hacluster/internal/cluster"
	"hacluster/resources"
)

// What runs on every node goes on by its former settings on the owner, until the group has left or it is down.
func TestTheOwnerGoesOnByFormerSettings(t *testing.T) {
	owned := cluster.GroupState{Owner: "n1", Phase: cluster.PhaseOwned, Epoch: 1}
	left := cluster.GroupState{Owner: "n2", Phase: cluster.PhaseOwned, Epoch: 2}
	lost := cluster.GroupState{Owner: "n2", Why: cluster.Reason{Rule: cluster.RuleNodeLost}}
	for name, c := range map[string]struct {
		gs   cluster.GroupState
		dead bool
		want bool // it goes on
		was  cluster.RunOn
	}{
		"it owns the group":               {owned, false, true, cluster.RunOnEveryNode},
		"it was a cold standby until now": {owned, false, true, cluster.RunOnOwner},
		"the group has left":              {left, false, false, cluster.RunOnEveryNode},
		"its connections stay": {cluster.GroupState{Owner: "n2", Phase: cluster.PhaseOwned, Epoch: 2,
			Drain: &cluster.Drain{Node: "n1"}}, false, true, cluster.RunOnEveryNode},
		"the group was just taken": {lost, false, true, cluster.RunOnEveryNode},
		"it fails there": {cluster.GroupState{Owner: "n2", Failures: cluster.Failures{Failed: true}}, false, true,
			cluster.RunOnEveryNode},
		"it is down": {owned, true, false, cluster.RunOnEveryNode},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine()
				m.running = !c.dead
				s, k := changed(t, m)
				defer s.Close()
				old, next := s.retiring[0], s.waiting[k]
				old.Resource.RunOn, next.res.RunOn = c.was, cluster.RunOnEveryNode
				next.res.Spec = resources.Spec{Kind: resources.KindProcess, Command: []string{"/bin/true"}}
				s.live[k], s.later, s.retiring, s.waiting = old, map[key]opening{k: next}, nil, map[key]opening{}
				st := cluster.State{Policy: cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web"}}},
					Groups: map[string]cluster.GroupState{"web": c.gs},
					Nodes:  map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember}}}
				s.succeed(st)
				local, _ := s.Local(st)
				if lr := local["web"]["svc"]; lr.Outdated != c.want || (s.live[k] == old) != c.want ||
					(len(s.retiring) == 0) != c.want {
					t.Errorf("former settings: %+v, %d retiring", lr, len(s.retiring))
				}
				settle(returnsWithin)
				if s.succeed(st); c.gs.Why.IsFailure() && s.live[k] == old {
					t.Error("it keeps them for ever")
				}
			})
		})
	}
}
