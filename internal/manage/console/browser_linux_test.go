//go:build release

package console

import (
	"context"
	"flag"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"hacluster/internal/base/localsock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
	"hacluster/internal/manage/console/consoletest"
	"hacluster/internal/peer/pki"
)

var (
	pictures = flag.String("console.pictures", "", "folder for screenshots of the pages")
	axe      = flag.String("console.axe", "", "axe.min.js of the npm package axe-core, to judge the pages")
)

// startBrowser starts a browser that trusts only a new CA.
func startBrowser(t testing.TB) (context.Context, *pki.CA) {
	t.Helper()
	ca, err := pki.NewCA("idm", "id")
	if err != nil {
		t.Fatal(err)
	}
	home := t.TempDir()
	db, cert := filepath.Join(home, ".pki/nssdb"), filepath.Join(home, "ca.crt")
	if err := os.MkdirAll(db, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(cert, ca.CertPEM(), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"-N", "--empty-password"}, {"-A", "-n", "cluster", "-t", "C,,", "-i", cert}} {
		out, err := exec.Command("certutil", append([]string{"-d", "sql:" + db}, args...)...).CombinedOutput()
		if err != nil {
			t.Skipf("needs certutil of the package libnss3-tools: %v %s", err, out)
		}
	}
	return consoletest.NewBrowser(t, chromedp.Env("HOME="+home)), ca
}

func freePort(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(l.Addr().String())
	l.Close()
	return port
}

// When the node of an open page is lost, the page continues on another member with the state of its tab.
func TestPageFailsOverToAnotherMember(t *testing.T) {
	browser, ca := startBrowser(t)
	port := freePort(t)
	one, stop := startConsole(t, ca, "tomcat1", "127.0.0.2", port)
	startConsole(t, ca, "tomcat2", "127.0.0.3", port)
	ctx := consoletest.NewTab(t, browser)
	do(t, ctx, chromedp.Navigate("https://127.0.0.2:"+port+"/#"+one.link(t, localCaller(localsock.Viewer))),
		chromedp.WaitVisible(".matrix"))
	get(t, ctx, chromedp.Evaluate[bool](`sessionStorage.setItem("unfinished", "text"); true`))
	stop() // The page's node loses power.
	last := ""
	for {
		now, err := chromedp.Run(ctx, chromedp.Evaluate[string](
			`[location.host, sessionStorage.getItem("unfinished"), document.querySelector(".matrix") ? "overview" :
			document.body.innerText].join(" ")`))
		if now == "127.0.0.3:"+port+" text overview" {
			return
		}
		if err == nil {
			last = now
		}
		select {
		case <-time.After(100 * time.Millisecond): // The context bounds this polling loop.
		case <-ctx.Done():
			t.Fatalf("the page does not go on at another node: %s", last)
		}
	}
}

// A viewer sends an administrator a link that plants a draft configuration in the tab. The draft must be gone
// when the administrator signs in.
func TestTabStateIsClearedForAnotherUser(t *testing.T) {
	browser, ca := startBrowser(t)
	ctx := consoletest.NewTab(t, browser)
	s, _ := startConsole(t, ca, "tomcat1", "127.0.0.5", "7403")
	until := func(what string) {
		t.Helper()
		for there := false; !there; time.Sleep(50 * time.Millisecond) { // Poll until the page has reloaded.
			var err error
			there, err = chromedp.Run(ctx, chromedp.Evaluate[bool](what))
			if ctx.Err() != nil {
				t.Fatalf("never: %s: %v", what, err)
			}
		}
	}
	as := func(name string, role localsock.Role, more string) {
		t.Helper()
		caller := api.Caller{Name: func() string { return name }, Role: func() localsock.Role { return role }}
		do(t, ctx, chromedp.Navigate("https://127.0.0.5:7403/#"+s.link(t, caller)+more))
		until(`!!document.querySelector("#person")?.innerText.includes("` + name + `")`)
	}
	as("mallory", localsock.Viewer, "/?kept="+url.PathEscape(`{"person": "root", "cluster.toml": "{}"}`))
	as("root", localsock.Admin, "")
	remembers := func(want bool) {
		t.Helper()
		found := get(t, ctx, chromedp.Evaluate[string](`JSON.stringify({...sessionStorage})`))
		if strings.Contains(found, "cluster.toml") != want {
			t.Errorf("the page remembers %s", found)
		}
	}
	remembers(false)
	// root signs in from another tab. When the node is lost, mallory's tab continues with root's session.
	as("mallory", localsock.Viewer, "")
	as("root", localsock.Admin, "/?kept="+url.PathEscape(`{"person": "mallory", "cluster.toml": "{}"}`))
	remembers(false)

	// A user may return from another address after the session has expired.
	as("anna from 10.0.0.5", localsock.Admin, "")
	remembers(false)
	get(t, ctx, chromedp.Evaluate[bool](`sessionStorage.setItem("cluster.toml", "{}"); true`))
	as("anna from 10.0.0.6", localsock.Admin, "")
	remembers(true)
}

