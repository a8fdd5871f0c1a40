package scheduler

import (
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// A new cluster gets its witness store before its first configuration, when the policy has no timing yet.
func TestWitnessBarrierBeforeFirstConfiguration(t *testing.T) {
	for name, c := range map[string]struct {
		barrier uint64
		silence time.Duration
		want    bool
	}{
		"the holder waits":          {barrier: 9, silence: time.Second, want: true},
		"the barrier is committed":  {barrier: 8, silence: time.Second},
		"the holder is unreachable": {barrier: 9, silence: time.Minute},
	} {
		leader, st, now := newCaughtUpLeader(t)
		st.Policy, st.Groups, st.WitnessStore = cluster.Policy{}, nil, &cluster.WitnessStore{}
		holder := Heartbeat{At: now.Add(-c.silence), Report: cluster.Report{Witness: cluster.WitnessReport{Barrier: c.barrier}}}

		out := leader.Step(Evaluate{st, Observations{Nodes: map[string]Heartbeat{"n1": {At: now}, "n2": holder}}}, now)
		got := slices.ContainsFunc(out.Commands, func(p cluster.Proposal) bool { return p.Kind() == cluster.CmdWitnessBarrier })
		if got != c.want {
			t.Errorf("%s: barrier proposed = %v, want %v", name, got, c.want)
		}
	}
}
