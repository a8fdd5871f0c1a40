package controller

import (
	"log/slog"
	"testing"
	"time"

	"hacluster/internal/cluster"
)

// trackerFixture is a MoveTracker with a manual clock.
type trackerFixture struct {
	MoveTracker
	now time.Time
	st  cluster.State
	seq uint64
	old map[string]cluster.Report
}

func newTrackerFixture() *trackerFixture {
	w := &trackerFixture{now: time.Unix(1000, 0), old: map[string]cluster.Report{}, st: cluster.State{
		Groups: map[string]cluster.GroupState{"web": {Owner: "n1", Epoch: 4, Phase: cluster.PhaseOwned}}}}
	w.clock, w.log = func() time.Time { return w.now }, slog.New(slog.DiscardHandler)
	w.reset()
	return w
}

func (w *trackerFixture) advance(ms int) { w.now = w.now.Add(time.Duration(ms) * time.Millisecond) }

func (w *trackerFixture) propose(kind cluster.CommandKind, rule cluster.Rule, epoch uint64) (cluster.Proposal, func()) {
	commands := map[cluster.CommandKind]cluster.Command{
		cluster.CmdRelease:  cluster.Release{Group: "web", Epoch: epoch},
		cluster.CmdReleased: cluster.ConfirmRelease{Group: "web", Epoch: epoch},
		cluster.CmdTakeover: cluster.Takeover{Group: "web", Epoch: epoch},
		cluster.CmdNote:     cluster.RecordEvent{Group: "web", Epoch: epoch},
	}
	c := cluster.Proposal{Command: commands[kind], Reason: cluster.Reason{Rule: rule}}
	failed := w.annotate(&c, w.st)
	return c, failed
}

// commit simulates that an entry is applied.
func (w *trackerFixture) commit(kind cluster.CommandKind, from, to string, epoch uint64) cluster.Event {
	w.seq++
	e := cluster.Event{Seq: w.seq, Kind: string(kind), Group: "web", From: from, To: to, Epoch: epoch, By: "w1"}
	w.ObserveEvent(e)
	return e
}

func (w *trackerFixture) report(node string, r cluster.GroupReport) {
	report := cluster.Report{Groups: map[string]cluster.GroupReport{"web": r}}
	w.observeReport(node, w.old[node], report)
	w.old[node] = report
}

const ms = time.Millisecond

// Each millisecond from the request to the new owner's report belongs to exactly one phase (E1).
func TestSwitchoverPhases(t *testing.T) {
	w := newTrackerFixture()
	begun := w.now
	w.SetTrigger("web", cluster.RuleMove, 0, w.now)
	w.advance(1)
	w.propose(cluster.CmdRelease, cluster.RuleMove, 4)
	w.advance(4)
	w.commit(cluster.CmdRelease, "n1", "n2", 4)
	w.advance(5) // n1 measures 3 of these 5 ms.
	w.report("n1", cluster.GroupReport{Released: 4, Phases: cluster.NodeDurations{Epoch: 4,
		MoveDurations: cluster.MoveDurations{Released: 3 * ms}}})
	w.advance(2)
	c, _ := w.propose(cluster.CmdReleased, cluster.RuleMove, 4)
	if want := (cluster.MoveDurations{Decided: ms, Committed: 4 * ms, Released: 3 * ms, Network: 2 * ms}); c.Took != want {
		t.Errorf("the command carries %+v, want %+v", c.Took, want)
	}
	w.advance(4)
	e := w.commit(cluster.CmdReleased, "n1", "n2", 5)
	// A report about an earlier epoch is ignored.
	w.report("n2", cluster.GroupReport{Phases: cluster.NodeDurations{Epoch: 3, MoveDurations: cluster.MoveDurations{Acquired: time.Hour}}})
	if m := w.Status(e, cluster.NodeDurations{}); m.Done || m.Total != 16*ms {
		t.Errorf("on the way: %+v", m)
	}
	w.advance(9) // n2 measures 7 of these 9 ms.
	w.report("n2", cluster.GroupReport{Phases: cluster.NodeDurations{Epoch: 5,
		MoveDurations: cluster.MoveDurations{Acquired: 4 * ms, Announced: 2 * ms, Online: ms}}})
	want := cluster.MoveDurations{Decided: ms, Committed: 4 * ms, Released: 3 * ms, Handover: 6 * ms, Acquired: 4 * ms,
		Announced: 2 * ms, Online: ms, Network: 4 * ms}
	m := w.Status(e, cluster.NodeDurations{})
	if longest, _ := m.LongestPhase(); !m.Done || m.Partial || m.Total != w.now.Sub(begun) || longest.Name != "handover" {
		t.Errorf("of %s: %+v", w.now.Sub(begun), m)
	}

	// The durations travel with the next proposal exactly once, even if the first attempt fails.
	c, failed := w.propose(cluster.CmdNote, "", 0)
	failed()
	if again, _ := w.propose(cluster.CmdNote, "", 0); len(c.DurationUpdates) != 1 ||
		c.DurationUpdates[0] != (cluster.DurationUpdate{Seq: e.Seq, Took: want}) || len(again.DurationUpdates) != 1 {
		t.Errorf("told %+v, then %+v, want %+v", c.DurationUpdates, again.DurationUpdates, want)
	}
	if c, _ = w.propose(cluster.CmdNote, "", 0); len(c.DurationUpdates) != 0 {
		t.Errorf("told twice: %+v", c.DurationUpdates)
	}
}