// An open page must cope with a new cluster, a suspended client machine and the end of its session.
func TestLongLivedPage(t *testing.T) {
	browser, ca := startBrowser(t)
	ctx := consoletest.NewTab(t, browser)
	s, _ := startConsole(t, ca, "tomcat1", "127.0.0.2", "7403")
	startConsole(t, ca, "tomcat2", "127.0.0.3", "7403")
	s.backend.Update(func(st *api.Status) { st.Nodes, st.Groups, st.Incidents = nil, nil, nil })
	do(t, ctx, chromedp.Navigate("https://127.0.0.2:7403/#"+s.link(t, localCaller(localsock.Admin))),
		chromedp.WaitVisible(".tiles"))
	if text := get(t, ctx, chromedp.Text("#page")); !strings.Contains(text, "No groups are configured") {
		t.Errorf("the page of a new cluster says %q", text)
	}

	s.backend.Update(degradeCluster)
	do(t, ctx, chromedp.WaitVisible(".matrix"), chromedp.Reload(), chromedp.WaitVisible(".matrix"))
	get(t, ctx, chromedp.Evaluate[bool](`{
		const now = Date.now
		let slept = 0
		globalThis.asked = 0
		Date.now = () => (asked++, now() + slept)
		setInterval(() => slept += 600000, 500)
	} true`))
	get(t, ctx, chromedp.Poll[bool](`location.hostname !== "127.0.0.2" || asked > 30`))
	if host := get(t, ctx, chromedp.Evaluate[string](`location.hostname`)); host != "127.0.0.2" {
		t.Fatalf("a page that has slept leaves its node, which is well, for %s: nobody is signed in there", host)
	}

	get(t, ctx, chromedp.Evaluate[bool](`sessionStorage.setItem("unfinished", "text")
		fetch("session", {method: "DELETE", headers: {"Had-Key": localStorage.getItem("key")}})
		localStorage.removeItem("key") // as another tab does that signs out
		true`))
	do(t, ctx, chromedp.WaitVisible("#sign-in"))
	if !get(t, ctx, chromedp.Evaluate[bool](
		`dispatchEvent(new Event("hashchange")); !!document.getElementById("sign-in")`)) {
		t.Error("after the end of the session the page shows the last status as if it were new")
	}
	if left := get(t, ctx, chromedp.Evaluate[int](`sessionStorage.length`)); left > 0 {
		t.Errorf("the tab remembers %d things of somebody who has signed out", left)
	}
}

