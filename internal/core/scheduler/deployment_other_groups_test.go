package scheduler

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// deployingWeb returns a run that has drained n1, and waits for the new version of group web on n2.
func deployingWeb() *cluster.RollingRun {
	return &cluster.RollingRun{Deployment: &cluster.Deployment{Group: "web", Resource: "app"},
		Turns: []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingDraining}}}
}

func TestDeploymentDrainsANodeOnlyForItsGroup(t *testing.T) {
	w := newFakeCluster(t)
	w.play("nodes n1 n2\ngroup web preferred=n2\nresource web app exclusive\ngroup mail preferred=n2\nresource mail app exclusive\n" +
		"config\nrun 2s\ndrain n1\nrun 1s")
	isReady := func(st cluster.State, group string) bool {
		return Standbys(w.policy, st, w.view(), w.clock())[group][0].IsReady()
	}

	st := w.state
	st.Rolling = deployingWeb()
	if isReady(st, "web") || !isReady(st, "mail") {
		t.Errorf("n1 is ready for web: %t, and for mail: %t", isReady(st, "web"), isReady(st, "mail"))
	}
	st.Rolling.Requested = map[string]cluster.Admin{"n1": cluster.AdminDrain}
	if isReady(st, "mail") {
		t.Error("an administrator's drain is ignored")
	}
}

func TestRollbackDoesNotAdviseEndingItself(t *testing.T) {
	w := newFakeCluster(t)
	w.play("nodes n1 n2\ngroup web preferred=n2\nresource web app exclusive\nconfig\nrun 2s")
	st, view := w.state, w.view()
	view.Nodes["n2"].Report.Groups["web"].Resources["app"] = cluster.ResourceReport{MayMigrateUntil: w.wall().Add(time.Minute)}
	st.Rolling = deployingWeb()
	advisesEnd := func() bool {
		message := newSnapshot(w.policy, st, view, w.clock()).DescribeLongStart(&w.policy.Groups[0], "n2")
		return strings.Contains(message.Remedy(nil, nil), "hactl rolling end")
	}

	if !advisesEnd() {
		t.Error("a deployment names no way to give up")
	}
	st.Rolling.Deployment.Failure = catalog.Quote("canceled")
	if advisesEnd() {
		t.Error("the advice would abandon the rollback")
	}
}
