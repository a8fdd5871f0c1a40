//go:build release

package metrics

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
)

const examples = "../../../examples/monitoring/"

func requireProgram(t *testing.T, program, pkg string) {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		t.Skipf("needs %s (apt-get install %s)", program, pkg)
	}
}

func readExample(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(examples + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// writeExample writes text to file after applying changes, which are pairs of old and new text. Each pair
// must match.
func writeExample(t *testing.T, file, text string, changes ...string) {
	t.Helper()
	for i := 0; i < len(changes); i += 2 {
		if !strings.Contains(text, changes[i]) {
			t.Fatalf("%s has no %q", file, changes[i])
		}
		text = strings.ReplaceAll(text, changes[i], changes[i+1])
	}
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// startProgram runs a program until the test ends.
func startProgram(t *testing.T, name string, args ...string) {
	t.Helper()
	log := filepath.Join(t.TempDir(), "log")
	out, err := os.Create(log)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	cmd := exec.Command(name, args...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		cmd.Wait()
		if text, err := os.ReadFile(log); err == nil && t.Failed() {
			t.Logf("%s wrote:\n%s", name, text)
		}
	})
}

// freePort returns a port that is unused on all the given addresses.
func freePort(t *testing.T, ips ...string) string {
	t.Helper()
	for range 100 {
		l, err := net.Listen("tcp", ips[0]+":0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		_, port, _ := net.SplitHostPort(l.Addr().String())
		taken := false
		for _, ip := range ips[1:] {
			other, err := net.Listen("tcp", ip+":"+port)
			if err == nil {
				other.Close()
			}
			taken = taken || err != nil
		}
		if !taken {
			return port
		}
	}
	t.Fatal("no port is free")
	return ""
}

func TestPromtoolAcceptsTheExamples(t *testing.T) {
	t.Parallel()
	requireProgram(t, "promtool", "prometheus")
	text, _ := scrapeFixture(t, func(*fixture) {})
	for _, args := range [][]string{{"check", "config", "prometheus.yml"}, {"check", "rules", "alerts.yml"},
		{"test", "rules", "alerts_test.yml"}, {"check", "metrics"}} {
		cmd := exec.Command("promtool", args...)
		cmd.Dir, cmd.Stdin = examples, strings.NewReader(string(text))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
}

// Prometheus scrapes three nodes with the example configuration, and the test runs the queries of the
// dashboard.
func TestDashboardQueriesReturnData(t *testing.T) {
	t.Parallel()
	requireProgram(t, "prometheus", "prometheus")
	var nodes []string
	for _, name := range []string{"n1", "n2", "w1"} {
		w := newFixture()
		withOutage(w) // so that had_incident exists
		w.status.Stale = name != w.status.Leader
		nodes = append(nodes, w.serve(t, name))
	}
	dir, at := t.TempDir(), "127.0.0.1:"+freePort(t, "127.0.0.1")
	writeExample(t, filepath.Join(dir, "alerts.yml"), readExample(t, "alerts.yml"))
	writeExample(t, filepath.Join(dir, "prometheus.yml"), readExample(t, "prometheus.yml"), "10.0.0.11:7402", nodes[0],
		"10.0.0.12:7402", nodes[1], "10.0.0.13:7402", nodes[2], "15s", "200ms")
	startProgram(t, "prometheus", "--config.file="+filepath.Join(dir, "prometheus.yml"), "--storage.tsdb.path="+dir,
		"--web.listen-address="+at)
	results := func(query string) int {
		resp, err := http.Get("http://" + at + "/api/v1/query?query=" + url.QueryEscape(query))
		if err != nil {
			return 0
		}
		defer resp.Body.Close()
		var body struct{ Data struct{ Result []any } }
		if json.NewDecoder(resp.Body).Decode(&body) != nil {
			return 0
		}
		return len(body.Data.Result)
	}
	testutil.Eventually(t, "each node was scraped twice", func() bool {
		return results(`count_over_time(had_raft_term{cluster="idm"}[1m]) > 1`) == 3
	})
	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(readExample(t, "dashboard.json")), &board); err != nil {
		t.Fatal(err)
	}
	for _, srv := range board.Panels {
		for _, target := range srv.Targets {
			if n := results(strings.ReplaceAll(target.Expr, "$cluster", "idm")); n == 0 {
				t.Errorf("nothing answers %s", target.Expr)
			}
		}
	}
	if len(board.Panels) < 5 {
		t.Errorf("the dashboard has %d panels", len(board.Panels))
	}
}

// apacheBase is the part of Debian's Apache configuration that precedes the sites.
const apacheBase = `ServerRoot DIR
DefaultRuntimeDir DIR
PidFile DIR/pid
ErrorLog DIR/error
ServerName balancer
User nobody
Group nogroup
LoadModule mpm_event_module MODULES/mod_mpm_event.so
LoadModule authz_core_module MODULES/mod_authz_core.so
LoadModule proxy_module MODULES/mod_proxy.so
LoadModule proxy_http_module MODULES/mod_proxy_http.so
LoadModule slotmem_shm_module MODULES/mod_slotmem_shm.so
LoadModule proxy_balancer_module MODULES/mod_proxy_balancer.so
LoadModule proxy_hcheck_module MODULES/mod_proxy_hcheck.so
LoadModule lbmethod_byrequests_module MODULES/mod_lbmethod_byrequests.so
Listen 127.0.0.1:FRONT
`

// balancedNodes is a pair of nodes that own the group in turn.
type balancedNodes struct {
	ips            []string
	check, service string // ports
	owner          atomic.Pointer[string]
}

func newBalancedNodes(t *testing.T) *balancedNodes {
	b := &balancedNodes{ips: []string{"127.0.81.1", "127.0.81.2"}}
	b.check, b.service = freePort(t, b.ips...), freePort(t, b.ips...)
	for i, name := range []string{"n1", "n2"} {
		b.owner.Store(&name)
		w := newFixture()
		w.at, w.owner = b.ips[i]+":"+b.check, func() string { return *b.owner.Load() }
		w.run(t, name)
		startFakeTomcat(t, b.ips[i]+":"+b.service, name)
	}
	return b
}

// assertFollowsOwner moves the group and waits until the load balancer sends all requests to the new owner.
func (b *balancedNodes) assertFollowsOwner(t *testing.T, front string) {
	t.Helper()
	for _, name := range []string{"n1", "n2", "n1"} {
		b.owner.Store(&name)
		testutil.Eventually(t, "clients reach "+name, func() bool {
			for range 10 { // A single request may reach the owner by round robin.
				resp, err := http.Get("http://127.0.0.1:" + front + "/")
				if err != nil {
					return false
				}
				resp.Body.Close()
				if resp.StatusCode != 200 || resp.Header.Get("Node") != name {
					return false
				}
			}
			return true
		})
	}
}

// assertOutlastsAgentRestart makes all health checks fail for as long as a restart of the owner's agent takes. The
// service keeps running, so no request may fail.
func (b *balancedNodes) assertOutlastsAgentRestart(t *testing.T, front string) {
	t.Helper()
	owner := *b.owner.Swap(new("another node"))
	for end := time.Now().Add(2100 * time.Millisecond); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		resp, err := http.Get("http://127.0.0.1:" + front + "/")
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("status %s while the agent on %s restarts", resp.Status, owner)
		}
	}
}

func TestHaproxyFollowsTheOwner(t *testing.T) {
	t.Parallel()
	requireProgram(t, "haproxy", "haproxy")
	b, front, file := newBalancedNodes(t), freePort(t, "127.0.0.1"), filepath.Join(t.TempDir(), "haproxy.cfg")
	writeExample(t, file, readExample(t, "haproxy.cfg"), "10.0.0.11:8080", b.ips[0]+":"+b.service, "10.0.0.12:8080",
		b.ips[1]+":"+b.service, ":80\n", "127.0.0.1:"+front+"\n", "port 7402", "port "+b.check)
	startProgram(t, "haproxy", "-f", file)
	b.assertFollowsOwner(t, front)
	b.assertOutlastsAgentRestart(t, front)
}

func TestApacheFollowsTheOwner(t *testing.T) {
	t.Parallel()
	requireProgram(t, "apache2", "apache2-bin")
	b, front, dir := newBalancedNodes(t), freePort(t, "127.0.0.1"), t.TempDir()
	file := filepath.Join(dir, "apache.conf")
	writeExample(t, file, apacheBase+readExample(t, "apache.conf"), "8101", freePort(t, "127.0.0.1"), "8102",
		freePort(t, "127.0.0.1"),
		"10.0.0.11:8080", b.ips[0]+":"+b.service, "10.0.0.12:8080",
		b.ips[1]+":"+b.service, "10.0.0.11:7402", b.ips[0]+":"+b.check, "10.0.0.12:7402", b.ips[1]+":"+b.check,
		"*:80>", "127.0.0.1:FRONT>", "FRONT", front, "DIR", dir, "MODULES", "/usr/lib/apache2/modules")
	startProgram(t, "apache2", "-X", "-f", file)
	b.assertFollowsOwner(t, front)
	b.assertOutlastsAgentRestart(t, front)
}

// startFakeTomcat starts an HTTP server that responds with the name of its node.
func startFakeTomcat(t *testing.T, at, node string) {
	t.Helper()
	l, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Node", node)
	}))
	s.Listener.Close()
	s.Listener = l
	s.Start()
	t.Cleanup(s.Close)
}
