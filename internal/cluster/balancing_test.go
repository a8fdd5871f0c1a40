package cluster

import (
	"reflect"
	"testing"
)

func TestMembersOfBalancersAreKeptWhileTheyAreOut(t *testing.T) {
	s := State{Nodes: map[string]NodeState{"n1": {}}}
	a, b := Member{Node: "n1", Server: "http://a"}, Member{Node: "n1", Server: "http://b"}
	do := func(out bool, want []Member, all ...Member) {
		t.Helper()
		before := s.Balancing.Taken
		next, res := s.Apply(Command{Kind: CmdTaken, Node: "n1",
			Order: Order{Offline: out, Balancing: &StateOfBalancing{Taken: all}}})
		if !reflect.DeepEqual(next.Balancing.Taken, want) || !reflect.DeepEqual(s.Balancing.Taken, before) {
			t.Errorf("%v, want %v (%+v)", next.Balancing.Taken, want, res)
		}
		s = next
	}
	do(true, []Member{a}, a)
	do(true, []Member{a}, a) // of a leader that has not seen the first one
	do(true, []Member{a, b}, b)
	do(false, []Member{b}, a)
	do(false, []Member{b}, a)
	do(false, nil, b)
}

func TestOrdersForBalancers(t *testing.T) {
	s := State{Nodes: map[string]NodeState{"n1": {}}}
	order := func(node string, o OrderOfBalancing) Result {
		next, res := s.Apply(Command{Kind: CmdBalancer, Node: node,
			Order: Order{Balancing: &StateOfBalancing{Orders: map[string]OrderOfBalancing{node: o}}}})
		s = next
		return res
	}
	if res := order("n9", DrainOfBalancing); res.Why == "" {
		t.Error("an unknown node is accepted")
	}
	if res := order("n1", DrainOfBalancing); !res.Applied || s.Balancing.Orders["n1"] != DrainOfBalancing {
		t.Errorf("%+v", res)
	}
	if res := order("n1", DrainOfBalancing); !res.Stale {
		t.Errorf("the same again: %+v", res)
	}
	if res := order("n1", ""); !res.Applied || s.Balancing.Orders != nil {
		t.Errorf("%+v: %v", res, s.Balancing)
	}
	order("n1", Disable)
	if next, _ := s.Apply(Command{Kind: CmdRemoveNode, Node: "n1"}); next.Balancing.Orders != nil {
		t.Errorf("the order for a removed node stays: %v", next.Balancing.Orders)
	}
}
