package cluster

import (
	"reflect"
	"testing"
)

func TestRecordBalancerMembers(t *testing.T) {
	s := State{Nodes: map[string]NodeState{"n1": {}}}
	a, b := BalancerMember{Node: "n1", Server: "http://a"}, BalancerMember{Node: "n1", Server: "http://b"}
	do := func(out bool, want []BalancerMember, all ...BalancerMember) {
		t.Helper()
		before := s.Balancing.Disabled
		next, res := s.Apply(Proposal{Command: RecordBalancerMembers{Node: "n1", Disabled: out, Members: all}})
		if !reflect.DeepEqual(next.Balancing.Disabled, want) || !reflect.DeepEqual(s.Balancing.Disabled, before) {
			t.Errorf("%v, want %v (%+v)", next.Balancing.Disabled, want, res)
		}
		s = next
	}
	do(true, []BalancerMember{a}, a)
	do(true, []BalancerMember{a}, a) // A new leader may repeat the command.
	do(true, []BalancerMember{a, b}, b)
	do(false, []BalancerMember{b}, a)
	do(false, []BalancerMember{b}, a)
	do(false, nil, b)
}

func TestSetBalancerRequest(t *testing.T) {
	s := State{Nodes: map[string]NodeState{"n1": {}}}
	order := func(node string, o BalancerRequest) Result {
		next, res := s.Apply(Proposal{Command: SetBalancerRequest{Node: node, Request: o}})
		s = next
		return res
	}
	if res := order("n9", BalancerDrain); res.Why.IsZero() {
		t.Error("an unknown node is accepted")
	}
	if res := order("n1", BalancerDrain); !res.Applied || s.Balancing.Requests["n1"] != BalancerDrain {
		t.Errorf("%+v", res)
	}
	if res := order("n1", BalancerDrain); !res.Stale {
		t.Errorf("the same again: %+v", res)
	}
	if res := order("n1", ""); !res.Applied || s.Balancing.Requests != nil {
		t.Errorf("%+v: %v", res, s.Balancing)
	}
	order("n1", BalancerDisable)
	if next, _ := s.Apply(Proposal{Command: RemoveNode{Node: "n1"}}); next.Balancing.Requests != nil {
		t.Errorf("the order for a removed node stays: %v", next.Balancing.Requests)
	}
}
