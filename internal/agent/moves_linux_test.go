package agent

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"hacluster/internal/api"
)

// measureMove starts timing a change of owner. The returned function checks that the cluster's own record
// fits that time and has the phases in want, plus an optional network phase. After a change of leader the
// record may be marked as partial instead.
func (c *testCluster) measureMove(t *testing.T, to string, want ...string) func() {
	t.Helper()
	term, begun := c.leader().agent.raft.Term(), time.Now()
	return func() {
		t.Helper()
		var m api.Move
		c.waitFor("the move is measured", func() error {
			st, err := c.running()[0].client.Status(t.Context())
			if err != nil {
				return err
			}
			if g := webStatus(st); g.Move == nil || g.Move.Epoch != g.Epoch || g.Move.To != to || !g.Move.Done {
				return fmt.Errorf("epoch %d, %+v", g.Epoch, g.Move)
			}
			m = *webStatus(st).Move
			return nil
		})
		var got []string
		for _, p := range m.Phases {
			if p.Name != "network" {
				got = append(got, p.Name)
			}
		}
		switch took := time.Since(begun); {
		case m.Part && c.leader().agent.raft.Term() != term:
			t.Logf("the leader changed: %v of %v are known, %q", m.Total, took, got)
		case m.Part || !slices.Equal(got, want) || m.Total > took && want[0] != "detected":
			t.Errorf("in %v: %+v, want %q", took, m, want)
		default:
			t.Logf("%+v", m.Phases)
		}
	}
}

// checkMoveTimesRecorded checks that later commands have added the measured times to the events of earlier
// moves.
func (c *testCluster) checkMoveTimesRecorded(t *testing.T) {
	whole := 0
	for _, e := range c.state().Events {
		if e.Took.Acquired > 0 {
			whole++
		}
		if e.Took.Acquired > 0 && !e.ChangesOwner() {
			t.Errorf("%+v", e)
		}
	}
	if whole == 0 {
		t.Error("the history knows of no change of owner what taking over took")
	}
}
