package members

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

// stateWithoutHistory applies commands an hour apart to a member and a witness, and then drops all events.
func stateWithoutHistory(commands ...cluster.Command) cluster.State {
	st := cluster.State{Nodes: map[string]cluster.NodeState{"m": {Role: cluster.RoleMember}, "w": {Role: cluster.RoleWitness}}}
	for i, c := range commands {
		st, _ = st.Apply(cluster.Proposal{Command: c, At: clustertest.Wall.Add(time.Duration(i) * time.Hour)})
	}
	st.Events = nil
	return st
}

func TestRemovedWitnessNeverReturnsAsMember(t *testing.T) {
	st := stateWithoutHistory(cluster.RemoveNode{Node: "w"})
	if got := tokenRole(st, cluster.Token{Rejoin: "w"}); got != cluster.RoleWitness {
		t.Errorf("the token is restricted to %q", got)
	}
}

func TestMissedRotationOutlastsHistory(t *testing.T) {
	lose, rotate := cluster.SetNodeLost{Node: "m", Lost: true}, cluster.RotateKeys{CAFingerprint: "new"}
	if checkLastRotationComplete(stateWithoutHistory(lose, rotate)) == nil {
		t.Error("a member may miss two rotations")
	}
	for _, commands := range [][]cluster.Command{{lose}, {rotate, lose}} {
		if err := checkLastRotationComplete(stateWithoutHistory(commands...)); err != nil {
			t.Errorf("after %+v: %v", commands, err)
		}
	}
}
