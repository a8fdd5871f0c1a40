package scheduler

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/reconcile"
)

// fakeFiles stands for the comparisons of one node. It notices a change only after a request or a scan.
type fakeFiles struct {
	isWindows        bool
	actual, reported map[string]cluster.FileComparison // by peer
	progress         cluster.FileProgress              // A node that is reading also hangs.
	hangs            bool
	undeclared       []cluster.UndeclaredDir

	lacksServedFilesOf string // a member
}

func (w *fakeCluster) reportFiles(n *fakeNode, report *cluster.Report) {
	if n.files == nil {
		return
	}
	if n.files.reported[n.name].Request != w.state.Groups["job"].ConfirmationRequest.Number && !n.files.hangs {
		w.scanFiles(n.name)
	}
	group := report.Groups["job"]
	group.Files = cluster.FileReport{IsCompared: true,
		NeedsManualCopy: n.files.isWindows, Peers: maps.Clone(n.files.reported)}
	group.Files.Undeclared = n.files.undeclared
	if len(n.files.undeclared) > 0 {
		report.Conditions = append(report.Conditions,
			incident.New(catalog.DataUndeclared, incident.Subject{Group: "job", Node: n.name}, "local", n.files.undeclared[0].Path))
	}
	for peer, c := range group.Files.Peers {
		c.Progress, c.LacksServed = n.files.progress, peer == n.files.lacksServedFilesOf
		group.Files.Peers[peer] = c
	}
	report.Groups["job"] = group
}

func (w *fakeCluster) scanFiles(node string) {
	files := w.nodes[node].files
	for _, peer := range w.names() {
		c := files.actual[peer]
		c.Request = w.state.Groups["job"].ConfirmationRequest.Number
		files.reported[peer] = c
	}
}

// newComparingCluster returns a cluster whose group job is on n1, and whose members have found no difference so far.
func newComparingCluster(t *testing.T, setup string) *fakeCluster {
	w := newFakeCluster(t)
	w.play(setup)
	for _, n := range w.nodes {
		if w.state.Nodes[n.name].Role == cluster.RoleMember {
			n.files = &fakeFiles{actual: map[string]cluster.FileComparison{}, reported: map[string]cluster.FileComparison{}}
		}
	}
	w.mustApply(cluster.Proposal{Command: cluster.RequestConfirmation{Group: "job"}})
	w.play("run 15s")
	w.expectOwner("job", "n1")
	return w
}

func (w *fakeCluster) setBehind(node, peer string) {
	w.nodes[node].files.actual[peer] = cluster.FileComparison{Behind: []string{"shop.war"}}
}

func (w *fakeCluster) syncFiles(node string) {
	clear(w.nodes[node].files.actual)
	w.scanFiles(node)
}

func (w *fakeCluster) editApp(node string, edit func(*reconcile.Resource)) {
	app := w.nodes[node].local["job"]["app"]
	edit(&app)
	w.nodes[node].local["job"]["app"] = app
}

func (w *fakeCluster) expectOutput(code catalog.Code) {
	w.t.Helper()
	if out := strings.Join(w.out, "\n"); !strings.Contains(out, string(code)) {
		w.t.Fatalf("%s is missing:\n%s", code, out)
	}
}

// plannedMoves request the moves from n1 to n2 that wait until they are possible.
var plannedMoves = map[string]func(*fakeCluster){
	"drain":     func(w *fakeCluster) { w.play("drain n1") },
	"scheduled": func(w *fakeCluster) { w.play("plan job n2 1s") },
	"patch":     func(w *fakeCluster) { w.play("patch n1") },
	"rolling":   func(w *fakeCluster) { w.play("rolling n1") },
	"failback": func(w *fakeCluster) {
		w.policy.Groups[0].AutoFailback, w.policy.Groups[0].PreferredOwners = true, []string{"n2"}
		w.play("config")
	},
	"possible owners": func(w *fakeCluster) {
		w.policy.Groups[0].PossibleOwners = []string{"n2"}
		w.play("config")
	},
	"new settings": func(w *fakeCluster) { w.editApp("n1", func(r *reconcile.Resource) { r.Outdated = true }) },
}