// Failed requests between a page and its node must neither hide a failure nor change a command.
func TestPageToleratesFailedRequests(t *testing.T) {
	browser, ca := startBrowser(t)
	ctx := consoletest.NewTab(t, browser)
	s, _ := startConsole(t, ca, "tomcat1", "127.0.0.6", "7403")
	s.backend.SetHandlers(func(w *apitest.Backend) {
		w.OnWrite = func(_ *apitest.Backend, order api.Request) (api.Reply, error) {
			return api.Reply{Message: "plan for " + order.Info().Names.Group}, nil
		}
	})
	do(t, ctx, chromedp.Navigate("https://127.0.0.6:7403/#"+s.link(t, localCaller(localsock.Admin))),
		chromedp.WaitVisible(".matrix"))
	run := func(script string) { get(t, ctx, chromedp.Evaluate[bool]("{"+script+"}; true")) }
	until := func(what, condition string) {
		t.Helper()
		_, err := chromedp.Run(ctx, chromedp.Poll[bool](condition, chromedp.WithPollingTimeout(12*time.Second)))
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	run(`const real = fetch
		globalThis.fault = () => undefined
		globalThis.fetch = (path, how) => fault(String(path), () => real(path, how)) ?? real(path, how)`)

	run(`dispatchEvent(new Event("pointerdown"))`)
	s.backend.Update(func(st *api.Status) { st.Groups[0].Owner = "tomcat2" })
	until("after a click without an end", `document.querySelector("#group-idm td:last-child").innerText === "Owner"`)

	s.backend.Update(func(st *api.Status) { st.Groups[0].State, st.Groups[0].Availability = "pending", cluster.Down })
	until("a failover that hangs", `/Group idm is DOWN.*2 groups/.test(document.querySelector(".tiles").innerText)`)

	run(`fault = (path, real) =>
			path.includes("/a/") ? real().then(r => new Promise(go => globalThis.late = () => go(r))) : undefined
		import(new URL("dialog.js", document.querySelector("script").src)).then(async ({confirmAction}) => {
			const first = confirmAction({title: "a", path: "groups/a/offline"})
			await confirmAction({title: "b", path: "groups/b/online"})
			while (!globalThis.late) await new Promise(setTimeout)
			late()
			await first
			globalThis.title = document.getElementById("dialog-title").innerText
			document.getElementById("dialog").close()
		})`)
	until("a plan that comes late", `globalThis.title === "b"`)

	run(`fault = path => path.includes("why/") ? Promise.reject(new Error("lost")) : undefined
		location.hash = "group/idm"`)
	until("a question that is lost", `document.querySelector("#page .title").innerText.includes("Down")`)
}

func do(t testing.TB, ctx context.Context, steps ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	for _, step := range steps {
		err := chromedp.Do(ctx, step)
		for wasRedrawn(err) {
			err = chromedp.Do(ctx, step)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// wasRedrawn reports whether the page was redrawn between finding an element and using it.
func wasRedrawn(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "Could not find node") ||
		strings.Contains(err.Error(), "No node with given id"))
}

func get[T any](t testing.TB, ctx context.Context, a chromedp.Action[T]) T {
	t.Helper()
	v, err := chromedp.Run(ctx, a)
	for wasRedrawn(err) {
		v, err = chromedp.Run(ctx, a)
	}
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// views are the display settings for screenshots.
var views = []struct {
	name, colors string
	width        int64
}{{"dark", "dark", 1360}, {"phone", "light", 390}, {"light", "light", 1360}}

// capturePage checks that the page fits each view. It also takes screenshots and checks accessibility, if the test
// flags request it.
func capturePage(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	for _, v := range views {
		colors := func(ctx context.Context, to *chromedp.Target) error {
			_, err := cdp.Call(ctx, to, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
				Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: v.colors}}})
			return err
		}
		do(t, ctx, chromedp.EmulateViewport(v.width, 900), chromedp.Func(colors))
		if get(t, ctx, chromedp.Evaluate[bool](`document.documentElement.scrollWidth > innerWidth`)) {
			t.Errorf("%s is wider than the screen in the view %q", name, v.name)
		}
		if *axe != "" {
			checkAccessibility(t, ctx, name+" "+v.name)
		}
		if *pictures == "" {
			continue
		}
		whole := true
		picture := get(t, ctx, func(ctx context.Context, to *chromedp.Target) (page.CaptureScreenshotResult, error) {
			return cdp.Call(ctx, to, page.CaptureScreenshot, page.CaptureScreenshotParams{
				CaptureBeyondViewport: &whole})
		})
		if err := os.WriteFile(filepath.Join(*pictures, name+"-"+v.name+".png"), picture.Data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// checkAccessibility runs axe-core on the page.
func checkAccessibility(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	rules, err := os.ReadFile(*axe)
	if err != nil {
		t.Fatal(err)
	}
	get(t, ctx, chromedp.Evaluate[bool](string(rules)+";true"))
	for _, fault := range get(t, ctx, chromedp.Evaluate[[]string](`axe.run().then(r => r.violations.map(v =>
		v.impact + " " + v.id + ": " + v.nodes.map(n => n.target + " " + n.failureSummary).join("; ")))`,
		chromedp.EvalAwaitPromise)) {
		t.Errorf("%s: %s", name, fault)
	}
}
