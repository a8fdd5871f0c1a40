package reconcile

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// testSettings needs a restart if its command changes, but not if only its limit does.
type testSettings struct {
	command string
	limit   int
}

func (s testSettings) Equal(next Settings) bool { return s == next }
func (s testSettings) NeedsRestart(next Settings) bool {
	return s.command != next.(testSettings).command
}

// replacementFixture is a Reconciler on the owner of a group whose only resource is a running exclusive service.
type replacementFixture struct {
	reconciler *Reconciler
	in         Input
	now        time.Time
	running    *Instance
}

func newReplacementFixture() *replacementFixture {
	f := &replacementFixture{reconciler: NewReconciler("n1"), now: time.Unix(1000, 0)}
	def := defineService(testSettings{command: "old"})
	f.in.State.Policy.Groups = []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{def.Policy}}}
	f.in.State.Groups = map[string]cluster.GroupState{"web": {Owner: "n1", Epoch: 3, Phase: cluster.PhaseOwned}}
	f.in.Leased = map[string]time.Time{"web": f.now.Add(time.Second)}
	f.running = f.reconciler.Restore(def)
	f.running.Observed.Resource = online
	return f
}

func defineService(s testSettings) Definition {
	policy := cluster.ResourcePolicy{Name: "app", RunOn: cluster.RunOnOwner, Exclusive: true}
	return Definition{Key: Key{"web", "app"}, Policy: policy, Settings: s}
}

func (f *replacementFixture) reconcile() Result { return f.reconciler.Reconcile(f.in, f.now) }

func (f *replacementFixture) apply(defs ...Definition) Result {
	f.reconciler.Configure(Configuration{Resources: defs})
	return f.reconcile()
}

func TestOnlyChangesThatNeedRestartRetireInstance(t *testing.T) {
	for _, c := range []struct {
		next     testSettings
		reopened int
		retiring bool
	}{
		{next: testSettings{command: "old"}},
		{next: testSettings{command: "old", limit: 1}, reopened: 1},
		{next: testSettings{command: "new"}, retiring: true},
	} {
		f := newReplacementFixture()
		result := f.apply(defineService(c.next))
		if len(result.Close) != c.reopened || len(result.Open) != c.reopened || f.running.IsRetiring() != c.retiring {
			t.Errorf("%+v: closed %d, opened %d, retiring %t", c, len(result.Close), len(result.Open), f.running.IsRetiring())
		}
	}
}

func TestSupersededSuccessorPassesOnReadyStart(t *testing.T) {
	f := newReplacementFixture()
	readyStart := f.now.Add(-time.Minute)
	f.running.Observed.readyStart = readyStart
	f.apply(defineService(testSettings{command: "broken"}))
	corrected := testSettings{command: "corrected"}
	f.apply(defineService(corrected))

	f.running.Observed = Observation{Resource: Resource{State: cluster.StateOffline}}
	opened := f.reconcile().Open
	if len(opened) != 1 {
		t.Fatalf("opened %d instances, want 1", len(opened))
	}
	if opened[0].Settings != corrected || !opened[0].ReadyStart.Equal(readyStart) {
		t.Errorf("opened %+v with the start %v", opened[0].Settings, opened[0].ReadyStart)
	}
}

func TestRemovedResourceDelaysRelease(t *testing.T) {
	f := newReplacementFixture()
	f.in.State.Policy.Groups[0].Resources = nil
	f.in.State.Groups["web"] = cluster.GroupState{Owner: "n1", Epoch: 3, Phase: cluster.PhaseReleasing}
	f.apply()

	result := f.reconcile()
	if got := formatActions(result.Plan); got != "stop app" {
		t.Errorf("got the actions %q, want a graceful stop", got)
	}
	if result.Plan.Report.Groups["web"].Released != 0 || !result.Holding["web"] {
		t.Error("the group was released while its removed service was running")
	}

	f.running.Observed.Resource = Resource{State: cluster.StateOffline}
	f.reconcile() // This call closes the instance.
	if got := f.reconcile().Plan.Report.Groups["web"].Released; got != 3 {
		t.Errorf("released epoch %d after the stop, want 3", got)
	}
}

// Each change of the report causes a heartbeat, so the passing of time alone must not change it.
func TestReportIsStableWhileSuccessorWaits(t *testing.T) {
	f := newReplacementFixture()
	f.in.Wall = time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)
	f.apply(defineService(testSettings{command: "new"}))
	first := f.reconcile().Plan.Report.Groups["web"].Resources["app"]
	if first.State != cluster.StateOfflinePending || !first.Since.Equal(f.in.Wall) {
		t.Fatalf("the waiting resource is %s since %v, want offline-pending since %v", first.State, first.Since, f.in.Wall)
	}

	f.in.Wall = f.in.Wall.Add(time.Millisecond)
	f.now = f.now.Add(time.Millisecond)
	if second := f.reconcile().Plan.Report.Groups["web"].Resources["app"]; !second.Since.Equal(first.Since) {
		t.Errorf("the time in the report changed from %v to %v", first.Since, second.Since)
	}
}

func TestOutdatedStandbyRestartsWhenFailoverHasSettled(t *testing.T) {
	f := newReplacementFixture()
	def := defineService(testSettings{command: "new"})
	def.Policy.RunOn, def.Policy.Exclusive = cluster.RunOnEveryNode, false
	f.in.State.Policy.Groups[0].Resources[0] = def.Policy
	f.in.Stale = true // Defers the change.
	f.apply(def)

	f.in.Stale = false
	f.in.State.Groups["web"] = cluster.GroupState{Owner: "n2", Epoch: 4, Phase: cluster.PhaseOwned,
		Trigger: cluster.TriggerNodeLost}
	wake := f.reconcile().Plan.Wake
	if want := f.now.Add(failoverSettleTime); f.running.IsRetiring() || !wake.Equal(want) {
		t.Fatalf("retiring is %t and the next pass is at %v, want false and %v", f.running.IsRetiring(), wake, want)
	}

	f.now = wake
	f.reconcile()
	if !f.running.IsRetiring() {
		t.Error("the standby still runs with the outdated settings")
	}
}
