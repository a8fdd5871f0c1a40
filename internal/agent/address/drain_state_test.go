package address

import (
	"errors"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

func TestDrainStateStep(t *testing.T) {
	began := time.Unix(1000, 0)
	plan := &cluster.Drain{Timeout: time.Minute, Node: "a", To: "b", Epoch: 3}
	releasing := cluster.GroupState{Owner: "a", Epoch: 3, Phase: cluster.PhaseReleasing, Drain: plan}
	handed := cluster.GroupState{Owner: "b", Epoch: 4, Phase: cluster.PhaseOwned, Drain: plan}
	back := cluster.GroupState{Owner: "a", Epoch: 5, Phase: cluster.PhaseOwned, Drain: plan}
	over := cluster.GroupState{Owner: "b", Epoch: 4, Phase: cluster.PhaseOwned}
	for _, c := range []struct {
		name  string
		node  string
		group cluster.GroupState
		old   bool // the state may be stale
		gone  bool // the filter has been flushed
		after time.Duration
		open  int // -1 makes counting fail
		want  DrainAction
	}{
		{name: "counted a moment ago", node: "a", group: handed, after: 100 * time.Millisecond, want: DrainWait},
		{name: "nobody has it yet", node: "a", group: releasing, after: 5 * time.Second, want: DrainUpdateReport},
		{name: "some are open", node: "a", group: handed, after: 5 * time.Second, open: 2, want: DrainUpdateReport},
		{name: "none is open", node: "a", group: handed, after: 5 * time.Second, want: DrainCut},
		{name: "clients may not have heard of it", node: "a", group: handed, after: 900 * time.Millisecond, want: DrainUpdateReport},
		{name: "they cannot be counted", node: "a", group: handed, after: 5 * time.Second, open: -1, want: DrainUpdateReport},
		{name: "its time has expired", node: "a", group: handed, after: time.Minute, open: 2, want: DrainCut},
		{name: "the filter is gone", node: "a", group: handed, gone: true, after: time.Millisecond, open: 2, want: DrainCut},
		{name: "the plan has ended", node: "a", group: over, after: time.Millisecond, open: 2, want: DrainCut},
		{name: "the plan may have ended", node: "a", group: over, old: true, after: 5 * time.Second, open: 2, want: DrainUpdateReport},
		{name: "the address is back", node: "a", group: back, after: 2 * time.Minute, want: DrainWait},
		{name: "the new owner forwards", node: "b", group: handed, after: time.Minute, want: DrainWait},
		{name: "all have finished", node: "b", group: over, after: time.Second, want: DrainStopForwarding},
		{name: "perhaps all have", node: "b", group: over, old: true, after: time.Second, want: DrainWait},
		{name: "its time has expired too", node: "b", group: handed, after: time.Minute + DrainGracePeriod, want: DrainStopForwarding},
		{name: "the address has moved on", node: "b", group: back, after: time.Second, want: DrainLeaveForwarding},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := NewIncomingDrain(plan, began)
			if c.node == plan.Node {
				d = NewOutgoingDrain(plan, began)
				d.RecordFilterClosed(2, began)
			}
			got := d.Step(DrainInput{Node: c.node, Group: c.group, CaughtUp: !c.old, IsGuarded: func() bool { return !c.gone },
				Count: func() (int, error) {
					if c.open < 0 {
						return 0, errors.New("no answer")
					}
					return c.open, nil
				}}, began.Add(c.after))
			if got != c.want {
				t.Errorf("%d, want %d", got, c.want)
			}
		})
	}
}
