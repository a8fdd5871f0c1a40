package scheduler

import (
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

func (w *fakeCluster) stopApp(node string) {
	w.editApp(node, func(r *reconcile.Resource) {
		*r = reconcile.Resource{State: cluster.StateOffline, StoppedManually: true}
	})
	w.play("run 3s")
}

// startApp starts the service as systemctl does, and lets it pass its probes after a time.
func (w *fakeCluster) startApp(node, duration string) {
	w.editApp(node, func(r *reconcile.Resource) {
		*r = reconcile.Resource{State: cluster.StateUnknown, Running: true, Health: cluster.HealthStarting, RestartedExternally: true}
	})
	w.play("wait " + duration)
	w.expectOwner("job", "n2")
	w.play("started " + node + " job app\nrun 5s")
}

func TestGroupReturnsAfterStopCopyStart(t *testing.T) {
	for name, c := range map[string]struct {
		between func(*fakeCluster) // after the copy
		start   string
		owner   string
	}{
		"at once":                     {func(*fakeCluster) {}, "40s", "n1"},
		"the start ends after 10m":    {func(w *fakeCluster) { w.play("wait 590s") }, "40s", "n1"},
		"with another leader":         {func(w *fakeCluster) { w.play("leader w"); w.moves = nil }, "40s", "n1"},
		"a switchover is planned":     {func(w *fakeCluster) { w.play("plan job n2 160h 1h\nrun 2s") }, "40s", "n1"},
		"a later start":               {func(w *fakeCluster) { w.play("wait 610s") }, "40s", "n2"},
		"it does not work for long":   {func(*fakeCluster) {}, "21m", "n2"},
		"the files are the same":      {func(w *fakeCluster) { w.syncFiles("n2") }, "40s", "n2"},
		"each member has changes":     {func(w *fakeCluster) { w.setBehind("n1", "n2") }, "40s", "n2"},
		"the node is paused":          {func(w *fakeCluster) { w.play("pause n1") }, "40s", "n2"},
		"in maintenance mode":         {func(w *fakeCluster) { w.play("maintenance on node:n1") }, "40s", "n2"},
		"the group was pinned":        {func(w *fakeCluster) { w.play("plan job n2 1s 1h\nrun 2s") }, "40s", "n2"},
		"the group has moved since":   {func(w *fakeCluster) { w.play("pause n1\noffline job\nrun 2s\nonline job\nrun 20s\nresume n1") }, "0s", "n2"},
		"the target does not confirm": {func(w *fakeCluster) { w.nodes["n1"].writeTime = 2 * maxWriteTime }, "40s", "n2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newComparingCluster(t, strings.Replace(hotJobPair, " preferred=n1", "", 1))
			w.stopApp("n1")
			w.expectOwner("job", "n2")
			w.setBehind("n2", "n1")
			c.between(w)
			w.startApp("n1", c.start)
			w.expectOwner("job", c.owner)
			if sent := notifications(w.state); strings.Contains(sent, string(catalog.MoveBlocked)) {
				t.Errorf("alerts: %s", sent)
			}
		})
	}
}

func TestGroupReturnsOnlyOnce(t *testing.T) {
	for name, then := range map[string]struct {
		play  func(*fakeCluster)
		owner string
	}{
		"the other member gets newer files": {func(w *fakeCluster) { w.syncFiles("n2"); w.setBehind("n1", "n2"); w.scanFiles("n1") }, "n1"},
		"the new version crashes":           {func(w *fakeCluster) { w.play("broken n1 job app\nfail n1 job app\nrun 15s\nrepaired n1 job app") }, "n2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newComparingCluster(t, hotJobPair)
			w.stopApp("n1")
			w.expectOutput(catalog.WaitReturnAfterStop)
			w.setBehind("n2", "n1")
			w.startApp("n1", "40s")
			w.expectOwner("job", "n1")

			then.play(w)
			w.play("run 10s\nwait 9m")
			w.expectOwner("job", then.owner)
		})
	}
}

// setOutcome gives n1 a change that n2 lacks.
func (w *fakeCluster) setOutcome(outcome cluster.Outcome) {
	w.setBehind("n2", "n1")
	w.nodes["n1"].files.actual["n2"] = cluster.FileComparison{Own: cluster.FileChange{Outcome: outcome, Files: []string{"shop.war"}}}
	w.nodes["n2"].files.lacksServedFilesOf = "n1"
	w.scanFiles("n1")
}

