package reporting

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

func TestMoveDurationsAreRecordedOnce(t *testing.T) {
	fx := newIncidentFixture(t)
	fx.move("n2", cluster.RuleMove)
	before, took := fx.state, cluster.MoveDurations{Total: 3 * time.Second, Start: time.Second}

	writes := 0
	for _, seq := range []uint64{0, 1, before.Seq + 1, before.Seq, before.Seq} {
		fx.editReport("n2", func(r *cluster.GroupReport) { r.Move = cluster.MeasuredMove{Seq: seq, Took: took} })
		for _, c := range fx.decide().Commands {
			if c.Kind() == cluster.CmdDurations {
				fx.state = clustertest.Apply(t, fx.state, c)
				writes++
			}
		}
	}

	last := len(before.Events) - 1
	if got := fx.state.Events[last].Took; writes != 1 || got != took {
		t.Errorf("got %+v after %d writes", got, writes)
	}
	if before.Events[last].Took == took {
		t.Error("the previous state was modified")
	}
}
