package controller

import (
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/raft"
)

func TestNextLeader(t *testing.T) {
	free, owner := leaderCandidate{name: "free", reachable: true}, leaderCandidate{name: "owner", owns: true, reachable: true}
	closed := leaderCandidate{name: "closed"}
	for name, tc := range map[string]struct {
		self   leaderCandidate
		others []leaderCandidate
		want   string
	}{
		"who owns nothing goes on":                        {free, []leaderCandidate{owner}, ""},
		"an owner gives it to who owns nothing":           {owner, []leaderCandidate{closed, free}, "free"},
		"not to one that nobody can call":                 {owner, []leaderCandidate{closed}, ""},
		"nor to one whose disk hangs":                     {owner, []leaderCandidate{{"deaf", false, true, true}}, ""},
		"who cannot be called gives it to an owner":       {closed, []leaderCandidate{owner}, "owner"},
		"better to one that owns nothing":                 {closed, []leaderCandidate{owner, free}, "free"},
		"where nobody can be called it stays where it is": {closed, []leaderCandidate{{name: "other"}}, ""},
		"an owner with owners beside it keeps what it leads": {owner,
			[]leaderCandidate{{name: "second", owns: true, reachable: true}}, ""},
	} {
		if got := nextLeader(tc.self, tc.others); got != tc.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestIsReachableByQuorum(t *testing.T) {
	servers := []raft.Server{{Name: "a", Voter: true}, {Name: "b", Voter: true}, {Name: "c", Voter: true}, {Name: "spare"}}
	no := cluster.Report{UnreachableNodes: []string{"a"}}
	for name, tc := range map[string]struct {
		reports map[string]cluster.Report
		want    bool
	}{
		"nobody complains":                   {nil, true},
		"one of two others does":             {map[string]cluster.Report{"b": no}, true},
		"both do":                            {map[string]cluster.Report{"b": no, "c": no}, false},
		"a node without a vote is not asked": {map[string]cluster.Report{"b": no, "spare": no}, true},
	} {
		if got := isReachableByQuorum("a", servers, tc.reports); got != tc.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
