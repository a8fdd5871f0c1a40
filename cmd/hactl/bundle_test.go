package main

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// readBundle returns the files of a bundle by their path below its top directory.
func readBundle(t *testing.T, path string) map[string]string {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	packed, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for archive := tar.NewReader(packed); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(archive)
		if err != nil {
			t.Fatal(err)
		}
		_, name, _ := strings.Cut(h.Name, "/")
		files[name] = string(text)
	}
}

// The test plants secrets wherever they could leak: in the configuration and its comments, in an event, in a
// resource detail and in the log.
func TestBundleCoversAllNodesAndRedactsSecrets(t *testing.T) {
	f := startFirstNode(t)
	fence, gossip := f.path("bmc"), ""
	if err := os.WriteFile(fence, []byte("fence-s3cret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(f.path("etc/tls/gossip.key")); err != nil {
		t.Fatal(err)
	} else {
		gossip = strings.TrimSpace(string(text))
	}
	key, err := os.ReadFile(f.path("etc/tls/node.key"))
	if err != nil {
		t.Fatal(err)
	}
	f.backend.ConfigText = `name = "prod"
# password = "comment-s3cret"
[[fence]]
name = "bmc"
agent = "fence_ipmilan"
params = { proxy = "http://me:proxy-s3cret@gateway/" }
secrets = { password = '` + fence + `' }
nodes = { n1 = { ip = "10.0.1.1" }, n2 = { ip = "10.0.1.2" } }
[[notify]]
name = "chat"
type = "webhook"
url = "https://chat.example.org/hooks/hook-s3cret"
header = { X-Room = "room-s3cret" }
body = '{"routing_key": "body-s3cret"}'
[[notify]]
name = "pager"
type = "command"
command = ["/bin/page", "pager-s3cret"]
[[group]]
name = "web"
announce = ["/bin/dns", "--password", "announce-s3cret", "heartbeat"]
[[group.resource]]
name = "app"
type = "process"
command = ["/bin/app", "-Ddb.pw=app&\"s3cret"]
env = { DB_PASSWORD = "env-\"s3cret\"", DEBUG = "1" }
[[group.resource.probe]]
type = "http"
url = "https://probe:url-s3cret@127.0.0.1:8443/"
header = { Authorization = "Bearer header-s3cret" }
[[group.resource.probe]]
type = "script"
command = ["/bin/sh", "-c", "mysql -pprobe-s3cret && curl -u me:curl-s3cret https://db/?token=query-s3cret"]
`
	all := strings.Join([]string{`env-"s3cret"`, `env-\"s3cret\"`, "fence-s3cret", "url-s3cret", "Bearer header-s3cret",
		"https://chat.example.org/hooks/hook-s3cret", "room-s3cret", "pager-s3cret", "announce-s3cret", `app&"s3cret`,
		"probe-s3cret", "curl-s3cret", "query-s3cret", "proxy-s3cret", "password=unknown-s3cret",
		f.token.String(), gossip, string(key)}, "\n")
	f.diagnosis = api.Diagnosis{Network: "eth0\n", FilterRules: "the filter\n", Service: "ActiveState=active\n",
		Log: all + "\nlast\n"}
	f.backend.Update(func(st *api.Status) {
		st.Nodes[0].Addresses, st.Nodes[1].Addresses = []string{f.addr}, []string{"127.0.0.1:1"}
		st.Nodes = st.Nodes[:2]
		st.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Command: []string{"patch", "rolling-s3cret"},
			Turns: []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingWaiting}}}}
		st.Groups[0].Resources[1].Detail = all
	})
	f.backend.AddEvents(cluster.Event{Kind: "config", Time: noon, Reason: cluster.Reason{Rule: "config", Message: catalog.Quote(all)}})

	d := newFixtureWithoutAgent()
	archive := filepath.Join(t.TempDir(), "b.tar.gz")
	args := []string{"--config", f.path("etc/had.toml"), "--server", f.addr, "support-bundle", archive}
	e := d.env()
	e.Zone = time.FixedZone("", 2*60*60) // The bundle must not use the local time zone.
	if code := e.run(testContext(t), args); code != 0 || !strings.Contains(d.Out.String(), "1 of 2 nodes") {
		t.Fatalf("%d: %s%s", code, d.Out, d.Err)
	}
	files := readBundle(t, archive)
	for name, want := range map[string]string{"index.txt": "n2    no", "n1/status.txt": "Cluster",
		"n1/status.json": `"web"`, "n1/events.txt": "12:00:00  info      config", "n1/events.json": `"config"`,
		"n1/why.txt": "--- web", "n1/timing.txt": "heartbeat",
		"n1/validate.txt": "CHECK", "n1/cluster.toml": `DEBUG = "********"`, "n1/version.json": "0.2.0",
		"n1/network.txt": "eth0", "n1/nftables.txt": "filter", "n1/service.txt": "active", "n1/log.txt": "last"} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s: no %q in\n%s", name, want, files[name])
		}
	}
	for name, text := range files {
		if strings.HasSuffix(name, "status.json") && !json.Valid([]byte(text)) {
			t.Errorf("%s is not valid JSON", name)
		}
		for _, secret := range []string{"s3cret", f.token.Secret, gossip, strings.Split(string(key), "\n")[1]} {
			if i := strings.Index(text, secret); i >= 0 {
				t.Errorf("%s has a secret: %q", name, text[max(0, i-40):i+len(secret)])
			}
		}
	}
	if info, err := os.Stat(archive); err != nil || info.Mode().Perm() != 0o600 && runtime.GOOS != "windows" {
		t.Errorf("%v, %v", info.Mode(), err)
	}
	if code := d.hactl(testContext(t), args...); code != exitUsage ||
		!strings.Contains(d.Err.String(), "already exists") {
		t.Errorf("a second time: %d: %s", code, d.Err)
	}
}

