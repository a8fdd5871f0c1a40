//go:build release

package console

import (
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"hacluster/internal/base/localsock"
	"hacluster/internal/base/secret"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/console/consoletest"
)

func withPassword(password string) string {
	return file + "[[group.resource]]\nname = \"app\"\ntype = \"process\"\nenv = { DB = \"" + password + "\" }\n"
}

func TestUntouchedMaskKeepsTheSecretOfAColleague(t *testing.T) {
	p := openEditor(t, withPassword("old-secret"))
	do(t, p.ctx, chromedp.SendKeys("#text", "# mine\n"))
	p.backend.SetConfig(withPassword("new-secret"))
	do(t, p.ctx, chromedp.Reload(), chromedp.WaitVisible("#overwrite"))
	p.expect(".callout.warning", "masked value")

	p.click("#overwrite")
	p.waitUntil(`!document.querySelector("#overwrite") && document.querySelector("#apply")`)
	p.click("#apply")
	if req := (<-p.requests).(api.ApplyRequest); strings.Contains(req.Config, "old-secret") || !strings.Contains(req.Config, "# mine") {
		t.Errorf("got %+v", req)
	}
}

// The leader fills in the masks, and locates its errors in the text that it has received.
func TestDraftReachesTheLeaderWithTheLinesOfTheEditor(t *testing.T) {
	p := openEditor(t, withPassword(`""first`+"\n"+`second""`))
	do(t, p.ctx, chromedp.SendKeys("#text", "# mine\n"))
	p.click("#apply")
	if req := (<-p.requests).(api.ApplyRequest); req.Config != get(t, p.ctx, chromedp.Evaluate[string](`text.value`)) {
		t.Errorf("got %+v", req)
	}
}

func TestDraftIsLostOnlyAfterAQuestion(t *testing.T) {
	p := openEditor(t)
	do(t, p.ctx, chromedp.SendKeys("#text", "# mine\n"))
	for _, button := range []string{"#discard", "#sign-out"} {
		p.click(button)
		p.expect("#dialog", "discards your changes")
		p.click("#close")
		p.expectEditorHas("# mine", true)
	}
	p.click("#discard")
	p.click("#confirm")
	p.expectEditorHas("# mine", false)
}

func TestDowntimeIsALowerBound(t *testing.T) {
	p := openTab(t, localsock.Viewer)
	p.backend.Update(func(st *api.Status) {
		outage := incident.Description{Code: catalog.GroupDown, Start: time.Now().Add(-time.Minute), End: time.Now(), Downtime: 11 * time.Second}
		st.Groups[0].LastOutage = &outage
	})
	p.visit("group/idm")
	p.expect("#page", "down for at least 11")
}

func TestUsedLinkIsExplainedToSomebodyWhoIsSignedIn(t *testing.T) {
	browser, ca := startBrowser(t)
	port := freePort(t)
	s, _ := startConsole(t, ca, "tomcat1", "127.0.0.2", port)
	p := tab{t: t, ctx: consoletest.NewTab(t, browser)}
	link := "https://127.0.0.2:" + port + "/#" + s.link(t, localCaller(localsock.Viewer))
	for range 2 {
		do(t, p.ctx, chromedp.Navigate("about:blank"), chromedp.Navigate(link), chromedp.WaitVisible("#sign-out"))
	}
	p.expect("#toast", "link", "still signed in")
}

func TestPasswordChangeIsExplained(t *testing.T) {
	browser, ca := startBrowser(t)
	port := freePort(t)
	s, _ := startConsole(t, ca, "tomcat1", "127.0.0.2", port)
	setPassword := func(password string) {
		hash, err := secret.HashPassword(password)
		if err != nil {
			t.Fatal(err)
		}
		s.setUsers(cluster.Users{"anna": {ID: "key of anna", Role: "operator", Password: hash}})
	}
	setPassword("correct horse battery")
	p := tab{t: t, ctx: consoletest.NewTab(t, browser)}
	do(t, p.ctx, chromedp.Navigate("https://127.0.0.2:"+port+"/"), chromedp.SendKeys("#user", "anna"),
		chromedp.SendKeys("#password", "correct horse battery"), chromedp.Click("#sign-in"), chromedp.WaitVisible("#sign-out"))

	setPassword("chosen by an administrator")
	do(t, p.ctx, chromedp.WaitVisible("#sign-in"))
	p.expect("#sign-in-error", "password was changed")
}

func (s *fixture) setUsers(users cluster.Users) {
	s.usersMu.Lock()
	defer s.usersMu.Unlock()
	s.users = users
}

func TestHistoryNamesTheAuthor(t *testing.T) {
	openEditor(t, file+"# second\n").expect("#history summary", "applied by anna")
}