func TestHotGroupReturnsAfterARebootWithFilesThatHaveWorked(t *testing.T) {
	const shutDown, boot = "leave n1\nrun 3s\npower n1 off\nrestart n1\n", "\npower n1 on\nrun 20s"
	hot := strings.Replace(hotJobPair, " preferred=n1", "", 1)
	cold := strings.NewReplacer(" hot", "", "every-node", "exclusive").Replace(hot)
	for name, c := range map[string]struct {
		setup   string
		outcome cluster.Outcome
		reboot  string
		owner   string
	}{
		"a reboot":               {hot, cluster.OutcomeWorked, shutDown + "wait 60s" + boot, "n1"},
		"after a switchover":     {hot + "move job n2\nrun 5s\nmove job n1\nrun 5s", cluster.OutcomeWorked, shutDown + "wait 60s" + boot, "n1"},
		"a long absence":         {hot, cluster.OutcomeWorked, shutDown + "wait 11m" + boot, "n2"},
		"a crash":                {hot, cluster.OutcomeWorked, "power n1 off\nwait 60s" + boot, "n2"},
		"the files have failed":  {hot, cluster.OutcomePartlyFailed, shutDown + "wait 60s" + boot, "n2"},
		"the files are on trial": {hot, cluster.OutcomeLoaded, shutDown + "wait 60s" + boot, "n2"},
		"the outcome is unknown": {hot, "", shutDown + "wait 60s" + boot, "n2"},
		"a cold group":           {cold, cluster.OutcomeWorked, shutDown + "wait 60s" + boot, "n2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newComparingCluster(t, c.setup)
			w.setOutcome(c.outcome)
			w.play(c.reboot)
			w.expectOwner("job", c.owner)
		})
	}

	t.Run("the files prove themselves", func(t *testing.T) {
		w := newComparingCluster(t, hot)
		w.setOutcome(cluster.OutcomeLoaded)
		w.play(shutDown + "wait 60s" + boot)
		w.expectOutput(catalog.WaitReturnAfterStop)
		w.setOutcome(cluster.OutcomeWorked)
		w.play("run 5s")
		w.expectOwner("job", "n1")
	})
	t.Run("the other member has changed too", func(t *testing.T) {
		w := newComparingCluster(t, hot)
		w.setOutcome(cluster.OutcomeWorked)
		w.play(shutDown + "wait 60s")
		w.nodes["n1"].files.actual["n2"] = cluster.FileComparison{Behind: []string{"server.xml"}, Own: w.nodes["n1"].files.actual["n2"].Own}
		w.play(boot)
		w.expectOwner("job", "n2")
	})
	t.Run("a new version is tried on the standby", func(t *testing.T) {
		w := newComparingCluster(t, hot)
		w.play(shutDown + "wait 60s" + boot)
		w.setOutcome(cluster.OutcomeWorked)
		w.nodes["n2"].files.lacksServedFilesOf = ""
		w.scanFiles("n2")
		w.play("run 20s")
		w.expectOwner("job", "n2")
	})
	t.Run("equal files", func(t *testing.T) {
		w := newComparingCluster(t, hot)
		w.play(shutDown + "wait 60s" + boot)
		w.expectOwner("job", "n2")
		if out := strings.Join(w.out, "\n"); strings.Contains(out, string(catalog.WaitReturnAfterStop)) {
			t.Errorf("a return was announced:\n%s", out)
		}
	})
}

// An administrator has copied a change to both hot members. The restart moves the group to the one that has not loaded it.
func TestGroupReturnsAfterARestartThatHasLoadedAChange(t *testing.T) {
	for isChanged, owner := range map[bool]string{true: "n1", false: "n2"} {
		w := newComparingCluster(t, strings.Replace(hotJobPair, " preferred=n1", "", 1))
		w.play("manual_restart job app")
		for i := 0; i < 100 && w.state.Groups["job"].Owner != "n2"; i++ {
			w.play("run 50ms")
		}
		w.expectOwner("job", "n2")
		if isChanged {
			w.nodes["n2"].files.actual["n1"] = cluster.FileComparison{Behind: []string{"server.xml"}, NeedsRestart: "app"}
		}
		w.play("run 40s")
		w.expectOwner("job", owner)
		if out := strings.Join(w.out, "\n"); strings.Contains(out, string(catalog.WaitReturnAfterStop)) {
			t.Errorf("a return was announced:\n%s", out)
		}
	}
}
