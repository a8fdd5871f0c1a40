//go:build release

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os/exec"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// A browser keeps connections to the old owner and opens further ones to the new owner. Without close_idle_connections,
// each Tomcat keeps replacing the session cookie of the other.
func TestHotSwitchoverLogsBrowserOutOnce(t *testing.T) {
	skipWithoutChromium(t)
	s := newTomcatSite(t, siteOptions{ResourceType: "tomcat", GroupTOML: "close_idle_connections = true", Prepare: func(s *tomcatSite) {
		for _, node := range members {
			s.runScript(node, "mkdir "+siteAppDir+"browser")
			s.must(s.System(node).WriteFile(siteAppDir+"browser/index.html", []byte(pollingPage), 0o644))
		}
	}})
	s.within(time.Minute, "the sessions are known not to be shared", func() (bool, string) {
		st, err := s.Status(s.ctx)
		return err == nil && MainGroup(st).Sessions == cluster.SessionsLost, fmt.Sprint(err)
	})

	for _, interval := range []time.Duration{2 * time.Second, 500 * time.Millisecond} {
		if logouts := s.countBrowserLogouts(interval); logouts != 1 {
			t.Errorf("a page that polls every %s was logged out %d times", interval, logouts)
		}
	}

	s.runScript(Nodes[0], "sed -i '/close_idle/s/true/false/' /root/cluster.toml && hactl apply /root/cluster.toml")
	if logouts := s.countBrowserLogouts(2 * time.Second); logouts < 2 {
		t.Errorf("%d logouts without close_idle_connections, so the page does not provoke the problem", logouts)
	}
}

// pollingPage polls over one connection. After the switchover it also sends four parallel requests every 3 seconds. It
// logs in again whenever it has been logged out, and reports to the test.
const pollingPage = `<script type="module">
const options = new URLSearchParams(location.search)
const report = event => fetch(options.get("test") + event).then(response => response.text())
const get = path => fetch(path + "?" + Math.random())
  .then(response => response.text().then(() => response.status))
  .catch(error => report("/failed?" + error))

let queue = get("/login")
const visit = count => queue = queue.then(async () => {
  const statuses = await Promise.all(Array.from({length: count}, () => get("/session")))
  if (statuses.includes(401)) await Promise.all([report("/logout"), get("/login")])
})

for (let i = 0; i < 5; i++) await visit(1)
setInterval(() => visit(1), options.get("interval"))
await report("/switchover")
for (let i = 0; i < 8; i++) {
  await new Promise(done => setTimeout(done, i ? 3000 : 1000))
  await visit(4)
}
report("/done")
</script>`

// countBrowserLogouts runs pollingPage in Chromium on the client machine, and moves the group when the page is ready.
func (s *tomcatSite) countBrowserLogouts(interval time.Duration) int32 {
	s.mustBeReady()
	ctx, cancel := context.WithTimeout(s.ctx, 3*time.Minute)
	defer cancel()

	var logouts atomic.Int32
	target := OtherMember(s.owner())
	server := s.serveOnClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Access-Control-Allow-Origin", "*")
		switch r.URL.Path {
		case "/switchover":
			if out, err := s.Hactl(ctx, target, "switchover", "--to", target); err != nil {
				s.t.Error(out, err)
			}
		case "/logout":
			logouts.Add(1)
		case "/failed":
			s.t.Errorf("a request has failed: %s", r.URL.RawQuery)
		case "/done":
			cancel()
		}
	}))

	page := fmt.Sprintf("http://%s/browser/?interval=%d&test=%s", netip.AddrPortFrom(s.VIP.Addr(), Port), interval.Milliseconds(), server.URL)
	if out, err := s.chromiumCommand(ctx, page).CombinedOutput(); ctx.Err() != context.Canceled {
		s.t.Fatalf("the page has not finished: %v\n%s", err, out)
	}
	s.t.Logf("polling every %s: %d logouts", interval, logouts.Load())
	return logouts.Load()
}

func skipWithoutChromium(t *testing.T) {
	if _, err := exec.LookPath("chromium"); err != nil {
		t.Skip("needs chromium")
	}
}

// serveOnClient starts a web server on the client machine, which runs until the test ends.
func (s *tomcatSite) serveOnClient(handler http.Handler) *httptest.Server {
	server := &httptest.Server{Config: &http.Server{Handler: handler}}
	s.must(s.Lab.Client().Do(func() (err error) {
		server.Listener, err = net.Listen("tcp", netip.AddrPortFrom(s.Lab.Client().Addr(0), 0).String())
		return err
	}))
	server.Start()
	s.t.Cleanup(server.Close)
	return server
}

// chromiumCommand returns a command that shows a page on the client machine until ctx ends.
func (s *tomcatSite) chromiumCommand(ctx context.Context, page string) *exec.Cmd {
	// The debugging port keeps a headless browser running after the page has loaded.
	browser := s.Lab.Client().Command(ctx, "chromium", "--headless", "--no-sandbox", "--disable-gpu", "--no-proxy-server",
		"--disable-background-networking", "--disable-component-update", "--ignore-certificate-errors",
		"--remote-debugging-port=0", "--user-data-dir="+s.t.TempDir(), page)
	browser.SysProcAttr.Setpgid = true
	browser.Cancel = func() error { return syscall.Kill(-browser.Process.Pid, syscall.SIGKILL) }
	return browser
}