func forEachPlannedMove(t *testing.T, test func(t *testing.T, w *fakeCluster, request func(*fakeCluster))) {
	for name, request := range plannedMoves {
		t.Run(name+"/hot", func(t *testing.T) { test(t, newComparingCluster(t, hotJobPair), request) })
		if name != "new settings" { // A cold service restarts in place.
			t.Run(name+"/cold", func(t *testing.T) { test(t, newComparingCluster(t, coldPair), request) })
		}
	}
}

// The standby has not noticed the change yet when the move is requested.
func TestPlannedMoveWaitsForNewerFiles(t *testing.T) {
	forEachPlannedMove(t, func(t *testing.T, w *fakeCluster, request func(*fakeCluster)) {
		w.setBehind("n2", "n1")
		request(w)
		w.play("run 3s")
		alert, _ := w.state.Incidents.Latest(groupNodeKey(catalog.MoveBlocked, "job", "n1"))
		if text := alert.Cause.Explain(nil); !alert.Notified || !strings.Contains(text, "shop.war") || !strings.Contains(text, "`hactl sync`") {
			t.Errorf("the alert is %+v", alert)
		}

		w.play("run 130s")
		w.expectOwner("job", "n1")
		if n := w.state.Groups["job"].ConfirmationRequest.Number; n > 2 {
			t.Errorf("the waiting move has made %d requests", n-1)
		}

		w.syncFiles("n2")
		w.play("run 3s")
		w.expectOwner("job", "n2")
	})
}

func TestPlannedMoveProceedsToAStandbyThatWasChangedFirst(t *testing.T) {
	forEachPlannedMove(t, func(_ *testing.T, w *fakeCluster, request func(*fakeCluster)) {
		w.setBehind("n1", "n2")
		request(w)
		w.play("run 4s")
		w.expectOwner("job", "n2")
	})
}

func TestRepairCountsBeforeTheNextScan(t *testing.T) {
	forEachPlannedMove(t, func(t *testing.T, w *fakeCluster, request func(*fakeCluster)) {
		w.setBehind("n2", "n1")
		w.scanFiles("n2")
		clear(w.nodes["n2"].files.actual)
		request(w)
		w.play("run 4s")
		w.expectOwner("job", "n2")
		if sent := notifications(w.state); strings.Contains(sent, string(catalog.MoveBlocked)) {
			t.Errorf("alerts: %s", sent)
		}
	})
}

func TestPlannedMoveWaitsForAFailedComparison(t *testing.T) {
	for name, damage := range map[string]func(*fakeFiles){
		"fails": func(f *fakeFiles) { f.actual["n1"] = cluster.FileComparison{Error: "I/O error"} },
		"hangs": func(f *fakeFiles) { f.hangs = true },
	} {
		t.Run(name, func(t *testing.T) {
			forEachPlannedMove(t, func(t *testing.T, w *fakeCluster, request func(*fakeCluster)) {
				files := w.nodes["n2"].files
				damage(files)
				request(w)
				w.play("run 60s")
				w.expectOwner("job", "n1")
				alert, _ := w.state.Incidents.Latest(groupNodeKey(catalog.MoveBlocked, "job", "n1"))
				if !alert.Notified || !strings.Contains(alert.Cause.Explain(nil), "--allow-older") {
					t.Errorf("the alert is %+v", alert)
				}
				if requests := w.state.Groups["job"].ConfirmationRequest.Number; requests > 3 {
					t.Errorf("%d comparisons were requested", requests)
				}

				// The next scan of the member is enough. No person is needed.
				files.hangs, files.actual["n1"] = false, cluster.FileComparison{}
				w.scanFiles("n2")
				w.play("run 5s")
				w.expectOwner("job", "n2")
			})
		})
	}
}

