//go:build release

package e2e

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/test/lab"
)

// A browser keeps connections to the old owner and opens further ones to the new owner. Without close_idle_connections,
// each Tomcat keeps replacing the session cookie of the other.
func TestHotSwitchoverLogsBrowserOutOnce(t *testing.T) {
	skipWithoutProgram(t, "chromium")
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

func skipWithoutProgram(t *testing.T, name string) {
	if _, err := exec.LookPath(name); err != nil {
		t.Skip("needs", name)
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

// A browserCommand returns a command that shows a page on the client machine until ctx ends.
type browserCommand func(ctx context.Context, page string) *exec.Cmd

func (s *tomcatSite) chromiumCommand(ctx context.Context, page string) *exec.Cmd {
	// The debugging port keeps a headless browser running after the page has loaded.
	return killWithChildren(s.Lab.Client().Command(ctx, "chromium", "--headless", "--no-sandbox", "--disable-gpu", "--no-proxy-server",
		"--disable-background-networking", "--disable-component-update", "--ignore-certificate-errors",
		"--remote-debugging-port=0", "--user-data-dir="+s.t.TempDir(), page))
}

// firefoxTrusting returns the command for a Firefox that accepts the current certificate of a server.
func (s *tomcatSite) firefoxTrusting(serverURL string) browserCommand {
	response, err := lab.NewBrowser(s.Lab.Client(), lab.Patience, 0).Head(serverURL)
	s.must(err)
	fingerprint := strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(response.TLS.PeerCertificates[0].Raw)), " ", ":")

	const sha256OID = "OID.2.16.840.1.101.3.4.2.1"
	profile := s.t.TempDir()
	s.must(os.WriteFile(profile+"/cert_override.txt", fmt.Appendf(nil, "%s:\t%s\t%s\t\n", response.Request.URL.Host, sha256OID, fingerprint), 0o600))
	s.must(os.WriteFile(profile+"/user.js", []byte(`user_pref("network.proxy.type", 0);
		user_pref("network.captive-portal-service.enabled", false);
		user_pref("network.connectivity-service.enabled", false);
		user_pref("datareporting.policy.dataSubmissionEnabled", false);`), 0o600))
	return func(ctx context.Context, page string) *exec.Cmd {
		return killWithChildren(s.Lab.Client().Command(ctx, "env", "HOME="+profile, "firefox-esr", "--headless", "--profile", profile, page))
	}
}

// killWithChildren makes the end of a command's context kill its whole process group.
func killWithChildren(cmd *exec.Cmd) *exec.Cmd {
	cmd.SysProcAttr.Setpgid = true
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}
