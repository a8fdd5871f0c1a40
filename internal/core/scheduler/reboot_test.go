package scheduler

import (
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

const (
	rebootOwner = "leave n1\nrun 5s\npower n1 off\nrestart n1\nrun 15s\n"
	bootOwner   = "power n1 on\nrun 10s\n"
)

// newRebootingPair returns a cluster whose owner n1 reboots when it leaves. No preference would bring the group back.
func newRebootingPair(t *testing.T) *fakeCluster {
	w := newComparingCluster(t, strings.Replace(coldPair, " preferred=n1", "", 1))
	w.nodes["n1"].reboots = true
	return w
}

// changeOwnersFiles makes a change that only a new comparison finds.
func (w *fakeCluster) changeOwnersFiles(change cluster.FileChange) {
	w.nodes["n2"].files.actual["n1"] = cluster.FileComparison{Behind: []string{"shop.war"}, Lacked: change}
}

func (w *fakeCluster) expectWaiting() {
	w.t.Helper()
	if gs := w.state.Groups["job"]; gs.Phase != cluster.PhaseUnowned || gs.LastOwner != "n1" {
		w.t.Fatalf("job is %s on %q, want it to wait for n1:\n%s", gs.Phase, gs.Owner, strings.Join(w.out, "\n"))
	}
}

func TestColdGroupWaitsForItsRebootingOwner(t *testing.T) {
	upload := func(w *fakeCluster) { w.storeUploads("n1") }
	change := func(outcome cluster.Outcome) func(*fakeCluster) {
		return func(w *fakeCluster) { w.changeOwnersFiles(cluster.FileChange{Outcome: outcome}) }
	}
	for name, c := range map[string]struct {
		prepare func(*fakeCluster)
		waits   bool
	}{
		"undeclared data":        {upload, true},
		"files that have worked": {change(cluster.OutcomeWorked), true},
		"a new edit beside them": {func(w *fakeCluster) {
			w.changeOwnersFiles(cluster.FileChange{Outcome: cluster.OutcomeNotLoaded, HasOtherChanges: true})
			w.nodes["n2"].files.lacksServedFilesOf = "n1"
		}, true},
		"the comparison hangs": {func(w *fakeCluster) {
			change(cluster.OutcomeWorked)(w)
			w.scanFiles("n2")
			w.nodes["n2"].files.hangs = true
		}, true},
		"maintenance mode":        {func(w *fakeCluster) { upload(w); w.play("maintenance on node:n1") }, true},
		"a paused owner":          {func(w *fakeCluster) { upload(w); w.play("pause n1") }, true},
		"the standby reboots too": {func(w *fakeCluster) { upload(w); w.play("leave n2") }, true},

		"the same files":         {func(*fakeCluster) {}, false},
		"files that have failed": {change(cluster.OutcomePartlyFailed), false},
		"a power-off":            {func(w *fakeCluster) { upload(w); w.nodes["n1"].reboots = false }, false},
		"a drained owner":        {func(w *fakeCluster) { upload(w); w.play("run 1s\ndrain n1") }, false},
		"the previous version":   {func(w *fakeCluster) { upload(w); w.nodes["n2"].isPreviousVersion = true }, false},
		"the group is down": {func(w *fakeCluster) {
			change(cluster.OutcomeWorked)(w)
			w.play("errors n1 job app on")
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newRebootingPair(t)
			c.prepare(w)
			w.play("run 1s\n" + rebootOwner)
			if !c.waits {
				w.expectOwner("job", "n2")
				return
			}
			w.nodes["n2"].leaving = false
			w.play("run 10s")
			w.expectWaiting()
			w.play(bootOwner)
			w.expectOwner("job", "n1")
		})
	}
}

func newWaitingPair(t *testing.T) *fakeCluster {
	w := newRebootingPair(t)
	w.storeUploads("n1")
	w.play(rebootOwner)
	return w
}

func TestAlertAboutARebootNamesTheCommandThatMovesTheGroup(t *testing.T) {
	w := newWaitingPair(t)
	describe := func() string {
		down, _ := w.state.Incidents.Latest(groupKey(catalog.GroupDown, "job"))
		if !down.Notified {
			t.Errorf("%+v is not notified", down)
		}
		d := down.Describe(w.wall(), nil)
		return d.Cause + " " + d.Remedy
	}
	if text := describe(); !strings.Contains(text, "/srv/shop#files") || !strings.Contains(text, "`hactl switchover job --allow-older`") {
		t.Errorf("the alert is %q", text)
	}

	if _, refusal := PlanConfirmedMove(w.state, w.view(), w.clock(), Switchover{Group: "job"}); refusal == nil || !refusal.Obstacles.Has(OwnerReboots) {
		t.Errorf("a plain switchover gets %v", refusal)
	}
	move, refusal := PlanConfirmedMove(w.state, w.view(), w.clock(), Switchover{Group: "job", AllowOlder: true})
	if refusal != nil {
		t.Fatal(refusal)
	}
	w.mustApply(move)
	w.play("run 20s")
	w.expectOwner("job", "n2")
	if text := describe(); strings.Contains(text, "--allow-older") {
		t.Errorf("after the move, the alert is %q", text)
	}
}

func TestWaitForARebootEnds(t *testing.T) {
	for name, c := range map[string]struct{ steps, owner string }{
		"not before five minutes":        {"wait 4m\nrun 30s", ""},
		"after five minutes":             {"wait 4m\nrun 45s", "n2"},
		"with a drain":                   {"drain n1\nrun 2s", "n2"},
		"not for a scheduled switchover": {"plan job n2 1s\nrun 10s", ""},
		"not for a request to start":     {"offline job\nrun 1s\nonline job\nrun 5s", ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWaitingPair(t)
			w.play(c.steps)
			if c.owner == "" {
				w.expectWaiting()
			} else {
				w.expectOwner("job", c.owner)
			}
		})
	}
}

// systemd kills an agent whose service takes too long to stop.
func TestGroupWaitsForAnOwnerThatIsLostDuringItsRelease(t *testing.T) {
	w := newRebootingPair(t)
	w.storeUploads("n1")
	w.nodes["n1"].slow["job/app"] = true
	w.play("leave n1\nrun 5s\npower n1 off\nrestart n1\nrun 30s")
	w.expectWaiting()
	clear(w.nodes["n1"].slow)
	w.play(bootOwner)
	w.expectOwner("job", "n1")
}