// A service failed in maintenance mode, and the leader that moves it was elected afterwards.
func TestEarlierDowntimeCountsTowardsMove(t *testing.T) {
	for unserved, want := range map[time.Duration]time.Duration{5500 * ms: 5500 * ms, 30 * ms: 12 * ms} {
		w := newTrackerFixture()
		w.report("n1", cluster.GroupReport{Fault: cluster.FaultFailing,
			Phases: cluster.NodeDurations{MoveDurations: cluster.MoveDurations{Detected: 7 * ms}}})
		w.advance(1)
		w.propose(cluster.CmdRelease, cluster.RuleFailover, 4)
		w.advance(4)
		e := w.commit(cluster.CmdRelease, "n1", "n2", 4)
		w.report("n1", cluster.GroupReport{Released: 4, Phases: cluster.NodeDurations{Epoch: 4, Downtime: unserved}})
		if got := w.Status(e, cluster.NodeDurations{}).Downtime(); got != want {
			t.Errorf("the owner says %s: got %s, want %s", unserved, got, want)
		}
	}
}

func TestTakeoverPhases(t *testing.T) {
	w := newTrackerFixture()
	w.SetTrigger("web", cluster.RuleNodeLost, 300*ms, w.now)
	w.advance(1)
	w.propose(cluster.CmdTakeover, cluster.RuleNodeLost, 4)
	w.advance(3)
	e := w.commit(cluster.CmdTakeover, "n1", "n2", 5)
	w.advance(2) // n2 reports more, because its clock runs faster.
	w.report("n2", cluster.GroupReport{Phases: cluster.NodeDurations{Epoch: 5, MoveDurations: cluster.MoveDurations{Acquired: 3 * ms}}})
	m := w.Status(e, cluster.NodeDurations{})
	if m.Total != 307*ms || len(m.Phases) != 4 || m.Phases[0].Node != "w1" || !m.Done {
		t.Errorf("%+v", m)
	}
}

// A failure that a local restart has fixed does not count towards a later drain.
func TestStaleTriggerIsIgnored(t *testing.T) {
	w := newTrackerFixture()
	w.report("n1", cluster.GroupReport{Fault: cluster.FaultFailing,
		Phases: cluster.NodeDurations{MoveDurations: cluster.MoveDurations{Detected: 8 * ms}}})
	w.advance(60000)
	w.startDecision(w.now)
	w.advance(1)
	if c, _ := w.propose(cluster.CmdRelease, cluster.RuleDrain, 4); c.Took != (cluster.MoveDurations{Decided: ms}) {
		t.Errorf("%+v", c.Took)
	}
	w.report("n1", cluster.GroupReport{Fault: cluster.FaultGivenUp,
		Phases: cluster.NodeDurations{MoveDurations: cluster.MoveDurations{Detected: 8 * ms}}})
	w.advance(2)
	if c, _ := w.propose(cluster.CmdRelease, cluster.RuleFailover,
		4); c.Took != (cluster.MoveDurations{Detected: 8 * ms, Decided: 2 * ms}) {
		t.Errorf("%+v", c.Took)
	}
}