func TestPlannedMoveWaitsWhileAMemberIsReading(t *testing.T) {
	forEachPlannedMove(t, func(t *testing.T, w *fakeCluster, request func(*fakeCluster)) {
		files := w.nodes["n2"].files
		isAlerted := func() bool {
			alert, _ := w.state.Incidents.Latest(groupNodeKey(catalog.MoveBlocked, "job", "n1"))
			return alert.Notified && strings.Contains(alert.Cause.Explain(nil), "--allow-older")
		}
		w.scanFiles("n2")
		files.hangs, files.progress = true, cluster.FileProgress{Node: "n2", ReadMB: 100}
		request(w)
		w.play("run 60s")
		w.expectOwner("job", "n1")
		if isAlerted() {
			t.Error("an ordinary reading has raised the alert")
		}

		files.progress.IsSlow = true
		w.play("run 10s")
		if !isAlerted() {
			t.Error("a reading that takes minutes has raised no alert")
		}

		files.hangs, files.progress = false, cluster.FileProgress{}
		w.play("run 5s")
		w.expectOwner("job", "n2")
	})
}

func TestOutcomesOfAComparison(t *testing.T) {
	reading := cluster.FileComparison{Progress: cluster.FileProgress{Node: "n2", ReadMB: 100}}
	failed := cluster.FileComparison{Error: "I/O error"}
	for name, c := range map[string]struct {
		isKnown bool // An earlier comparison has found an older file.
		result  cluster.FileComparison
		want    catalog.Code // of the refusal or warning; empty if the check is pending
	}{
		"reading":                         {result: reading},
		"reading with a known difference": {result: reading, isKnown: true}, // A large WAR file may just have arrived.
		"failed":                          {result: failed, want: catalog.NodeFilesUnknown},
		"omitted":                         {result: cluster.FileComparison{Omitted: []string{"/srv/a"}}, want: catalog.MoveFilesOmitted},
	} {
		for _, areUsersWaiting := range []bool{false, true} {
			w := newComparingCluster(t, coldPair)
			if c.isKnown {
				w.setBehind("n2", "n1")
				w.scanFiles("n2")
			}
			w.play("run 1s")
			view, want := w.view(), c.want
			if areUsersWaiting {
				app := view.Nodes["n1"].Report.Groups["job"].Resources["app"]
				app.Health = cluster.HealthFailing
				view.Nodes["n1"].Report.Groups["job"].Resources["app"] = app
				if want == "" || want == catalog.NodeFilesUnknown {
					want = catalog.MoveFilesNotCompared
				}
				if c.isKnown {
					want = catalog.NodeHasOlderFiles
				}
			}

			h := Handover{Group: "job", From: "n1", To: []string{"n2"}}
			got := h.CheckNow(w.state, view, func(string) cluster.FileComparison { return c.result })
			if isPending := got.Has(Comparing); isPending != (want == "") || !isPending && got.Why().Code != want {
				t.Errorf("%s (users are waiting: %t): got %+v, want %q", name, areUsersWaiting, got, want)
			}
		}
	}
}

// A nightly backup can make a comparison time out while a patch waits.
func TestKnownOlderFilesOutlastAFailedComparison(t *testing.T) {
	w := newComparingCluster(t, coldPair)
	w.setBehind("n2", "n1")
	w.scanFiles("n2")
	w.nodes["n2"].files.hangs = true
	w.play("patch n1\nrun 90s")
	w.expectOwner("job", "n1")
}

