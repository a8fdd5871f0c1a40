//go:build release

package console

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"hacluster/internal/app/balancer"
	"hacluster/internal/base/localsock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
	"hacluster/internal/manage/console/consoletest"
)

// tab is a browser tab that is signed in to the console of a fake cluster.
type tab struct {
	t        *testing.T
	ctx      context.Context
	backend  *apitest.Backend
	requests chan api.Request // the write requests that the cluster has received
}

// openTab opens the overview of a healthy cluster.
func openTab(t *testing.T, role localsock.Role) tab {
	browser, ca := startBrowser(t)
	port := freePort(t)
	s, _ := startConsole(t, ca, "tomcat1", "127.0.0.2", port)
	p := tab{t: t, ctx: consoletest.NewTab(t, browser), backend: s.backend, requests: make(chan api.Request, 9)}
	s.backend.Update(healCluster)
	s.backend.AddEvents(exampleEvents()...)
	p.replyWith(api.Reply{Message: "the request was accepted"}, nil)
	do(t, p.ctx, chromedp.EmulateViewport(1360, 900),
		chromedp.Navigate("https://127.0.0.2:"+port+"/#"+s.link(t, localCaller(role))), chromedp.WaitVisible(".matrix"))
	return p
}

func exampleEvents() []cluster.Event {
	return []cluster.Event{
		{Time: time.Now().Add(-50 * time.Hour), Kind: "config", Reason: cluster.Reason{Rule: cluster.RuleConfig,
			Message:  catalog.Quote("Applied configuration version 1."),
			Evidence: []catalog.Message{catalog.New(catalog.RequestedBy, "user", "anna")}}},
		{Time: time.Now().Add(-3 * time.Minute), Kind: "takeover", Group: "idm", From: "tomcat2", To: "tomcat1", Epoch: 4,
			Took: cluster.MoveDurations{Total: 402 * time.Millisecond},
			Reason: cluster.Reason{Rule: cluster.RuleNodeLost, Message: catalog.Quote("Node tomcat2 is lost."),
				Evidence: []catalog.Message{
					catalog.New(catalog.DiagnosticsFile, "node", "tomcat2", "file", "/var/lib/had/evidence/dump.txt")}}},
	}
}

// healCluster changes the status to a healthy one, in which tomcat1 owns the group idm and tomcat2 is its hot standby.
func healCluster(st *api.Status) {
	degradeCluster(st)
	st.Health, st.Leader, st.Incidents, st.Groups = api.HealthOK, "tomcat1", nil, st.Groups[:1]
	st.Nodes[0].Groups = []string{"idm"}
	st.Nodes[1].State, st.Nodes[1].Flags, st.Nodes[1].Notes = api.NodeUp, nil, nil
	st.Groups[0].Resources = exampleResources(cluster.HealthHealthy)
}

func exampleResources(standbyHealth cluster.Health) []api.ResourceStatus {
	return []api.ResourceStatus{
		{Name: "vip", Type: "address", Node: "tomcat1", State: cluster.StateOnline},
		{Name: "tomcat", Type: "systemd", Node: "tomcat1", State: cluster.StateOnline, Health: cluster.HealthHealthy},
		{Name: "tomcat", Type: "systemd", Node: "tomcat2", State: cluster.StateOnline, Health: standbyHealth}}
}

// hangStandby changes the status to one in which Tomcat on the standby does not respond.
func hangStandby(st *api.Status) {
	healCluster(st)
	cause := catalog.New(catalog.CauseResourceHung, "resource", "tomcat", "node", "tomcat2")
	st.Health = api.HealthDegraded
	st.Groups[0].Resources = exampleResources(cluster.HealthDead)
	st.Groups[0].Resources[2].Symptom = cluster.SymptomHung
	st.Groups[0].Standbys = []api.StandbyStatus{{Node: "tomcat2", Why: cause}}
	apitest.AddIncident(st, incident.Condition{Code: catalog.StandbyFailed, Cause: cause, Since: time.Now(),
		Subject: incident.Subject{Group: "idm", Node: "tomcat2"}})
}

