package scheduler

import (
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

func (w *fakeCluster) storeUploads(node string) {
	w.nodes[node].files.undeclared = []cluster.UndeclaredDir{{Path: "/srv/shop#files", Quoted: "'/srv/shop#files'"}}
}

// isRefusedForData reports whether undeclared data forbids a switchover now.
func (w *fakeCluster) isRefusedForData() bool {
	w.mustApply(cluster.Proposal{Command: cluster.RequestConfirmation{Group: "job"}})
	w.play("run 1s")
	state := w.state
	state.Incidents = incident.Log{} // No placement may depend on them.
	_, refusal := PlanConfirmedMove(state, w.view(), w.clock(),
		Switchover{Group: "job", Number: w.state.Groups["job"].ConfirmationRequest.Number})
	return refusal != nil && refusal.Why.Contains(catalog.NodeHasUndeclaredData)
}

func TestPlannedMoveWaitsForTheDeclarationOfData(t *testing.T) {
	forEachPlannedMove(t, func(t *testing.T, w *fakeCluster, request func(*fakeCluster)) {
		w.storeUploads("n1")
		w.play("run 1s")
		request(w)
		w.play("run 15s")
		w.expectOwner("job", "n1")
		alert, _ := w.state.Incidents.Latest(groupNodeKey(catalog.MoveBlocked, "job", "n1"))
		if text := alert.Cause.Explain(nil); !alert.Notified || !strings.Contains(text, "`hactl group data job --shared '/srv/shop#files'`") {
			t.Errorf("the alert is %q", text)
		}
		if s := Standbys(w.policy, w.state, w.view(), w.clock())["job"]; len(s) > 0 && s[0].Obstacles.Has(OlderFiles) {
			t.Errorf("the standby is said to have older files: %v", s[0].Obstacles)
		}

		w.nodes["n1"].files.undeclared = nil
		w.play("run 4s")
		w.expectOwner("job", "n2")
	})
}

func TestDataOfAStandbyPreventsNoMove(t *testing.T) {
	w := newComparingCluster(t, hotJobPair)
	w.storeUploads("n2")
	if w.isRefusedForData() {
		t.Error("the switchover is refused")
	}
	if w.storeUploads("n1"); !w.isRefusedForData() {
		t.Error("the standby's own files count as those of the owner")
	}
}

func TestRefusalForDataAlsoNamesOlderFiles(t *testing.T) {
	w := newComparingCluster(t, coldPair)
	w.storeUploads("n1")
	w.play("run 1s")
	h := Handover{Group: "job", From: "n1", To: []string{"n2"}}
	got := h.CheckNow(w.state, w.view(), func(string) cluster.FileComparison { return cluster.FileComparison{Behind: []string{"shop.war"}} })
	if text := got.Why().String(); !strings.Contains(text, "/srv/shop#files") || !strings.Contains(text, "shop.war") {
		t.Errorf("the refusal is %q", text)
	}
}

func TestGroupMayReturnToItsDataOnce(t *testing.T) {
	for name, leave := range map[string]func(*fakeCluster){
		"failover": func(w *fakeCluster) { w.play("power n1 off\nrun 30s\npower n1 on") },
		"override": func(w *fakeCluster) {
			w.mustApply(cluster.Proposal{Command: cluster.SetPlan{Group: "job", Plan: &cluster.Plan{At: w.wall(), To: "n2", AllowOlder: true}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newComparingCluster(t, coldPair)
			w.storeUploads("n1")
			w.play("run 5s")
			leave(w)
			w.play("run 90s")
			w.expectOwner("job", "n2")

			w.storeUploads("n2")
			w.play("run 5s")
			if w.isRefusedForData() {
				t.Error("the group may not return to its data")
			}
			w.play("plan job n1 1s\nrun 90s")
			w.expectOwner("job", "n1")
			if !w.isRefusedForData() {
				t.Error("the group may leave its data again")
			}
		})
	}
}

func TestDataPreventsNoRollbackAndNoMoveOfAFailingGroup(t *testing.T) {
	w := newComparingCluster(t, coldPair)
	view := w.view()
	report := view.Nodes["n1"].Report.Groups["job"]
	report.Files.Undeclared = []cluster.UndeclaredDir{{Path: "/var/lib/tomcat10/webapps/shop/uploads", IsUnpacked: true}}
	view.Nodes["n1"].Report.Groups["job"] = report
	isRefused := func(d cluster.Deployment) bool {
		d.Group = "job"
		h := Handover{Group: "job", From: "n1", To: []string{"n2"}, Deployment: &d}
		return h.CheckNow(w.state, view, func(string) cluster.FileComparison { return cluster.FileComparison{} }).HasLoss()
	}

	other := cluster.Deployment{Files: []cluster.DeployedFile{{Name: "reports.war"}}}
	if !isRefused(other) {
		t.Error("the deployment of another application leaves the data")
	}
	for _, d := range []cluster.Deployment{{Reverts: true}, {Sync: &cluster.Sync{}}, {Files: []cluster.DeployedFile{{Name: "shop.war"}}}} {
		if isRefused(d) {
			t.Errorf("%+v is refused", d)
		}
	}

	app := report.Resources["app"]
	app.Health = cluster.HealthFailing
	report.Resources["app"] = app
	if isRefused(other) {
		t.Error("a failing group must stay")
	}
}

// A node of version 2.3 would stop at the record.
func TestDataIsRecordedOnlyIfItMattersAndAllNodesReadIt(t *testing.T) {
	w := newComparingCluster(t, coldPair)
	expect := func(want string, format cluster.Format) {
		t.Helper()
		w.play("run 5s")
		if got := strings.Join(w.state.Groups["job"].DataOn, " "); got != want || w.state.PersistentFormat() != format {
			t.Errorf("the data is on %q with format %d, want %q with format %d", got, w.state.PersistentFormat(), want, format)
		}
	}
	w.storeUploads("n1")
	expect("", cluster.Format20)

	w.nodes["n2"].isPreviousVersion = true
	w.play("power n1 off\nrun 30s\npower n1 on\nrun 60s")
	expect("", cluster.Format20)
	w.nodes["n2"].isPreviousVersion = false
	expect("n1", cluster.Format24)

	w.storeUploads("n2")
	w.play("power n1 off")
	expect("n1 n2", cluster.Format24)
	w.nodes["n1"].files.undeclared = nil
	w.play("power n1 on")
	expect("", cluster.Format20)
}