func TestRefusalNamesTheCommandsForAFile(t *testing.T) {
	w := newComparingCluster(t, hotJobPair)
	for advice, want := range map[cluster.FileAdvice][]string{
		{}:                {"hactl sync"}, // too many files to name
		{Paths: "/a.war"}: {"hactl sync /a.war"},
		{Paths: "/a.war /b.xml", Setting: "/b.xml"}:         {"hactl sync /a.war /b.xml", "hactl group exclude job /b.xml"},
		{Paths: "/id", Setting: "/id", MayBeIntended: true}: {"hactl group exclude job /id", "hactl sync --from n1 /id"},
	} {
		w.nodes["n2"].files.actual["n1"] = cluster.FileComparison{Behind: []string{"file"}, Advice: advice}
		w.mustApply(cluster.Proposal{Command: cluster.RequestConfirmation{Group: "job"}})
		w.play("run 1s")

		var got []string
		for i, part := range strings.Split(Standbys(w.policy, w.state, w.view(), w.clock())["job"][0].Obstacles.Find(OlderFiles).Why.Remedy(nil, nil), "`") {
			if i%2 == 1 {
				got = append(got, part)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("the commands are %q, want %q", got, want)
		}
	}
}

func TestSwitchoverChecksTheFiles(t *testing.T) {
	w := newComparingCluster(t, hotJobPair)
	ask := func(allowOlder bool) *Refusal {
		w.mustApply(cluster.Proposal{Command: cluster.RequestConfirmation{Group: "job"}})
		w.play("run 1s")
		_, refusal := PlanConfirmedMove(w.state, w.view(), w.clock(),
			Switchover{Group: "job", Number: w.state.Groups["job"].ConfirmationRequest.Number, AllowOlder: allowOlder})
		return refusal
	}
	for code, c := range map[catalog.Code]cluster.FileComparison{
		catalog.NodeHasOlderFiles:         {Behind: []string{"shop.war"}},
		catalog.NodeHasExpiredCertificate: {Behind: []string{"cert.pem"}, IsExpired: true},
	} {
		w.nodes["n2"].files.actual["n1"] = c
		if r := ask(false); r == nil || r.AwaitsConfirmation || !r.Why.Contains(code) {
			t.Errorf("%s: the refusal is %+v", code, r)
		}
		if r := ask(true); r != nil {
			t.Errorf("%s: refused despite the override: %v", code, r)
		}
	}
	if s := Standbys(w.policy, w.state, w.view(), w.clock())["job"][0]; !s.IsReady() || s.Obstacles.Find(OlderFiles).Why.IsZero() {
		t.Errorf("the standby is %+v, want a failover target with older files", s)
	}

	clear(w.nodes["n2"].files.actual)
	if r := ask(false); r != nil {
		t.Errorf("refused after the repair: %v", r)
	}
	hiddenDefects[catalog.ConfirmationSlowDisk](w.nodes["n2"])
	if ask(true) == nil {
		t.Error("the override has skipped another check")
	}
}

func TestOlderFilesDelayNoUrgentOrOverriddenMove(t *testing.T) {
	play := func(script string) func(*fakeCluster) { return func(w *fakeCluster) { w.play(script) } }
	apply := func(c cluster.Command) func(*fakeCluster) {
		return func(w *fakeCluster) { w.mustApply(cluster.Proposal{Command: c}) }
	}
	for name, request := range map[string]func(*fakeCluster){
		"crash":      play("broken n1 job app\nfail n1 job app\nrun 10s"),
		"power loss": play("power n1 off\nrun 3s"),
		"shutdown":   play("leave n1"),
		"force":      play("drain n1 force"),
		"drain":      apply(cluster.SetNodeAdmin{Node: "n1", Admin: cluster.AdminDrain, Drain: cluster.DrainOptions{AllowOlder: true}}),
		"rolling":    apply(cluster.StartRollingRun{Run: &cluster.RollingRun{AllowOlder: true, Turns: []cluster.RollingTurn{{Node: "n1"}}}}),
		"scheduled": func(w *fakeCluster) {
			apply(cluster.SetPlan{Group: "job", Plan: &cluster.Plan{At: w.wall(), To: "n2", AllowOlder: true}})(w)
		},
		"patch": func(w *fakeCluster) {
			w.nodes["n1"].patch.AllowOlder = true
			w.play("patch n1")
		},
		"restart": func(w *fakeCluster) { w.mustApply(w.planRestart().AllowingOlder().Proposal) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newComparingCluster(t, hotJobPair)
			w.setBehind("n2", "n1")
			w.scanFiles("n2")
			w.nodes["n2"].files.hangs = true
			w.storeUploads("n1")
			request(w)
			w.play("run 2s")
			w.expectOwner("job", "n2")
		})
	}
}

