package reconcile

import (
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// announceFixture is a Reconciler on the owner of a group with an announce command and one resource that is online.
type announceFixture struct {
	*replacementFixture
	result AnnounceResult
	plan   Plan
}

func newAnnounceFixture() *announceFixture {
	f := &announceFixture{replacementFixture: newReplacementFixture()}
	f.in.State.Policy.Groups[0].Announce = cluster.AnnouncePolicy{Timeout: 30 * time.Second}
	f.in.Leased["web"] = f.now.Add(time.Hour)
	return f
}

// pass returns the run that should be in progress, or the zero value.
func (f *announceFixture) pass() AnnounceRun {
	f.in.Announcements = map[string]AnnounceResult{"web": f.result}
	f.plan = f.reconcile().Plan
	return f.plan.Announcements["web"]
}

// finish completes the run in progress, and returns the time until the next one starts.
func (f *announceFixture) finish(t *testing.T, failure catalog.Message) time.Duration {
	t.Helper()
	run := f.pass()
	if run.ID == 0 {
		t.Fatal("the command is not running")
	}
	f.result.Finished, f.result.Failure = run.ID, failure
	if failure.IsZero() {
		f.result.Succeeded = run.Target
	}
	finished := f.now
	for f.pass().ID == 0 {
		f.now = f.plan.Wake
	}
	return f.now.Sub(finished)
}

func (f *announceFixture) availability() cluster.Availability {
	st := f.in.State
	return cluster.AssessNode(st.Policy.Groups[0], st.Groups["web"], "n1", f.plan.Report.Groups["web"]).Availability
}

func (f *announceFixture) editGroup(edit func(*cluster.GroupState)) {
	gs := f.in.State.Groups["web"]
	edit(&gs)
	f.in.State.Groups["web"] = gs
}

func TestAnnounceIsRetriedAndRepeatedAtGrowingIntervals(t *testing.T) {
	f := newAnnounceFixture()
	if f.pass(); f.availability() != cluster.Starting {
		t.Errorf("the group is %s during the first run", f.availability())
	}
	for _, step := range []struct {
		failure catalog.Message
		seconds []int
		want    cluster.Availability
	}{
		{catalog.Quote("denied"), []int{1, 2, 4, 8, 15, 15}, cluster.Down},
		{catalog.Message{}, []int{2, 4, 8, 16, 32, 60, 60}, cluster.Up},
		{catalog.Quote("denied"), []int{1, 2}, cluster.Up},
	} {
		var seconds []int
		for range step.seconds {
			seconds = append(seconds, int(f.finish(t, step.failure).Seconds()))
		}
		reported := f.plan.Report.Groups["web"].Announce.Failure
		if !slices.Equal(seconds, step.seconds) || f.availability() != step.want || !reported.Equal(step.failure) {
			t.Errorf("after %q: delays of %v s, the group is %s, and the report has %q", step.failure, seconds, f.availability(), reported)
		}
		if len(f.plan.Actions) > 0 {
			t.Errorf("after %q: the plan has the actions %s", step.failure, formatActions(f.plan))
		}
	}
}

func TestAnnounceIsKilledAndNotStarted(t *testing.T) {
	for name, change := range map[string]func(*announceFixture){
		"the lease has expired": func(f *announceFixture) { f.in.Leased["web"] = f.now },
		"the group is released": func(f *announceFixture) {
			f.editGroup(func(g *cluster.GroupState) { g.Phase = cluster.PhaseReleasing })
		},
		"the group has moved":     func(f *announceFixture) { f.editGroup(func(g *cluster.GroupState) { g.Owner = "n2" }) },
		"the group is offline":    func(f *announceFixture) { f.editGroup(func(g *cluster.GroupState) { g.Offline = true }) },
		"a takeover is not clear": func(f *announceFixture) { f.editGroup(func(g *cluster.GroupState) { g.TakeoverIndex = 7 }) },
		"the service is starting": func(f *announceFixture) { f.running.Observed.Resource.State = cluster.StateOnlinePending },
		"the command was removed": func(f *announceFixture) { f.in.State.Policy.Groups[0].Announce = cluster.AnnouncePolicy{} },
		"the virtual IP is absent": func(f *announceFixture) {
			g := &f.in.State.Policy.Groups[0]
			g.Announce.Addresses = "10.0.0.5"
			g.Resources = append(g.Resources, cluster.ResourcePolicy{Name: "vip", Address: true, RunOn: cluster.RunOnOwner})
		},
	} {
		f := newAnnounceFixture()
		if f.pass().ID == 0 {
			t.Fatal("the command does not start")
		}
		change(f)
		first, second := f.pass(), f.pass()
		if first.ID != 0 || second.ID != 0 || !f.plan.Report.Groups["web"].Announce.Failure.IsZero() {
			t.Errorf("%s: got the runs %v and the report %+v", name, f.plan.Announcements, f.plan.Report.Groups["web"].Announce)
		}
	}
}

func TestAnnounceTimesOut(t *testing.T) {
	f := newAnnounceFixture()
	f.pass()
	f.now = f.now.Add(30 * time.Second)
	if f.pass().ID != 0 || f.plan.Report.Groups["web"].Announce.Failure.Code != catalog.AnnounceTimedOut {
		t.Errorf("got the runs %v and the report %+v", f.plan.Announcements, f.plan.Report.Groups["web"].Announce)
	}
}

func TestAnnounceRunsAgainImmediately(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*announceFixture)
		want   cluster.Availability
	}{
		"a member has returned": {func(f *announceFixture) { f.in.MemberReturns++ }, cluster.Up},
		"a new configuration":   {func(f *announceFixture) { f.in.State.ConfigVersion++ }, cluster.Up},
		"a new agent":           {func(f *announceFixture) { f.reconciler.announcements = nil }, cluster.Up},
		"a new epoch":           {func(f *announceFixture) { f.editGroup(func(g *cluster.GroupState) { g.Epoch++ }) }, cluster.Starting},
	} {
		f := newAnnounceFixture()
		f.finish(t, catalog.Message{})
		f.result.Finished = f.pass().ID
		if f.pass().ID != 0 {
			t.Fatal("the command runs without a delay")
		}
		c.change(f)
		if f.pass().ID == 0 || f.availability() != c.want {
			t.Errorf("%s: got the runs %v, and the group is %s", name, f.plan.Announcements, f.availability())
		}
		if delay := f.finish(t, catalog.Message{}); delay != announceRepeats.Initial {
			t.Errorf("%s: the next delay is %s", name, delay)
		}
	}
}