// failGroup changes the status to one with a group that is down, a drained node and maintenance mode.
func failGroup(st *api.Status) {
	st.Incidents = nil
	degradeCluster(st)
	st.Health, st.Maintenance = api.HealthDown, cluster.Maintenances{{Scope: cluster.Scope{Node: "tomcat2"}}}
}

func (p tab) replyWith(reply api.Reply, err error) {
	p.backend.SetHandlers(func(b *apitest.Backend) {
		b.OnWrite = func(_ *apitest.Backend, req api.Request) (api.Reply, error) {
			p.requests <- req
			return reply, err
		}
	})
}

// waitUntil waits until a JavaScript expression is true.
func (p tab) waitUntil(format string, args ...any) {
	p.t.Helper()
	condition := fmt.Sprintf(format, args...)
	_, err := chromedp.Run(p.ctx, chromedp.Poll[bool]("Boolean("+condition+")", chromedp.WithPollingTimeout(15*time.Second)))
	if err != nil {
		p.t.Fatalf("waiting for %s: %v\n%s", condition, err, get(p.t, p.ctx, chromedp.Text("body")))
	}
}

// expect waits until an element shows all of the texts.
func (p tab) expect(selector string, texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.waitUntil("document.querySelector(%q)?.innerText.includes(%q)", selector, text)
	}
}

func (p tab) visit(route string) {
	p.t.Helper()
	get(p.t, p.ctx, chromedp.Evaluate[string](fmt.Sprintf("location.hash = %q", route)))
}

func (p tab) click(selector string) {
	p.t.Helper()
	do(p.t, p.ctx, chromedp.Click(selector))
}

func (p tab) press(keys string) {
	p.t.Helper()
	do(p.t, p.ctx, chromedp.KeyEvent(keys))
}

// tabTo presses the Tab key until an element has the focus.
func (p tab) tabTo(selector string) {
	p.t.Helper()
	for range 80 {
		if get(p.t, p.ctx, chromedp.Evaluate[bool](fmt.Sprintf("document.activeElement.matches(%q)", selector))) {
			return
		}
		p.press(kb.Tab)
	}
	p.t.Fatalf("the Tab key does not reach %s", selector)
}

func TestEachPageInEachState(t *testing.T) {
	const hung = "Node tomcat2 cannot run group idm"
	states := []struct {
		name, health string
		change       func(*api.Status)
	}{{"healthy", "Healthy", healCluster}, {"hung", "Degraded", hangStandby}, {"down", "Down", failGroup}}
	pages := []struct {
		route, section string
		texts          [3][]string // for each of the states
	}{
		{"overview", "Overview", [3][]string{
			{"Redundant", "3 of 3 voters", "Online, healthy", "Standby, ready", "Nothing needs your attention"},
			{"Not redundant", "Online, dead (hung)", "Standby, not ready", hung, "Remedy:"},
			{"Group batch is DOWN", "Yes, now", "Drained", "Turn off maintenance mode"}}},
		{"group/idm", "Overview", [3][]string{
			{"tomcat2 is ready to take over", "100 ms", "failed checks (×) in 1 minute"},
			{hung, "Online, dead (hung)"}, {"Last change of owner"}}},
		{"resource/idm/tomcat", "Overview", [3][]string{{"Type systemd", "Healthy"}, {"Dead (hung)", hung}, {"State by node"}}},
		{"node/tomcat2", "Overview", [3][]string{{"Healthy", "Drain"}, {"Dead (hung)", hung}, {"Paused", "Resume"}}},
		{"incidents", "Incidents", [3][]string{{"No incidents are open"}, {hung}, {"Critical", "Help: group-down"}}},
		{"events/2", "Events", [3][]string{{"anna", "402 ms"}, {"Node tomcat2 is lost"}, {"2 of 2 events"}}},
		{"diagnostics/tomcat2/dump.txt", "Events", [3][]string{{"thread dump"}, {"thread dump"}, {"thread dump"}}},
		{"config", "Configuration", [3][]string{{"Version 1"}, {"Version 1"}, {"Version 1"}}},
		{"help", "Help", [3][]string{{"/usr/share/doc/had/docs"}, {"standby-failed"}, {"group-down"}}},
		{"help/standby-failed", "Help", [3][]string{{"Remedy"}, {"hactl explain standby-failed"}, {"Notification"}}},
	}
	p := openTab(t, localsock.Admin)
	for i, state := range states {
		p.backend.Update(state.change)
		p.expect("#health", state.health)
		for _, page := range pages {
			p.visit(page.route)
			p.expect("[aria-current=page]", page.section)
			p.expect("#page", page.texts[i]...)
			p.waitUntil(`!/undefined|NaN|\[object|Not loaded|Loading/.test(document.body.innerText)`)
			p.waitUntil(`[...document.querySelectorAll(".badge")].every(b => b.textContent && b.querySelector(".icon"))`)
			capturePage(t, p.ctx, state.name+"-"+strings.ReplaceAll(page.route, "/", "-"))
		}
	}
}