func TestMoveIsRolledBackToOlderFiles(t *testing.T) {
	w := newComparingCluster(t, coldPair)
	w.setBehind("n1", "n2")
	w.play("broken n2 job app\ndrain n1\nrun 5s")
	w.expectOwner("job", "n1")
	if w.state.Groups["job"].Rollback == nil {
		t.Error("the group has never moved")
	}
}

func TestDrainChoosesAMemberThatHasTheFiles(t *testing.T) {
	w := newComparingCluster(t, strings.Replace(hotJobPair, "w:witness", "n3", 1))
	w.setBehind("n2", "n1")
	w.play("patch n1\nrun 3s")
	w.expectOwner("job", "n3")
}

func TestWaitingPatchBlocksNothing(t *testing.T) {
	w := newComparingCluster(t, coldPair)
	w.setBehind("n2", "n1")
	w.play("patch n1\nrun 5s")
	if _, why := PlanDeployment(w.state, w.view(), w.clock(), cluster.Deployment{Group: "job", Resource: "app"}); !why.IsZero() {
		t.Errorf("a deployment is refused: %s", why)
	}

	w.play("patch n2\nrun 1s\npatch n2 running\nrun 1m")
	if node := w.state.Rolling.PatchedNode(); node != "n2" {
		t.Fatalf("%q has the turn, want n2", node)
	}
	w.play("patch n2 ran\nrun 1m")
	if sent := notifications(w.state); sent != "+move-blocked" {
		t.Errorf("the alerts are %q", sent)
	}

	// The first hactl gives up, and the next patch night follows the repair.
	w.play("patch n1 killed\nrun 1m")
	w.syncFiles("n2")
	w.play("patch n1\nrun 3s")
	w.expectOwner("job", "n2")
}

func TestPatchTurnIsCanceledByALateChange(t *testing.T) {
	w := newComparingCluster(t, coldPair)
	w.play("patch n1")
	for i := 0; i < 20 && w.state.Rolling == nil; i++ {
		w.round()
	}
	w.setBehind("n2", "n1")
	w.play("run 10s")
	w.expectOutput(catalog.PatchCanceled)
	w.expectOwner("job", "n1")
	if w.state.Rolling != nil || w.state.Nodes["n1"].Admin != cluster.AdminUp {
		t.Errorf("the run is %+v, and n1 is %s", w.state.Rolling, w.state.Nodes["n1"].Admin)
	}
}

func TestOnlyTheLastMemberWithAChangeKeepsServing(t *testing.T) {
	const everywhere = "nodes n1 n2 n3\ngroup job hot preferred=n1\nresource job app every-node\nconfig\nrun 2s\n"
	for name, c := range map[string]struct {
		behind       []string // the members that lack a change of n2
		script, turn string
	}{
		"another member has the change": {[]string{"n1"}, "patch n2", "n2"},
		"that member is drained":        {[]string{"n1"}, "drain n3\npatch n2", ""},
		"no other member has it":        {[]string{"n1", "n3"}, "patch n2", ""},
		"an older member goes ahead":    {[]string{"n1", "n3"}, "patch n2\npatch n1", "n1"},
	} {
		w := newComparingCluster(t, everywhere)
		for _, node := range c.behind {
			w.setBehind(node, "n2")
		}
		w.play(c.script + "\nrun 10s")
		if turn := w.state.Rolling.PatchedNode(); turn != c.turn {
			t.Errorf("%s: %q has the turn, want %q", name, turn, c.turn)
		}
	}
}