// The result is marked as partial, because the previous leader's measurements are missing.
func TestNewLeaderCombinesEventAndReport(t *testing.T) {
	w := newTrackerFixture()
	e := cluster.Event{Seq: 9, Kind: string(cluster.CmdReleased), Group: "web", From: "n1", To: "n2", Epoch: 5,
		Took: cluster.MoveDurations{Decided: ms, Committed: 2 * ms, Released: ms}}
	m := w.Status(e, cluster.NodeDurations{Epoch: 5, MoveDurations: cluster.MoveDurations{Acquired: 3 * ms}})
	if !m.Done || !m.Partial || m.Total != 7*ms {
		t.Errorf("%+v", m)
	}
	if m = w.Status(e, cluster.NodeDurations{Epoch: 4, MoveDurations: cluster.MoveDurations{Acquired: 3 * ms}}); m.Done || m.Total != 4*ms {
		t.Errorf("what was said of another epoch counts: %+v", m)
	}
}

// w1 makes itself the owner and transfers the leadership, so the next leader has only w1's report.
func TestAddLeaderDurations(t *testing.T) {
	w := newTrackerFixture()
	w.startDecision(w.now)
	w.advance(1)
	w.propose(cluster.CmdRelease, cluster.RuleMove, 4)
	w.advance(4)
	w.commit(cluster.CmdRelease, "n1", "w1", 4)
	w.advance(5)
	w.report("n1", cluster.GroupReport{Released: 4, Phases: cluster.NodeDurations{Epoch: 4,
		MoveDurations: cluster.MoveDurations{Released: 5 * ms}}})
	c, _ := w.propose(cluster.CmdReleased, cluster.RuleMove, 4)
	lent := func(self string, reported cluster.NodeDurations) cluster.NodeDurations {
		report := cluster.Report{Groups: map[string]cluster.GroupReport{"web": {Phases: reported}}}
		w.AddLeaderDurations(report, self)
		return report.Groups["web"].Phases
	}
	mine := cluster.NodeDurations{Epoch: 5, MoveDurations: cluster.MoveDurations{Acquired: 3 * ms}}
	if got := lent("w1", mine); got != mine {
		t.Errorf("before the entry was applied: %+v", got)
	}
	w.advance(6)
	e := w.commit(cluster.CmdReleased, "n1", "w1", 5)
	e.Took = c.Took // as the history has it
	for name, c := range map[string]struct {
		self     string
		reported cluster.NodeDurations
	}{"another node": {"n2", mine}, "another epoch": {"w1", cluster.NodeDurations{Epoch: 6, MoveDurations: mine.MoveDurations}},
		"not online yet": {"w1", cluster.NodeDurations{Epoch: 5}}} {
		if got := lent(c.self, c.reported); got != c.reported {
			t.Errorf("%s: %+v", name, got)
		}
	}
	next := newTrackerFixture()
	if m := next.Status(e, mine); !m.Partial {
		t.Errorf("of nothing: %+v", m)
	}
	if m := next.Status(e, lent("w1", mine)); m.Partial || !m.Done || m.Total != 19*ms {
		t.Errorf("%+v", m)
	}
	// The same applies to a takeover, which has only one commit.
	w.propose(cluster.CmdTakeover, cluster.RuleNodeLost, 5)
	w.advance(2)
	e = w.commit(cluster.CmdTakeover, "n2", "w1", 6)
	mine.Epoch = 6
	if m := next.Status(e, lent("w1", mine)); m.Partial || m.Total != 5*ms {
		t.Errorf("a takeover: %+v", m)
	}
}

// A group moves to a node whose disk hangs, and is then taken over from it (E1).
func TestOutageContinuesIfNewOwnerNeverStarts(t *testing.T) {
	for later, want := range map[int]time.Duration{4000: 4300 * ms, 60_000: 0} {
		w := newTrackerFixture()
		w.SetTrigger("web", cluster.RuleFailover, 300*ms, w.now)
		w.propose(cluster.CmdRelease, cluster.RuleFailover, 4)
		w.propose(cluster.CmdReleased, cluster.RuleFailover, 4)
		w.commit(cluster.CmdReleased, "n1", "n2", 5)
		w.advance(later)
		w.startDecision(w.now)
		if c, _ := w.propose(cluster.CmdTakeover, cluster.RuleNodeLost, 5); c.Took.Detected != want {
			t.Errorf("after %d ms: %+v", later, c.Took)
		}
	}
}
