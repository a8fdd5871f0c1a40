package scheduler

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

func newHotCluster(t *testing.T, nodes string) *fakeCluster {
	w := newFakeCluster(t)
	w.play("nodes " + nodes + "\n" + hotGroup("web") + "config\nrun 15s")
	w.expectOwner("web", "n1")
	return w
}

func hotGroup(name string) string {
	return strings.ReplaceAll("group G hot preferred=n1,n2\nresource G tomcat every-node on-failure=failover-first\n"+
		"resource G ip address after=tomcat\n", "G", name)
}

func (w *fakeCluster) expectOwner(group, node string) {
	w.t.Helper()
	if gs := w.state.Groups[group]; gs.Owner != node || gs.Phase != cluster.PhaseOwned {
		w.t.Fatalf("%s is %s on %q, want it on %s:\n%s", group, gs.Phase, gs.Owner, node, strings.Join(w.out, "\n"))
	}
}

// hiddenDefects leave a standby ready, because only a confirmation shows them.
var hiddenDefects = map[catalog.Code]func(*fakeNode){
	catalog.ConfirmationSlowDisk:   func(n *fakeNode) { n.writeTime = 2 * time.Second },
	catalog.ConfirmationProbeFails: func(n *fakeNode) { n.failedChecks = map[string]string{"http": "status 500"} },
	catalog.ConfirmationPending:    func(n *fakeNode) { n.unchecked = map[string]bool{"web": true} },
}

func TestPlannedMoveWaitsForConfirmation(t *testing.T) {
	for name, request := range map[string]func(*fakeCluster){
		"drain":     func(w *fakeCluster) { w.play("drain n1") },
		"scheduled": func(w *fakeCluster) { w.play("plan web n2 1s") },
		"failback": func(w *fakeCluster) {
			w.policy.Groups[0].AutoFailback, w.policy.Groups[0].PreferredOwners = true, []string{"n2"}
			w.play("config")
		},
		"possible owners": func(w *fakeCluster) {
			w.policy.Groups[0].PossibleOwners = []string{"n2"}
			w.play("config")
		},
		"new settings": func(w *fakeCluster) {
			tomcat := w.nodes["n1"].local["web"]["tomcat"]
			tomcat.Outdated = true
			w.nodes["n1"].local["web"]["tomcat"] = tomcat
		},
	} {
		for code, damage := range hiddenDefects {
			t.Run(name+"/"+string(code), func(t *testing.T) {
				w := newHotCluster(t, "n1 n2")
				w.mustApply(cluster.Proposal{Command: cluster.RequestConfirmation{Group: "web"}})
				w.play("run 1s") // This confirmation is older than the request for the move.

				standby := w.nodes["n2"]
				damage(standby)
				request(w)
				w.play("run 150s")
				w.expectOwner("web", "n1")
				if notes := strings.Join(w.notes, "\n"); !strings.Contains(notes, string(code)) {
					t.Errorf("notes: %s", notes)
				}
				if n := w.state.Groups["web"].ConfirmationRequest.Number; n > 4 {
					t.Errorf("%d requests, want at most one per minute", n)
				}

				standby.writeTime, standby.failedChecks, standby.unchecked = 900*time.Millisecond, nil, nil
				w.play("run 1m")
				w.expectOwner("web", "n2")
			})
		}
	}
}

func TestUrgentMoveNeedsNoConfirmation(t *testing.T) {
	for _, script := range []string{"drain n1 force", "leave n1", "fail n1 web tomcat", "fail n1 web tomcat\ndrain n1"} {
		for _, damage := range hiddenDefects {
			w := newHotCluster(t, "n1 n2")
			damage(w.nodes["n2"])
			w.mustApply(cluster.Proposal{Command: cluster.RequestConfirmation{Group: "web"}})
			w.play("run 1s\n" + script + "\nrun 500ms")
			w.expectOwner("web", "n2")
		}
	}
}