func (w *fakeCluster) planRestart() RestartPlan {
	plan, refusal := PlanManualRestart(w.state, w.view(), w.clock(), "job", "app", "")
	if refusal != nil {
		w.t.Fatal(refusal)
	}
	return plan
}

func TestHotOwnerWithNewerFilesRestartsInPlace(t *testing.T) {
	setApp := func(w *fakeCluster, app reconcile.Resource, duration string) {
		app.Since = w.clock()
		w.nodes["n1"].local["job"]["app"] = app
		w.play("run " + duration)
	}
	starting := reconcile.Resource{State: cluster.StateOnlinePending, Running: true, Health: cluster.HealthStarting}
	external := reconcile.Resource{State: cluster.StateUnknown, Running: true, Health: cluster.HealthFailing,
		FailedProbes: []string{"http"}, RestartedExternally: true}

	for name, restart := range map[string]func(*fakeCluster){
		"hactl": func(w *fakeCluster) {
			w.mustApply(w.planRestart().InPlace().Proposal)
			for i := 0; i < 20 && w.state.Groups["job"].ManualRestart.IsActive(); i++ {
				w.round()
			}
			setApp(w, starting, "40s")
		},
		"systemctl": func(w *fakeCluster) {
			setApp(w, reconcile.Resource{State: cluster.StateOfflinePending, Running: true, StoppedManually: true, Restarting: true}, "5s")
			setApp(w, external, "40s")
		},
		"systemctl with a quick stop": func(w *fakeCluster) { setApp(w, external, "40s") },
	} {
		t.Run(name, func(t *testing.T) {
			w := newComparingCluster(t, hotJobPair)
			restart(w)
			w.expectOwner("job", "n2")

			w = newComparingCluster(t, hotJobPair)
			w.setBehind("n2", "n1")
			restart(w)
			w.expectOwner("job", "n1")
			w.expectOutput(catalog.RestartStaysOnOwner)

			// The new files do not work.
			w.play("broken n1 job app\nfail n1 job app\nrun 15s")
			w.expectOwner("job", "n2")
		})
	}
}

func TestRestartWithoutDowntimeIsCanceledByALateChange(t *testing.T) {
	w := newComparingCluster(t, hotJobPair)
	w.setBehind("n2", "n1")
	w.play("manual_restart job app\nrun 5s")
	w.expectOwner("job", "n1")
	if r := w.state.Groups["job"].ManualRestart; r.Step != cluster.RestartCanceled || !r.Why.Contains(catalog.NodeHasOlderFiles) {
		t.Errorf("the restart is %+v", r)
	}
}

func TestDeploymentMovesToOlderFilesOnlyInItsRollback(t *testing.T) {
	for name, c := range map[string]struct {
		isBehind bool // in a file that the deployment does not replace
		failure  catalog.Message
		owner    string
	}{
		"it replaces the files that differ": {owner: "n2"},
		"another file has changed":          {isBehind: true, owner: "n1"},
		"it is rolled back":                 {isBehind: true, failure: catalog.New(catalog.DeployCanceled), owner: "n2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newComparingCluster(t, coldPair)
			if c.isBehind {
				w.setBehind("n2", "n1")
			}
			w.mustApply(cluster.Proposal{Command: cluster.StartRollingRun{Run: &cluster.RollingRun{
				Deployment: &cluster.Deployment{Group: "job", Resource: "app", Failure: c.failure},
				Turns:      []cluster.RollingTurn{{Node: "n1"}}}}})
			w.play("run 5s")
			w.expectOwner("job", c.owner)
			if c.owner == "n1" && w.state.Rolling != nil {
				t.Error("the deployment still blocks the repair")
			}
		})
	}
}

