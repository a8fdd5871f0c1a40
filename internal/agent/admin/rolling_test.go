package admin

import (
	"strings"
	"testing"

	"hacluster/internal/core/cluster"
)

func TestAbortNamesAPatch(t *testing.T) {
	run := &cluster.RollingRun{Patch: &cluster.Patch{}, Turns: []cluster.RollingTurn{{Node: "n2", Step: cluster.RollingFailed}}}
	if got := describeAbort(cluster.State{Rolling: run}).String(); !strings.Contains(got, run.Name()) {
		t.Errorf("got %q", got)
	}
}