func TestDefectsOfTheOwnerDoNotCountAgainstTheTarget(t *testing.T) {
	for code, damage := range hiddenDefects {
		w := newHotCluster(t, "n1 n2")
		damage(w.nodes["n1"])
		if code == catalog.ConfirmationProbeFails {
			damage(w.nodes["n2"])
		}
		w.play("drain n1\nrun 1s")
		w.expectOwner("web", "n2")
	}
}

func TestDrainChoosesANodeThatConfirms(t *testing.T) {
	w := newHotCluster(t, "n1 n2 n3")
	w.nodes["n2"].writeTime = 2 * time.Second
	w.play("drain n1\nrun 1s")
	w.expectOwner("web", "n3")
}

func TestDrainReleasesItsGroupsTogether(t *testing.T) {
	w := newHotCluster(t, "n1 n2")
	w.play(hotGroup("api") + "config\nrun 5s")
	w.nodes["n2"].unchecked = map[string]bool{"web": true}
	w.play("drain n1\nrun 16s")
	w.expectOwner("api", "n1")
	w.nodes["n2"].unchecked = nil
	w.play("run 1s")
	w.expectOwner("api", "n2")
	w.expectOwner("web", "n2")
}

func TestRollingTurnEndsOnlyWithConfirmation(t *testing.T) {
	for code, damage := range hiddenDefects {
		w := newHotCluster(t, "n1 n2")
		w.play("rolling n2,n1\nrun 1s\nturn n2 running")
		damage(w.nodes["n2"])
		w.play("turn n2 ran\nrun 90s")
		if turn := w.state.Rolling.Current(); turn.Node != "n2" || !strings.Contains(strings.Join(w.notes, ""), string(code)) {
			t.Errorf("%s: turn %+v, notes %q", code, turn, w.notes)
		}
	}
}

func TestRefusedSwitchoverDoesNotHappenLater(t *testing.T) {
	for code, damage := range hiddenDefects {
		w := newHotCluster(t, "n1 n2")
		standby := w.nodes["n2"]
		ask := func() *Refusal {
			w.mustApply(cluster.Proposal{Command: cluster.RequestConfirmation{Group: "web"}})
			w.play("run 1s")
			_, refusal := PlanConfirmedMove(w.state, w.view(), w.clock(),
				Switchover{Group: "web", To: "n2", Number: w.state.Groups["web"].ConfirmationRequest.Number})
			return refusal
		}
		damage(standby)
		if r := ask(); r == nil || !r.Why.Contains(code) || r.AwaitsConfirmation != (code == catalog.ConfirmationPending) {
			t.Errorf("%s: refusal %+v", code, r)
		}

		standby.writeTime, standby.failedChecks, standby.unchecked = 0, nil, nil
		if r := ask(); r != nil {
			t.Errorf("%s: refused after the repair: %v", code, r)
		}
		w.play("run 90s")
		w.expectOwner("web", "n1")
	}
}

func TestRollbackEndsWithTheRepair(t *testing.T) {
	for _, repair := range []string{"clear-failure", "new files"} {
		w := newFakeCluster(t)
		setFiles := func(fingerprint string) {
			app := w.nodes["n2"].local["job"]["app"]
			app.Fingerprint = fingerprint
			w.nodes["n2"].local["job"]["app"] = app
		}
		isOpen := func() bool {
			in, _ := w.state.Incidents.Latest(groupNodeKey(catalog.MoveRolledBack, "job", "n2"))
			return in.Notified && in.IsActive()
		}
		w.play(coldPair + "broken n2 job app\nmove job n2\nrun 5s")
		setFiles("broken")
		w.play("run 2m")
		if !isOpen() {
			t.Fatalf("no incident:\n%s", strings.Join(w.out, "\n"))
		}

		if repair == "new files" {
			setFiles("repaired")
		} else {
			w.play("clear job")
		}
		w.play("run 5s")
		if isOpen() {
			t.Errorf("the incident is still open after %s", repair)
		}
	}
}