// A package update can create a directory that hides the WAR, and the latest start check is then too old to show it.
func TestColdStandbyNeedsAFreshStartCheck(t *testing.T) {
	for name, script := range map[string]string{"drain": "drain n1", "patch": "patch n2\nrun 1s\npatch n2 running\nrun 1s\npatch n2 ran"} {
		w := newComparingCluster(t, coldPair)
		check := func(problem catalog.Message) {
			w.editApp("n2", func(r *reconcile.Resource) {
				r.HasStartChecks, r.StartCheckRequest, r.FailedCheck = true, w.state.Groups["job"].ConfirmationRequest.Number, problem
			})
			w.play("run 3s")
		}
		expectDone := func(want bool) {
			t.Helper()
			isDone := w.state.Groups["job"].Owner == "n2"
			if name == "patch" {
				isDone = w.state.Rolling == nil
			}
			if isDone != want {
				t.Fatalf("%s: done = %t:\n%s", name, isDone, strings.Join(w.out, "\n"))
			}
		}

		check(catalog.Message{})
		w.play(script + "\nrun 30s")
		expectDone(false)
		check(catalog.Quote("a directory hides ROOT.war"))
		expectDone(false)

		check(catalog.Message{}) // The repair leads to a new request.
		check(catalog.Message{})
		expectDone(true)
	}
}

func TestRemedyOnWindowsNamesFilesToCopy(t *testing.T) {
	forEachPlannedMove(t, func(t *testing.T, w *fakeCluster, request func(*fakeCluster)) {
		w.nodes["n2"].files.isWindows = true
		w.setBehind("n2", "n1")
		request(w)
		w.play("run 3s")
		alert, _ := w.state.Incidents.Latest(groupNodeKey(catalog.MoveBlocked, "job", "n1"))
		if remedy := alert.Cause.Remedy(nil, nil); !strings.Contains(remedy, "shop.war") || strings.Contains(remedy, "hactl sync") {
			t.Errorf("the remedy is %q", remedy)
		}
	})
}

func TestStatusAdvisesNoSyncWhileTheStandbyIsUpdated(t *testing.T) {
	w := newComparingCluster(t, hotJobPair)
	w.nodes["n2"].files.actual["n1"] = cluster.FileComparison{Behind: []string{"server.xml"}}
	w.mustApply(cluster.Proposal{Command: cluster.RequestConfirmation{Group: "job"}})
	w.play("run 1s")

	for name, c := range map[string]struct {
		work func(*cluster.State, *cluster.Report)
		want bool
	}{
		"no work":             {func(*cluster.State, *cluster.Report) {}, true},
		"a patch that queues": {func(_ *cluster.State, r *cluster.Report) { r.Patch.ID = "id" }, false},
		"a later turn": {func(s *cluster.State, _ *cluster.Report) {
			s.Rolling = &cluster.RollingRun{Turns: []cluster.RollingTurn{{Node: "n1"}, {Node: "n2"}}}
		}, false},
		"a finished turn": {func(s *cluster.State, _ *cluster.Report) {
			s.Rolling = &cluster.RollingRun{Turns: []cluster.RollingTurn{{Node: "n2", Step: cluster.RollingDone}, {Node: "n1"}}}
		}, true},
		"the comparison at the end of the turn": {func(s *cluster.State, _ *cluster.Report) {
			*s, _ = s.Apply(cluster.Proposal{Command: cluster.RequestConfirmation{Group: "job"}})
		}, false},
	} {
		state, view := w.state, w.view()
		view.Nodes = maps.Clone(view.Nodes)
		standby := view.Nodes["n2"]
		c.work(&state, &standby.Report)
		view.Nodes["n2"] = standby

		older := Standbys(w.policy, state, view, w.clock())["job"][0].Obstacles.Find(OlderFiles).Why
		if older.IsZero() || strings.Contains(older.Explain(nil), "hactl sync") != c.want {
			t.Errorf("%s: the status says %q", name, older.Explain(nil))
		}
	}
}

