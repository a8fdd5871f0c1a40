//go:build integration && release

package agent

import (
	"context"
	"fmt"
	"net/http"
	"strings"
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
	tab.waitUntil(`globalThis.downtime = page.innerText.match(/down for at least ([\d.]+ m?s)/)?.[1]`)
	tab.waitUntil(`page.innerText.includes(downtime + " unplanned")`)
	tab.click("nav-incidents")
	tab.waitUntil(`[...document.querySelectorAll("[data-label=Downtime]")].some(cell => cell.innerText === "At least " + downtime)`)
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

// edit replaces a text in the editor as if it had been typed.
func (tab browserTab) edit(old, replacement string) {
	tab.c.t.Helper()
	tab.waitUntil(`document.getElementById("text")?.value.includes(%q) && (text.value = text.value.replace(%[1]q, %q)) && `+
		`text.dispatchEvent(new Event("input"))`, old, replacement)
}

func TestBrowserMarksTheLineOfAMistake(t *testing.T) {
	c := startConsoleCluster(t)
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("") + "env = { DB_PASSWORD = '''first\nsecond\nthird''' }\nhung_timeout = \"9s\"\n"})
	tab := openConsole(t, c.nodes["a"])
	tab.click("nav-config")

	for correct, mistake := range map[string]string{`hung_timeout = "9s"`: `hung_timeout = "soon"`, `name = "lab"`: `name = "other"`} {
		tab.edit(correct, mistake)
		tab.click("apply")
		tab.waitUntil(`text.value.split("\n")[[...document.querySelector(".lines").children].findIndex(line => line.matches(".error"))] === %q`, mistake)
		tab.edit(mistake, correct)
	}
}

func TestBrowserPreviewsADrainAndAResume(t *testing.T) {
	c := startConsoleCluster(t)
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("preferred_owners = [\"a\", \"b\"]\nauto_failback = \"allow\"")})
	c.waitOnline("a", 0)
	tab := openConsole(t, c.nodes["a"])

	tab.click("drain-a")
	tab.waitUntil(`dialog.innerText.includes("would be drained") && !dialog.innerText.includes("is draining")`)
	tab.click("confirm")
	c.waitOnline("b", 0)

	// The cold group returns to its preferred owner, which interrupts it.
	tab.waitUntil(`!dialog.open`)
	tab.click("resume-a")
	tab.waitUntil(`dialog.innerText.includes("would be resumed") && document.getElementById("confirm").matches(".danger")`)
}

func TestBrowserNamesTheRequesterAndTheScope(t *testing.T) {
	c := startConsoleCluster(t)
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("")})
	service := c.waitOnline("", 0)
	tab := openConsole(t, c.nodes["a"])
	tab.waitUntil(`location.hash = "group/web"`)

	c.mustWrite(api.MaintenanceRequest{Group: "web"})
	tab.waitUntil(`document.getElementById("maintenance-off-web")`)
	c.kill(service.pid)
	tab.waitUntil(`page.textContent.includes("maintenance off --group web") && !page.textContent.includes("--all")`)

	c.mustWrite(api.MaintenanceRequest{Group: "web", Off: true})
	tab.click("offline-web")
	tab.click("confirm")
	tab.waitUntil(`/taken offline by \S*root/i.test(page.textContent) && !page.textContent.includes("An administrator took")`)
}

func TestBrowserShowsThePathOfALogBelowAVariable(t *testing.T) {
	c := startConsoleCluster(t)
	logging := strings.Replace(c.webConfig(""), "exec sleep", "echo ERROR the pool is empty; exec sleep", 1)
	c.mustWrite(api.ApplyRequest{Config: logging + fmt.Sprintf("env = { CATALINA_BASE = %q }\n", c.dir)})
	c.kill(c.waitOnline("", 0).pid)

	tab := openConsole(t, c.nodes["a"])
	tab.waitUntil(`location.hash = "group/web"`)
	tab.waitUntil(`page.textContent.includes("the pool is empty") && page.textContent.includes(%q) && !page.textContent.includes("$secret")`, c.dir)
}
