//go:build integration && release

package agent

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/chromedp/chromedp"

	"hacluster/internal/manage/api"
	"hacluster/internal/manage/console/consoletest"
)

// A browserTab shows the console of real agents. Package console has the tests of the pages with a fake cluster.
type browserTab struct {
	c   *testCluster
	ctx context.Context
}

// openConsole signs in on a member.
func openConsole(t *testing.T, m *testNode) browserTab {
	ctx := consoletest.NewTab(t, consoletest.NewBrowser(t, chromedp.IgnoreCertErrors))
	tab := browserTab{m.c, ctx}
	m.must(chromedp.Do(ctx, chromedp.Navigate(m.consoleLink())))
	tab.waitUntil(`document.querySelector(".tiles")`)
	return tab
}

// waitUntil evaluates a JavaScript expression until it is true, even if the page is loaded again meanwhile.
func (tab browserTab) waitUntil(format string, args ...any) {
	tab.c.t.Helper()
	condition := fmt.Sprintf(format, args...)
	tab.c.waitFor(condition, func() error {
		shown, err := chromedp.Run(tab.ctx, chromedp.Evaluate[string]("("+condition+`) ? "" : "the page shows " + document.body.innerText`))
		if err == nil && shown != "" {
			err = fmt.Errorf("%s", shown)
		}
		return err
	})
}

func (tab browserTab) click(id string) {
	tab.c.t.Helper()
	tab.waitUntil(`[document.getElementById(%q)].some(button => button && !button.click())`, id)
}

func TestBrowserRollsBackHiddenValue(t *testing.T) {
	c := startConsoleCluster(t)
	good := c.secretsConfig("correct", "first")
	c.mustWrite(api.ApplyRequest{Config: good})
	c.mustWrite(api.ApplyRequest{Config: c.secretsConfig("typo", "second")})

	tab := openConsole(t, c.nodes["a"])
	tab.click("nav-config")
	tab.click("load-1")
	tab.waitUntil(`page.innerText.includes("Not applied")`)
	tab.click("apply")
	tab.waitUntil(`["env", "url", "header"].every(key => new RegExp(key + ".*a hidden value has changed").test(dialog.innerText))`)
	tab.waitUntil(`!/correct|typo/.test(document.body.innerHTML + JSON.stringify({...sessionStorage}) + text.value)`)
	tab.click("confirm")
	tab.waitUntil(`document.querySelector(".page-head")?.innerText.includes("Version 3")`)
	if got := c.state().ConfigText; got != good {
		t.Errorf("the configuration is\n%s", got)
	}
}

func TestBrowserShowsFailoverToHotStandbyAsOutage(t *testing.T) {
	c := startConsoleCluster(t)
	c.killHotService()
	tab := openConsole(t, c.nodes["a"])
	tab.waitUntil(`location.hash = "group/web"`)
	tab.waitUntil(`/ in 1 outage/.test(page.innerText) && !page.innerText.includes("100%%")`)
	tab.waitUntil(`globalThis.downtime = page.innerText.match(/down for ([\d.]+ m?s)/)?.[1]`)
	tab.waitUntil(`page.innerText.includes(downtime + " unplanned")`)
	tab.click("nav-incidents")
	tab.waitUntil(`[...document.querySelectorAll("[data-label=Downtime]")].some(cell => cell.innerText === downtime)`)
}

func TestBrowserThatHasMovedSignsOutOfFirstMember(t *testing.T) {
	c := startConsoleCluster(t)
	a, b := c.nodes["a"], c.nodes["b"]
	other := a.signIn()
	tab := openConsole(t, a)
	a.stop()
	tab.waitUntil(`location.origin === %q && document.querySelector(".tiles")`, b.consoleURL())
	tab.click("sign-out")
	tab.waitUntil(`document.getElementById("sign-in") && !document.getElementById("sign-in-error")`)

	a.start()
	c.waitFor("a has caught up", func() error {
		if got, want := a.agent.raft.State().Index, b.agent.raft.State().Index; got < want {
			return fmt.Errorf("index %d of %d", got, want)
		}
		return nil
	})
	other.waitForStatus(a, http.StatusOK)
	a.must(chromedp.Do(tab.ctx, chromedp.Navigate(a.consoleURL())))
	tab.waitUntil(`document.getElementById("sign-in")`)
}
