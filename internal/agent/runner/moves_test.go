package runner

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// The events are one second apart, and the group is online two seconds after the last one.
func TestMoveTimer(t *testing.T) {
	switchover := []cluster.CommandKind{cluster.CmdRelease, cluster.CmdReleased}
	for name, c := range map[string]struct {
		events       []cluster.CommandKind
		replayed     int
		total, start time.Duration
	}{
		"a switchover":                   {switchover, 0, 3 * time.Second, 2 * time.Second},
		"a takeover":                     {[]cluster.CommandKind{cluster.CmdTakeover}, 0, 2 * time.Second, 2 * time.Second},
		"the agent starts during a move": {switchover, 1, 0, 2 * time.Second},
		"the agent starts after a move":  {switchover, 2, 0, 0},
	} {
		now := time.Unix(1000, 0)
		timer := &MoveTimer{Node: "n2", Clock: func() time.Time { return now }}
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n2", Epoch: 5}}}
		st.Policy.Groups = []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "app"}}}}
		for i, kind := range c.events {
			if i >= c.replayed {
				timer.Enable()
			}
			st.Seq++
			st.Events = append(st.Events, cluster.Event{Seq: st.Seq, Kind: string(kind), Group: "web", To: "n2", Epoch: 5})
			timer.ObserveState(st)
			now = now.Add(time.Second)
		}
		timer.Enable()
		timer.ObserveState(st)

		for _, state := range []cluster.ResourceState{cluster.StateOnlinePending, cluster.StateOnline, cluster.StateOnline} {
			report := cluster.Report{Groups: map[string]cluster.GroupReport{
				"web": {Resources: map[string]cluster.ResourceReport{"app": {State: state}}}}}
			timer.AddToReport(report, st, nil)
			var want cluster.MoveDurations
			if state == cluster.StateOnline {
				want = cluster.MoveDurations{Total: c.total, Start: c.start}
			}
			if got := report.Groups["web"].Move.Took; got != want {
				t.Errorf("%s, %s: got %+v, want %+v", name, state, got, want)
			}
			now = now.Add(time.Second)
		}
	}
}

func TestMoveIsCompleteWhenNoConnectionWaits(t *testing.T) {
	now := time.Unix(1000, 0)
	timer := &MoveTimer{Node: "n2", Clock: func() time.Time { return now }}
	timer.Enable()
	st := cluster.State{Seq: 1, Groups: map[string]cluster.GroupState{"web": {Owner: "n2", Epoch: 5}},
		Events: []cluster.Event{{Seq: 1, Kind: string(cluster.CmdTakeover), Group: "web", To: "n2", Epoch: 5}}}
	st.Policy.Groups = []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "app"}}}}
	timer.ObserveState(st)

	result := cluster.MoveDurations{Total: time.Second, Start: time.Second, Held: cluster.HeldConnections{Served: 3, GaveUp: 1}}
	for i, step := range []struct {
		state cluster.ResourceState
		held  cluster.HeldConnections
		want  cluster.MoveDurations
	}{
		{cluster.StateOnlinePending, cluster.HeldConnections{Served: 10}, cluster.MoveDurations{}},
		{cluster.StateOnline, cluster.HeldConnections{Served: 10, GaveUp: 1, Waiting: 3}, cluster.MoveDurations{}},
		{cluster.StateOnline, cluster.HeldConnections{Served: 13, GaveUp: 1}, result},
		{cluster.StateOnlinePending, cluster.HeldConnections{Served: 13, GaveUp: 2, Waiting: 5}, result},
	} {
		report := cluster.Report{Groups: map[string]cluster.GroupReport{
			"web": {Held: step.held, Resources: map[string]cluster.ResourceReport{"app": {State: step.state}}}}}
		timer.AddToReport(report, st, nil)
		if got := report.Groups["web"].Move.Took; got != step.want {
			t.Errorf("step %d: got %+v, want %+v", i, got, step.want)
		}
		now = now.Add(time.Second)
	}
}
