package api

import (
	"strings"
	"testing"
)

func TestFailureToleranceExcludesClosedVoters(t *testing.T) {
	for _, c := range []struct {
		alive  int
		closed []string
		spare  int
		a, b   bool // Whether shutting down node a or b loses quorum.
	}{
		{3, nil, 1, false, false},
		{3, []string{"b"}, 0, true, false},
		{3, []string{"b", "c"}, 0, true, true},
		{2, []string{"b"}, 0, true, true},
		{1, nil, -1, true, true},
	} {
		st := Status{Nodes: []NodeStatus{{Name: "a"}, {Name: "b"}},
			Quorum: Quorum{Voters: 3, Alive: c.alive, Needed: 2, Unreliable: c.closed}}
		st.Nodes[0].Voter, st.Nodes[1].Voter = true, true
		if st.Quorum.FailureTolerance() != c.spare || st.ShutdownLosesQuorum("a") != c.a ||
			st.ShutdownLosesQuorum("b") != c.b {
			t.Errorf("%+v: %d spare, a needed: %v, b: %v", c, st.Quorum.FailureTolerance(), st.ShutdownLosesQuorum("a"),
				st.ShutdownLosesQuorum("b"))
		}
	}
}

func TestWitnessVoteIsFreeOnlyIfUsable(t *testing.T) {
	both := []string{"a", "b"}
	for _, c := range []struct {
		reachable, usable []string
		free              bool
	}{
		{both, both, true}, {both[:1], both[:1], true}, {both, both[:1], false}, {both, nil, false}, {nil, nil, false},
	} {
		got := WitnessStatus{Voter: true, ReachableBy: c.reachable, UsableBy: c.usable}.Summary()
		if strings.Contains(got, "free") != c.free {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
