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
