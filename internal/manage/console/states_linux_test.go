//go:build release

package console

import (
	"context"
	"crypto/tls"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"hacluster/internal/base/localsock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
	"hacluster/internal/manage/console/consoletest"
	"hacluster/internal/peer/pki"
)

func TestOverviewOfWhatWasTakenOffline(t *testing.T) {
	p := openTab(t, localsock.Operator)
	p.backend.Update(func(st *api.Status) {
		st.Groups[0].Availability = cluster.Offline
		apitest.AddIncident(st, incident.New(catalog.ResourceOffline, incident.Subject{Group: "idm", Resource: "tomcat"}))
	})
	p.expect("#group-idm", "Bring online")
	p.waitUntil(`!document.getElementById("move-idm")`)
	p.click("#group-idm button")
	if got, want := <-p.requests, (api.ResourceStateRequest{Group: "idm", Resource: "tomcat", DryRun: true}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}

	p.backend.Update(func(st *api.Status) { st.Incidents, st.Groups[0].Offline, st.Groups[0].Owner = nil, true, "" })
	p.waitUntil(`document.getElementById("online-idm")`)
	p.expect(".tile:nth-child(2).neutral", "REDUNDANCY", "Offline")
}

func TestMaintenanceIsShownWhereItApplies(t *testing.T) {
	p := openTab(t, localsock.Operator)
	do(t, p.ctx, chromedp.Func(func(ctx context.Context, to *chromedp.Target) error {
		_, err := cdp.Call(ctx, to, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Tokyo"})
		return err
	}), chromedp.Reload(), chromedp.WaitVisible(".matrix"))
	until := time.Date(2031, 3, 4, 3, 30, 0, 0, time.UTC)

	for scope, routes := range map[cluster.Scope]map[string]bool{
		{}:                                 {"resource/idm/tomcat": true, "node/tomcat2": true},
		{Group: "idm", Resource: "tomcat"}: {"resource/idm/tomcat": true, "resource/idm/vip": false, "node/tomcat2": false},
		{Node: "tomcat2"}:                  {"resource/idm/tomcat": true, "resource/idm/vip": false, "node/tomcat2": true, "node/tomcat1": false},
	} {
		p.visit("overview")
		p.backend.Update(func(st *api.Status) { st.Maintenance = cluster.Maintenances{{Scope: scope, Until: until}} })
		p.expect("#notices", "is on for "+scope.String())
		for route, applies := range routes {
			p.visit(route)
			p.waitUntil(`document.getElementById("instances") && location.hash.endsWith(document.querySelector("h1").innerText.split(" ")[1])`)
			p.waitUntil(`document.querySelector(".title").innerText.includes("Maintenance") === %t`, applies)
			p.waitUntil(`/on for .* until Mar 4, 12:30/.test(page.innerText) === %t`, applies)
		}
	}

	p.replyWith(api.Reply{Message: catalog.New(catalog.MaintenanceStarted, "scope", "group idm", "until", until).String()}, nil)
	p.visit("group/idm")
	p.click("#maintenance-on-idm")
	p.click("#continue")
	p.expect("#dialog", "until Mar 4, 12:30")
}

func TestFilterKeepsEventsOfMaintenanceMode(t *testing.T) {
	p := openTab(t, localsock.Viewer)
	for _, scope := range []cluster.Scope{{Group: "idm"}, {Node: "tomcat1"}, {}} {
		p.backend.AddEvents(cluster.Event{Time: time.Now(), Kind: string(cluster.CmdMaintenance),
			Reason: cluster.Reason{Rule: cluster.RuleMaintenance, Message: scope.Describe(catalog.MaintenanceStarted)}})
	}
	p.click("#nav-events")
	p.expect("#matches", "5 of 5")
	for _, c := range [][4]string{{"idm", "", "event-3", "event-4"}, {"", "tomcat1", "event-4", "event-3"}} {
		p.waitUntil(`Object.entries({group: %q, node: %q}).every(([name, value]) =>
			Object.assign(document.getElementById("filter-" + name), {value}).dispatchEvent(new Event("change")))`, c[0], c[1])
		p.waitUntil(`document.getElementById(%q) && !document.getElementById(%q) && document.getElementById("event-5")`, c[2], c[3])
	}
}

func TestNarrowScreensAreReadable(t *testing.T) {
	p := openTab(t, localsock.Admin)
	p.backend.Update(func(st *api.Status) {
		st.Groups[0].Verification = api.Verification{State: cluster.Verified, By: []string{"tomcat2", "witness"}}
	})
	p.backend.AddEvents(cluster.Event{Time: time.Now(), Group: "identity-manager", From: "tomcat1", To: "tomcat2",
		Reason: cluster.Reason{Rule: "optional-resource-down", Message: catalog.Quote("This description has a number of words."),
			Evidence: []catalog.Message{catalog.New(catalog.RequestedBy, "user", "administrator from 192.0.2.100")}}})

	do(t, p.ctx, chromedp.EmulateViewport(390, 900))
	p.expect("#group-idm", "Reachable from")
	p.waitUntil(`document.querySelector(".matrix").getBoundingClientRect().right <= innerWidth`)

	do(t, p.ctx, chromedp.EmulateViewport(900, 900))
	p.visit("events")
	p.waitUntil(`document.querySelector("#event-3 [data-label=Description] div")?.offsetWidth > 300`)
}

func TestOverviewShowsSyncAndPatch(t *testing.T) {
	p := openTab(t, localsock.Viewer)
	show := func(run cluster.RollingRun) {
		run.StartedBy, run.Since = "anna", time.Now()
		p.backend.Update(func(st *api.Status) { st.Rolling = &api.RollingStatus{RollingRun: run} })
	}
	show(cluster.RollingRun{Turns: []cluster.RollingTurn{{Node: "tomcat2", Step: cluster.RollingInstalling}},
		Deployment: &cluster.Deployment{Group: "idm", Resource: "tomcat", Sync: &cluster.Sync{}}})
	p.expect("#operation", "Sync", "by anna", "Users are served")
	p.expect("#node-tomcat2", "Updating")
	p.waitUntil(`!/undefined|NaN|\[object/.test(page.innerText)`)

	show(cluster.RollingRun{Turns: []cluster.RollingTurn{{Node: "tomcat2", Step: cluster.RollingRan}}, Patch: &cluster.Patch{ID: "p"}, Reboot: true})
	p.backend.Update(func(st *api.Status) { st.Nodes[1].State = api.NodeDown })
	p.expect("#operation", "Patch", "waiting for tomcat2 to reboot")
	p.expect("#node-tomcat2", "Rebooting")
	p.waitUntil(`!/undefined|NaN|\[object/.test(page.innerText)`)
}

func TestUsedLinkAndIncompleteSignOut(t *testing.T) {
	browser, ca := startBrowser(t)
	port := freePort(t)
	s, _ := startConsole(t, ca, "tomcat1", "127.0.0.2", port)
	p := tab{t: t, ctx: consoletest.NewTab(t, browser)}
	link := "https://127.0.0.2:" + port + "/#" + s.link(t, localCaller(localsock.Viewer))
	open := func() { do(t, p.ctx, chromedp.Navigate("about:blank"), chromedp.Navigate(link)) }
	for range 2 {
		open()
		p.expect("#page", "Resources by node")
	}

	s.log.fail(errors.New("the cluster has no leader"))
	p.click("#sign-out")
	do(t, p.ctx, chromedp.WaitVisible("#sign-in"))
	p.expect("#sign-in-error", "signed out only on tomcat1", "no leader")

	open()
	p.expect("#sign-in-error", "Run hactl console to get")
}

// The browser trusts the CA of the organization, which has issued a certificate for only one member.
func TestOwnCertificateAndUntrustedMember(t *testing.T) {
	browser, organization := startBrowser(t)
	clusterCA, err := pki.NewCA("idm", "other")
	if err != nil {
		t.Fatal(err)
	}
	var current atomic.Pointer[tls.Certificate]
	var renewedUses atomic.Int32
	renew := func() *tls.Certificate {
		cert, err := organization.IssueServerCert([]string{"127.0.0.2"}, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		current.Store(cert)
		return cert
	}
	first, port := renew(), freePort(t)
	one, stop := startConsoleWith(t, "tomcat1", "127.0.0.2", port, func() (*tls.Certificate, error) {
		if current.Load() != first {
			renewedUses.Add(1)
		}
		return current.Load(), nil
	})
	startConsole(t, clusterCA, "tomcat2", "127.0.0.3", port)
	p := tab{t: t, ctx: consoletest.NewTab(t, browser)}
	do(t, p.ctx, chromedp.Navigate("https://127.0.0.2:"+port+"/#"+one.link(t, localCaller(localsock.Viewer))), chromedp.WaitVisible(".matrix"))

	// A request without credentials needs a new connection.
	renew()
	p.waitUntil(`globalThis.isAlive || void fetch("alive", {credentials: "omit"}).then(r => globalThis.isAlive = r.ok)`)
	do(t, p.ctx, chromedp.Reload(), chromedp.WaitVisible(".matrix"))
	if renewedUses.Load() == 0 {
		t.Error("the browser has not received the renewed certificate")
	}

	stop()
	p.expect("#lost", "Trying the other members: 127.0.0.3")
	p.waitUntil(`parseInt(lost.innerText.match(/for (\d+) s/)[1]) >= 8 && location.hostname === "127.0.0.2"`)
	p.waitUntil(`lost.querySelector("a").href.startsWith("https://127.0.0.3:%s/#")`, port)
}