func TestGroupPageListsOutages(t *testing.T) {
	p := openTab(t, localsock.Viewer)
	p.backend.Update(apitest.AddOutages)
	p.visit("group/idm")
	p.expect("#outages", "99.987%", "107 s in 3 outages: 52 s planned, 55 s unplanned", "Ongoing", "42 s", "Switchover to n2")
	capturePage(t, p.ctx, "outages")
}

func TestColdFailoverIsOneStory(t *testing.T) {
	p := openTab(t, localsock.Admin)
	p.backend.Update(func(st *api.Status) { apitest.StartColdFailover(st, "tomcat2") })
	p.expect(".tiles", "is DOWN and is starting on tomcat1", "Not yet")
	p.expect("#incidents", "Open incidents (1)", "Node tomcat2 is down")
	p.expect(".effects", "has been starting on tomcat1 for 20s", "The last start took 26s", "failed over from tomcat2")
	capturePage(t, p.ctx, "cold-failover")
}

func TestLogOfFailedServiceIsShownAsText(t *testing.T) {
	p := openTab(t, localsock.Operator)
	p.backend.Update(func(st *api.Status) {
		st.Groups[0].Name = "shop"
		apitest.AddIncident(st, incident.Condition{Code: catalog.GroupDown, Since: time.Now(), Subject: incident.Subject{Group: "shop"}})
	})
	for route, title := range map[string]string{"incidents": "Incidents", "group/shop": "Group shop"} {
		p.visit(route)
		p.expect("h1", title)
		p.expect("#excerpts-shop", "Tomcat's log on tomcat1 and tomcat2", "Unrecognized VM option <b>Fast</b>")
	}
	capturePage(t, p.ctx, "excerpts")
}

func TestSwitchoverByKeyboard(t *testing.T) {
	p := openTab(t, localsock.Operator)
	p.tabTo("#skip")
	p.press(kb.Enter)
	p.tabTo("#group-idm a")
	p.press(kb.Enter)
	p.expect("h1", "Group idm")
	p.tabTo("#move-idm")

	p.backend.Update(func(st *api.Status) { st.Health = api.HealthDegraded })
	p.expect("#health", "Degraded")
	p.press(kb.Enter) // The update has not moved the focus.
	p.expect("#confirm", "Switch over idm to tomcat2")
	capturePage(t, p.ctx, "dry-run")
	p.press(kb.Enter) // A repeated key cancels.
	p.waitUntil(`!dialog.open && document.activeElement.id === "move-idm"`)
	p.press(kb.Enter)
	p.waitUntil(`dialog.open && dialog.querySelector("#confirm")`)
	p.tabTo("#confirm")
	p.press(kb.Enter)
	p.expect("#toast", "accepted")
	for _, isDryRun := range []bool{true, true, false} {
		if req := (<-p.requests).(api.MoveRequest); req.DryRun != isDryRun || req.Group != "idm" || req.Node != "tomcat2" {
			t.Errorf("got %+v, want dry run %v", req, isDryRun)
		}
	}

	p.tabTo("#offline-idm.danger")
	p.press(kb.Enter)
	p.expect("#confirm.danger", "Take idm offline")
	p.press(kb.Escape)
	p.waitUntil("!dialog.open")
}

