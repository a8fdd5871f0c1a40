package cluster_test

import (
	"maps"
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

func TestAdvanceReceiver(t *testing.T) {
	s := clustertest.State(t)
	configure := func(receivers ...string) {
		p := s.Policy
		p.Receivers = receivers
		s = clustertest.Apply(t, s, cluster.Proposal{Command: cluster.ApplyConfig{Policy: &p, BaseVersion: s.ConfigVersion}})
	}
	want := func(what string, want cluster.Receivers) {
		t.Helper()
		if !maps.Equal(s.Receivers, want) {
			t.Errorf("%s: %v, want %v", what, s.Receivers, want)
		}
	}
	advance := func(name string, event uint64, applied bool) {
		t.Helper()
		next, res := s.Apply(cluster.Proposal{Command: cluster.AdvanceReceiver{Receiver: name, Seq: event}})
		if res.Applied != applied || res.Applied == res.Stale {
			t.Errorf("%s at %d: %+v", name, event, res)
		}
		if next.Seq != s.Seq {
			t.Error("it is an event, which would have to be told")
		}
		s = next
	}
	before := s.Seq
	configure("ops")
	want("a new receiver is told nothing of the past", cluster.Receivers{"ops": before})
	advance("ops", before+1, true)
	advance("ops", before, false) // A deposed leader's command arrives late.
	advance("ops", before+9, false)
	advance("web", before+1, false)
	want("a receiver only goes forward", cluster.Receivers{"ops": before + 1})
	configure("ops", "web")
	want("the others stay where they are", cluster.Receivers{"ops": before + 1, "web": before + 1})
	configure()
	want("none is left", nil)
}

func TestEventsInMaintenanceAreMarked(t *testing.T) {
	s := clustertest.State(t)
	on := func(scope cluster.Scope) cluster.Proposal {
		return cluster.Proposal{Command: cluster.StartMaintenance{Maintenance: &cluster.Maintenance{Scope: scope}}}
	}
	s = clustertest.Apply(t, s, on(cluster.Scope{Node: "n1"}))
	for _, c := range []struct {
		group, node string
		want        bool
	}{{"", "n1", true}, {"web", "n1", true}, {"", "n2", false}, {"web", "n2", false}} {
		next := clustertest.Apply(t, s, cluster.Proposal{Command: cluster.RecordEvent{Group: c.group, Node: c.node}})
		if got := next.Events[len(next.Events)-1].InMaintenance; got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}