func TestUnknownOrderIsNotCalledOlder(t *testing.T) {
	w := newComparingCluster(t, hotJobPair)
	w.nodes["n2"].files.actual["n1"] = cluster.FileComparison{Behind: []string{"/a.war"},
		Advice: cluster.FileAdvice{Paths: "/a.war", MayBeIntended: true, OnlyOn: "n2", IsOrderUnknown: true}}
	w.mustApply(cluster.Proposal{Command: cluster.RequestConfirmation{Group: "job"}})
	w.play("run 1s")
	got := Standbys(w.policy, w.state, w.view(), w.clock())["job"][0].Obstacles.Find(OlderFiles).Why
	if got.Code != catalog.NodeHasOtherFiles || strings.Contains(got.Explain(nil), "--from n1") {
		t.Error(got.Explain(nil))
	}
}

func TestRefusalAdvisesACopyOnlyIfTheFileWorks(t *testing.T) {
	const copyCommand = "`hactl sync /a.war`"
	for _, c := range []struct {
		owner       cluster.ServiceCondition
		change      cluster.FileChange
		want        string
		advisesCopy bool
	}{
		{cluster.ServiceWorks, cluster.FileChange{Outcome: cluster.OutcomeLoaded}, "", true},
		{cluster.ServiceWorks, cluster.FileChange{Outcome: cluster.OutcomeNotLoaded, AwaitsRestart: "app"}, "`hactl resource restart job/app --node n1`", true},
		{cluster.ServiceStarting, cluster.FileChange{Outcome: cluster.OutcomeLoaded}, "until the group works", false},
		{cluster.ServiceFailing, cluster.FileChange{Outcome: cluster.OutcomeFailed, HasPrevious: true}, "`hactl sync --from n2 /a.war`", false},
	} {
		w := newComparingCluster(t, coldPair)
		c.change.Files, c.change.Paths = []string{"/a.war"}, "/a.war"
		snap := newSnapshot(w.state.Policy, w.state, w.view(), w.view().LeaderSince)
		for node, service := range map[string]cluster.ServiceCondition{"n1": c.owner, "n2": cluster.ServiceIdle} {
			report := snap.View.Nodes[node].Report.Groups["job"]
			report.Files.Member.Service = service
			snap.View.Nodes[node].Report.Groups["job"] = report
		}

		why := snap.describeOlderFiles("job", "n1", "n2",
			cluster.FileComparison{Behind: c.change.Files, Advice: cluster.FileAdvice{Paths: "/a.war"}, Lacked: c.change})
		text := why.Explain(nil)
		if !why.Contains(catalog.NodeHasOlderFiles) || !strings.Contains(text, c.want) || strings.Contains(text, copyCommand) != c.advisesCopy {
			t.Errorf("the owner is %s with %+v: %s", c.owner, c.change, text)
		}
	}
}

// The last result names the very file that the sync restores.
func TestOverdueComparisonDoesNotUndoTheRepairOfAnOutage(t *testing.T) {
	w := newComparingCluster(t, coldPair)
	w.setBehind("n2", "n1")
	w.scanFiles("n2")
	w.nodes["n2"].files.hangs = true
	w.mustApply(cluster.Proposal{Command: cluster.StartRollingRun{Run: &cluster.RollingRun{
		Deployment: &cluster.Deployment{Group: "job", Sync: &cluster.Sync{From: "n2", MovesGroup: true, Resources: []string{"app"}}},
		Turns:      []cluster.RollingTurn{{Node: "n1"}}}}})
	w.play("run 1s")

	for health, isRefused := range map[cluster.Health]bool{cluster.HealthHealthy: true, cluster.HealthFailing: false} {
		view := w.view()
		app := view.Nodes["n1"].Report.Groups["job"].Resources["app"]
		app.Health = health
		view.Nodes["n1"].Report.Groups["job"].Resources["app"] = app

		snap := newSnapshot(w.state.Policy, w.state, view, w.clock())
		if got := snap.checkFiles("job", "n1", "n2", 99, true, false); got.isLoss() != isRefused {
			t.Errorf("the owner is %s: %+v", health, got)
		}
	}
}
