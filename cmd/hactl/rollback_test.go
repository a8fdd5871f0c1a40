package main

import (
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

func TestDrainWaitsForVerificationAndFailsAfterRollback(t *testing.T) {
	rolledBack := []incident.Description{{Code: catalog.MoveRolledBack, Args: catalog.NewArgs("from", "n1")}}
	drained := []string{api.FlagDrained}
	for name, c := range map[string]struct {
		flags        []string
		trialFrom    string
		incidents    []incident.Description
		done, failed bool
	}{
		"verified":                       {flags: drained, done: true},
		"online but not verified":        {flags: drained, trialFrom: "n1"},
		"rolled back":                    {incidents: rolledBack, failed: true},
		"incident of an earlier attempt": {flags: drained, trialFrom: "n1", incidents: rolledBack},
	} {
		cmd := &nodeCmd{env: &env{}, Action: nodeDrain, Node: "n1", drainedGroups: []string{"web"}}
		_, done, err := cmd.goal(api.Status{
			Nodes:     []api.NodeStatus{{Name: "n1", Flags: c.flags}},
			Incidents: c.incidents,
			Groups: []api.GroupStatus{{Name: "web", Owner: "n2", Phase: cluster.PhaseOwned, OwnerAvailability: cluster.Up,
				TrialFrom: c.trialFrom}},
		})
		if done != c.done || (err != nil) != c.failed {
			t.Errorf("%s: done = %t, error %v", name, done, err)
		}
	}
}

func TestSwitchoverWaitsForVerificationAndFailsAfterRollback(t *testing.T) {
	moved := movedGoal("web", "n2", api.GroupStatus{Owner: "n1", Epoch: 1})
	g := api.GroupStatus{Name: "web", Owner: "n2", Epoch: 2, Phase: cluster.PhaseOwned, OwnerAvailability: cluster.Up,
		Notes: []catalog.Message{catalog.New(catalog.NoteStartUnverified, "group", "web", "drained", "n1")}}
	if _, done, err := moved(api.Status{Groups: []api.GroupStatus{g}}); done || err != nil {
		t.Errorf("while the move can be undone: done = %t, error %v", done, err)
	}

	g.Phase, g.Notes = cluster.PhaseReleasing, nil
	g.Why = cluster.Reason{Cause: cluster.CauseRollback, Evidence: []catalog.Message{catalog.Quote("status 404")},
		Message: catalog.New(catalog.MoveUndone, "group", "web", "owner", "n2", "to", "n1")}
	if _, _, err := moved(api.Status{Groups: []api.GroupStatus{g}}); err == nil || !strings.Contains(err.Error(), "status 404") {
		t.Errorf("after the rollback: error %v", err)
	}
}

func TestMoveWarnsUnlessAccessIsVerified(t *testing.T) {
	for state, want := range map[cluster.VerificationState]int{cluster.Verified: 0, cluster.NotVerified: 1, cluster.Doubtful: 1} {
		st := api.Status{Nodes: []api.NodeStatus{{Name: "n1", Flags: []string{api.FlagDrained}}},
			Groups: []api.GroupStatus{{Name: "web", Owner: "n2", Epoch: 2, Phase: cluster.PhaseOwned, OwnerAvailability: cluster.Up,
				Verification: api.Verification{State: state, Summary: cluster.Verification{State: state}.Summary("web")}}}}
		move := &moveCmd{env: &env{}, Group: "web"}
		drain := &nodeCmd{env: &env{}, Action: nodeDrain, Node: "n1", drainedGroups: []string{"web"}}
		for e, reached := range map[*env]goal{move.env: move.goal("n2", api.GroupStatus{Owner: "n1", Epoch: 1}), drain.env: drain.goal} {
			_, done, err := reached(st)
			if !done || err != nil || strings.Count(strings.Join(e.goalWarnings, "\n"), "was not verified") != want {
				t.Errorf("%s: done = %t, error %v, warnings %q", state, done, err, e.goalWarnings)
			}
		}
	}
}