// A compromised witness could otherwise name a device as a secret file, have other nodes' text redacted, or
// exhaust memory.
func TestBundleDoesNotInterpretWitnessResponses(t *testing.T) {
	f := startFirstNode(t)
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	if code := d.hactl(testContext(t), m.args("join", "n2", f.addr, "--token", f.token.String())...); code != 0 {
		t.Fatal(d.Err)
	}
	f.becomeWitness(t)
	f.backend.ConfigText = "name = 'prod'\n[[notify]]\nname = 'chat'\ntype = 'webhook'\nurl = 'https://example.org/'\n"
	prompt := func(role cluster.Role) *bundleNode {
		v := &bundleCmd{env: d.env()}
		v.env.Config, v.env.Socket = m.path("etc/had.toml"), m.path("none")
		s := &bundleNode{Name: "n1", addresses: []string{f.addr}, role: role}
		v.queryNode(testContext(t), testContext(t), s)
		return s
	}
	if s := prompt(cluster.RoleMember); s.Responded {
		t.Error("it answers in the place of a member")
	}
	f.diagnosis = api.Diagnosis{Log: "last", Evidence: map[string]string{"/": "x"}}
	s := prompt(cluster.RoleWitness)
	if files := slices.Sorted(maps.Keys(s.texts)); len(s.secrets) > 0 || s.texts["log.txt"] != "last" ||
		strings.Join(files, " ") != "log.txt network.txt nftables.txt service.txt status.json version.json" ||
		!strings.Contains(s.texts["status.json"], `"web"`) {
		t.Errorf("it has %q hidden, and gives %q", s.secrets, s.texts)
	}
	f.diagnosis.Log = strings.Repeat("x", maxWitnessResponse)
	if text := prompt(cluster.RoleWitness).texts["service.txt"]; !strings.Contains(text, "is larger than") {
		t.Errorf("of a huge answer it says %q", text)
	}
}

// A bundle is most needed when the local agent is down.
func TestBundleWorksWithoutLocalAgent(t *testing.T) {
	f := startFirstNode(t)
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	if code := d.hactl(testContext(t), m.args("join", "n2", f.addr, "--token", f.token.String())...); code != 0 {
		t.Fatal(d.Err)
	}
	archive := filepath.Join(t.TempDir(), "b.tar.gz")
	e := d.env()
	e.Socket = ""
	if code := e.run(testContext(t), []string{"--config", m.path("etc/had.toml"), "support-bundle", archive}); code != 0 ||
		!strings.Contains(d.Out.String(), "Failed to collect data from n2") || !strings.Contains(d.Out.String(), "1 of 2 nodes") {
		t.Fatalf("%d: %s%s", code, d.Out, d.Err)
	}
	if text := readBundle(t, archive)["n1/status.txt"]; !strings.Contains(text, "Cluster") {
		t.Errorf("n1: %s", text)
	}
}

