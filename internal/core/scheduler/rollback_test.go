package scheduler

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

func TestDrainRollback(t *testing.T) {
	for name, c := range map[string]struct {
		script, owner string
		admin         cluster.Admin // of n1 at the end
		rolledBack    bool
	}{
		"the group starts":         {"drain n1", "n2", cluster.AdminDrain, false},
		"the group does not start": {"broken n2 job app\ndrain n1", "n1", cluster.AdminUp, true},
		"a service without a probe exits soon": {"drain n1\nrun 3s\nfail n2 job app",
			"n1", cluster.AdminUp, true},
		"the target is lost during the start": {"drain n1\nrun 1s\npower n2 off", "n1", cluster.AdminDrain, false},
		"the group fails after it has worked": {"drain n1\nrun 15s\nbroken n2 job app\nfail n2 job app",
			"n2", cluster.AdminDrain, false},
		"the drain is forced": {"broken n2 job app\ndrain n1 force", "n2", cluster.AdminDrain, false},
		"work on the node has begun": {"broken n2 job app\ndrain n1\nmaintenance on node:n1",
			"n2", cluster.AdminDrain, false},
		"the failure is cleared": {"drain n1\nrun 3s\nfail n2 job app\nrun 15s\nclear job", "n1", cluster.AdminUp, false},
		"the drain is repeated after a repair": {"broken n2 job app\ndrain n1\nrun 5s\nrepaired n2 job app\nclear job\ndrain n1",
			"n2", cluster.AdminDrain, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFakeCluster(t)
			w.play(coldPair + c.script + "\nrun 30s")
			gs := w.state.Groups["job"]
			in, _ := w.state.Incidents.Latest(groupNodeKey(catalog.MoveRolledBack, "job", "n2"))
			alerted := in.Notified && in.IsActive()
			if gs.Owner != c.owner || w.state.Nodes["n1"].Admin != c.admin || alerted != c.rolledBack {
				t.Errorf("owner %s, n1 is %s, alert %t:\n%s", gs.Owner, w.state.Nodes["n1"].Admin, alerted, strings.Join(w.out, "\n"))
			}
			if c.rolledBack && gs.Epoch != 3 {
				t.Errorf("the group moved %d times, want one move and one return", gs.Epoch-1)
			}
		})
	}
}

func TestRollingRunStopsBeforeItPatchesTheIntactNode(t *testing.T) {
	w := newFakeCluster(t)
	w.play(coldPair + "rolling n2,n1\nrun 1s\nturn n2 running\nturn n2 ran\nrun 5s")
	if turn := w.state.Rolling.Current(); turn.Node != "n1" || turn.Step != cluster.RollingDraining {
		t.Fatalf("the turn is %+v before the service has run steadily on n2", turn)
	}
	w.play("broken n2 job app\nfail n2 job app\nrun 30s")
	if w.state.Rolling.Stopped.Code != catalog.RollingDrainFailed || w.state.Groups["job"].Owner != "n1" {
		t.Errorf("run %+v:\n%s", w.state.Rolling, strings.Join(w.out, "\n"))
	}
}

// An application that failed to deploy never fails as a process. One that is still initializing looks the same.
func TestStartWithErrorsIsRolledBackAfterADelay(t *testing.T) {
	for age, want := range map[time.Duration]bool{59 * time.Second: false, time.Minute: true} {
		fx := newFixture(t)
		fx.ownedByN1()
		fx.editNode("n2", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
		fx.editGroup(func(gs *cluster.GroupState) { gs.Recovery.Trial.From = "n2" })
		fx.setTimer(timerWorse, age)
		failing := erroringResource
		failing.HasWorked = false
		fx.report("n1", cluster.GroupReport{Holding: true,
			Resources: map[string]cluster.ResourceReport{"tomcat": failing, "ip": stoppedResource}})
		got := false
		for _, c := range fx.decide().Commands {
			got = got || c.Reason.Cause == cluster.CauseRollback
		}
		if got != want {
			t.Errorf("after %s: rolled back = %t", age, got)
		}
	}
}

func TestForgottenMaintenanceMode(t *testing.T) {
	const warning = "+group-down-in-maintenance"
	for script, want := range map[string]string{
		"maintenance on\nfail n1 job app":                     warning,
		"maintenance on resource:job/app 1h\nfail n1 job app": warning,
		"maintenance on node:n1\npower n1 off":                warning,
		"maintenance on\nunhealthy n1 job app wrong status":   "",
		"rolling n1\nrun 15s\nturn n1 running\npower n1 off":  "",
	} {
		w := newFakeCluster(t)
		w.play(coldPair + script + "\nrun 115s")
		if got := notifications(w.state); got != want {
			t.Errorf("%q: got %q, want %q", script, got, want)
		}
	}
}

func TestSyncFromTheTargetOfARollbackIsRefused(t *testing.T) {
	w := newFakeCluster(t)
	w.play(coldPair + "broken n2 job app\ndrain n1\nrun 30s")
	plan := func(from, to string) catalog.Message {
		_, why := PlanSync(w.state, w.view(), w.clock(), cluster.Deployment{Group: "job", Sync: &cluster.Sync{From: from}}, []string{to})
		return why
	}
	if plan("n2", "n1").IsZero() {
		t.Error("the files with which the group has failed may be copied")
	}
	if why := plan("n1", "n2"); !why.IsZero() {
		t.Errorf("the repair is refused: %s", why)
	}
}