func TestRestartButtonShowsCostFirst(t *testing.T) {
	p := openTab(t, localsock.Operator)
	p.replyWith(api.Reply{Message: "it was accepted", Outage: true, Effects: []string{"Its last start took 40s"}}, nil)
	p.visit("resource/idm/tomcat")
	p.click("#restart-tomcat")
	p.expect("#dialog", "tomcat1 (owner)", "tomcat2")
	p.click("#continue")
	p.expect("#dialog", "Restart idm/tomcat on tomcat1", "Its last start took 40s")
	p.click("#confirm.danger")
	p.expect("#toast", "accepted")
	for _, isDryRun := range []bool{true, false} {
		want := api.RestartResourceRequest{Group: "idm", Resource: "tomcat", Node: "tomcat1", DryRun: isDryRun}
		if got := <-p.requests; got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestOverviewShowsDeployment(t *testing.T) {
	p := openTab(t, localsock.Viewer)
	show := func(failure catalog.Message, noRollback bool) {
		p.backend.Update(func(st *api.Status) {
			st.Rolling = &api.RollingStatus{WaitingFor: "tomcat has not stopped yet", RollingRun: cluster.RollingRun{
				StartedBy: "anna", Since: time.Now(),
				Turns: []cluster.RollingTurn{{Node: "tomcat2", Step: cluster.RollingInstalling}, {Node: "tomcat1"}},
				Deployment: &cluster.Deployment{Group: "idm", Resource: "tomcat", Files: []cluster.DeployedFile{{Name: "idm.war"}},
					By: "anna", Since: time.Now(), Failure: failure, NoRollback: noRollback}}}
		})
	}
	show(catalog.Message{}, false)
	p.expect("#operation", "Deployment of idm.war", "by anna", "installing the new files", "Users are served", "has not stopped yet")
	p.expect("#node-tomcat2", "Updating")
	show(catalog.Quote("ClassNotFoundException"), false)
	p.expect("#operation", "Rollback of idm.war", "Failure: ClassNotFoundException", "restoring the previous files")
	capturePage(t, p.ctx, "deployment")
	show(catalog.Quote("ClassNotFoundException"), true)
	p.expect("#operation", "Failure: ClassNotFoundException", "installing the new files")
}

func TestLiveUpdateKeepsDetailsOpenAndTextInert(t *testing.T) {
	p := openTab(t, localsock.Admin)
	p.backend.Update(hangStandby)
	p.click("#incident-1 summary")
	const untrusted = "<img src=x> `hactl group online x/../../keys/rotate?`"
	p.backend.Update(func(st *api.Status) {
		apitest.AddIncident(st, incident.Condition{Code: catalog.BalancerDown, Cause: catalog.Quote(untrusted)})
	})
	p.click("#incident-2 summary")
	p.expect("#incidents", "incident-codes.md#standby-failed", "<img src=x>")
	p.waitUntil(`!document.querySelector("#incidents :is(img, button)")`)
}

func TestEventFilters(t *testing.T) {
	p := openTab(t, localsock.Operator)
	p.click("#nav-events")
	p.expect("#matches", "2 of 2")
	p.tabTo("#filter-search")
	p.press("anna")
	p.waitUntil(`document.getElementById("event-1") && !document.getElementById("event-2")`)
	p.press(strings.Repeat(kb.Backspace, 4))
	for _, filter := range []string{"#filter-severity", "#filter-group", "#filter-node", "#filter-range"} {
		p.expect("#matches", "2 of 2")
		p.tabTo(filter)
		p.press(kb.ArrowDown)
		p.waitUntil(`document.getElementById("event-2") && !document.getElementById("event-1")`)
		p.press(kb.ArrowUp)
	}
	p.click("#event-2 summary")
	p.click("#event-2 details a")
	p.expect("#diagnostics", "thread dump of dump.txt on tomcat2")
}

func TestEditorMarksErrors(t *testing.T) {
	p := openTab(t, localsock.Admin)
	p.replyWith(api.Reply{}, &api.Error{Code: api.CodeInvalid, Message: "the configuration is invalid",
		Details: []string{"an error"}, Lines: []int{2}})
	p.click("#nav-config")
	do(t, p.ctx, chromedp.SendKeys("#text", "# mine\n"))
	p.backend.Update(hangStandby) // A status update must not undo the edit.
	p.expect("#health", "Degraded")
	p.click("#apply")
	p.click("#errors button")
	if req := (<-p.requests).(api.ApplyRequest); !req.DryRun || req.IfVersion != 1 || !strings.Contains(req.Config, "# mine") {
		t.Errorf("the configuration was checked with %+v", req)
	}
	p.expect(".lines .error", "2")
	p.waitUntil(`getSelection().toString() === "[[group]]"`)
	capturePage(t, p.ctx, "config-error")
}

func TestViewerCanOnlySimulate(t *testing.T) {
	p := openTab(t, localsock.Viewer)
	p.backend.Update(failGroup)
	p.expect("#health", "Down")
	for route, title := range map[string]string{"group/idm": "Group idm", "node/tomcat2": "Node tomcat2", "config": "Configuration"} {
		p.visit(route)
		p.expect("h1", title)
		p.waitUntil(`!document.querySelector("main button:not([id^=simulate]), textarea:not([readonly])")`)
	}
	p.visit("overview")
	p.click("#simulate-tomcat1")
	p.press(kb.Enter)
	p.expect("#dialog table", "tomcat1 → tomcat2")
	p.waitUntil(`[...dialog.querySelectorAll(".steps span")].every(step => step.textContent)`)
	capturePage(t, p.ctx, "what-if")

	p.visit("resource/batch/tomcat") // The group idm has a resource with the same name.
	p.click("#simulate-tomcat")
	p.click("#continue")
	p.expect("#dialog", "What if batch/tomcat dies?", "Step by step")
	p.press(kb.Escape)
	p.click("#sign-out")
	do(t, p.ctx, chromedp.WaitVisible("#sign-in"))
	capturePage(t, p.ctx, "sign-in")
	p.tabTo("#user")
	p.press("anna" + kb.Tab + "wrong" + kb.Enter)
	p.expect("#sign-in-error", "password")
}

func TestOverviewOfManyGroups(t *testing.T) {
	p := openTab(t, localsock.Viewer)
	p.backend.Update(func(st *api.Status) {
		for g := st.Groups[0]; len(st.Groups) < 1000; st.Groups = append(st.Groups, g) {
			g.Name = fmt.Sprint("g", len(st.Groups))
		}
		st.Groups[999].Availability = cluster.Down
	})
	p.expect(".matrix tbody", "g999")
	p.click("#all-groups")
	p.waitUntil(`document.querySelectorAll(".matrix tbody").length === 1000`)
}

func TestOverviewShowsBalancersAndRollingRun(t *testing.T) {
	p := openTab(t, localsock.Viewer)
	p.backend.Update(func(st *api.Status) {
		st.Balancers = []balancer.Server{{Name: "apache", URL: "http://10.0.0.13/jkstatus", Members: []balancer.Member{
			{Name: "tomcat1", Activation: "active", State: "ok"}, {Name: "tomcat2", Activation: "active", State: "error"}}}}
		st.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{
			Turns: []cluster.RollingTurn{{Node: "tomcat2", Step: cluster.RollingRunning}}}}
	})
	p.expect("#balancers", "tomcat1: active", "tomcat2: error")
	p.expect("#operation", "the command is running for tomcat2")
	capturePage(t, p.ctx, "balancers")
}