// A node that is shown as down may only be cut off from the leader. Its first address is dead and never responds.
func TestBundleTriesAddressesOfNodeTogether(t *testing.T) {
	f := startFirstNode(t)
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	if code := d.hactl(testContext(t), m.args("join", "n2", f.addr, "--token", f.token.String())...); code != 0 {
		t.Fatal(d.Err)
	}
	dead, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer dead.Close()
	cmd := &bundleCmd{env: d.env()}
	cmd.env.Config, cmd.env.Socket = m.path("etc/had.toml"), m.path("none")

	// The time is limited for all addresses together, so the second one must not wait for the first.
	node := &bundleNode{Name: "n1", addresses: []string{dead.Addr().String(), f.addr}}
	cmd.queryNode(testContext(t), testContext(t), node)
	if !node.Responded {
		t.Errorf("got %q", node.Why)
	}

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	node = &bundleNode{Name: "n1", addresses: []string{dead.Addr().String()}}
	cmd.queryNode(testContext(t), ended, node)
	if node.Responded || !strings.Contains(node.Why, "did not respond") {
		t.Errorf("after the end of the wait, got %q", node.Why)
	}
}

func TestArchiveKeepsEndOfLongFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.tar.gz")
	if _, err := writeArchive(path, "a", map[string]string{"log": strings.Repeat("x", maxArchiveFileSize) + "end",
		"b": ""},
		time.Unix(0, 0)); err != nil {
		t.Fatal(err)
	}
	files := readBundle(t, path)
	if text := files["log"]; len(text) != maxArchiveFileSize || !strings.HasSuffix(text, "end") || len(files) != 2 {
		t.Errorf("%d bytes, %d files", len(text), len(files))
	}
}

func TestRedactorIgnoresShortValues(t *testing.T) {
	values := []string{"1", "false", "longer", "longer-still", "longer"}
	if got := newRedactor(slices.Clone(values)).redact("1 false longer-still longer"); got != "1 false ******** ********" {
		t.Error(got)
	}
}

func TestRedactorKeepsLogAroundKey(t *testing.T) {
	line := strings.Repeat("k3Y+", 16)
	for name, text := range map[string]string{
		"a file":         "-----BEGIN PRIVATE KEY-----\n" + line + "\nk3Y=\n-----END PRIVATE KEY-----\n",
		"JSON":           `"-----BEGIN PRIVATE KEY-----\n` + line + `\nk3Y=\n-----END PRIVATE KEY-----\n"`,
		"a journal":      "n1 app: -----BEGIN PRIVATE KEY-----\nn1 app: " + line + "\nn1 app: -----END PRIVATE KEY-----\n",
		"without an end": "refused: -----BEGIN\n" + line + "\n",
	} {
		got := newRedactor(nil).redact(text + "the lease of n1 has expired\n")
		if strings.Contains(got, "k3Y") || !strings.Contains(got, "the lease of n1 has expired") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestRedactorCoversPreviousAndPartialSecrets(t *testing.T) {
	const file = `name = "prod"
[[group]]
name = "web"
[[group.resource]]
name = "app"
type = "process"
command = ["/bin/app"]
env = { KEYS = "first-s3cret\nsecond-s3cret" }
probe = [{ type = "http", url = "http://127.0.0.1/", header = { Authorization = "Bearer %s-s3cret" } }]
`
	f := api.Config{Text: fmt.Sprintf(file, "new"), Previous: []api.Config{{Text: fmt.Sprintf(file, "old")}}}
	got := newRedactor(configSecrets(f)).redact("bad login new-s3cret, old-s3cret; first-s3cret second-s3cret \x1b[2J\n")
	if strings.ContainsAny(got, "3\x1b") || !strings.HasPrefix(got, "bad login ") || !strings.HasSuffix(got, "\n") {
		t.Errorf("%q", got)
	}
}

func TestBundleHasNoSessionIDsAndOptions(t *testing.T) {
	const log = "Command line argument: -Dldap.bind=s3cr3t\nSession [8F1C0A7E55D24B6C9A3E71B2D0C4F688.n1] has expired\n"
	for name, content := range map[string]string{"n1/hang.txt": log, "n1/status.json": fmt.Sprintf("[%q]", log)} {
		got := newRedactor(nil).redactFile(name, content)
		if strings.Contains(got, "s3cr3t") || strings.Contains(got, "8F1C0A7E") || !strings.Contains(got, "has expired") {
			t.Errorf("%s: %s", name, got)
		}
	}
}
