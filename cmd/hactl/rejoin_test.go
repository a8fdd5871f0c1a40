package main

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
)

// newDamagedNode returns a running first node and a joined node whose store is damaged.
func newDamagedNode(t *testing.T) (*firstNode, machine, *fixture) {
	t.Helper()
	f := startFirstNode(t)
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	if code := d.hactl(testContext(t), m.args("join", "n2", f.addr, "--token", f.token.String())...); code != 0 {
		t.Fatal(d.Err)
	}
	f.backend.SetHandlers(func(world *apitest.Backend) {
		world.OnWrite = func(_ *apitest.Backend, w api.Request) (api.Reply, error) {
			if req, ok := w.(api.TokenRequest); !ok || req.Rejoin != "n2" {
				t.Errorf("asked for %+v", w)
			}
			return api.Reply{Token: f.token.String()}, nil
		}
	})
	for name, text := range map[string]string{"raft.db": "votes", "started": "then", identity.PendingKeysFileName: "{}"} {
		if err := os.WriteFile(m.path("data/"+name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return f, m, d
}

// hactlWithInput runs hactl interactively with the given input.
func (d *fixture) hactlWithInput(t *testing.T, typed string, args ...string) int {
	e := d.env()
	e.In, e.Interactive = strings.NewReader(typed), true
	return e.run(testContext(t), args)
}

// Members temporarily block a machine whose certificate they keep rejecting, such as that of a removed node.
func TestRejoinRetriesWhileBlocked(t *testing.T) {
	f, m, d := newDamagedNode(t)
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { proxy.Close() })
	go func() {
		for n := 0; ; n++ {
			near, err := proxy.Accept()
			if err != nil {
				return
			}
			if n < 2 {
				near.Close()
				continue
			}
			far, err := net.Dial("tcp", f.addr)
			if err != nil {
				near.Close()
				return
			}
			go func() { io.Copy(far, near); far.Close() }()
			go func() { io.Copy(near, far); near.Close() }()
		}
	}()
	if code := d.hactl(testContext(t), "--config", m.path("etc/had.toml"), "node", "rejoin", "--yes", "--token",
		f.token.String(), proxy.Addr().String()); code != 0 || !strings.Contains(d.Err.String(), "have blocked this machine") {
		t.Errorf("%d %s", code, d.Err)
	}
}

func TestRejoinReplacesIdentityAndKeepsBackup(t *testing.T) {
	_, m, d := newDamagedNode(t)
	before := m.snapshot(t)
	old, err := identity.Load(m.path("data"))
	if err != nil {
		t.Fatal(err)
	}
	if code := d.hactlWithInput(t, "yes\n", "--config", m.path("etc/had.toml"), "node", "rejoin"); code != 0 {
		t.Fatal(d.Out, d.Err)
	}
	// The length of the temporary path determines where lines are wrapped.
	stripSpace := strings.NewReplacer(" ", "", "\n", "").Replace
	for _, want := range []string{"raft.db is damaged", "new identity", text.EnableAgentCommand("had")} {
		if !strings.Contains(stripSpace(d.Out.String()), stripSpace(want)) {
			t.Errorf("%q is not in:\n%s", want, d.Out)
		}
	}
	n, err := config.LoadNode(m.path("etc/had.toml"))
	if err != nil {
		t.Fatal(err)
	}
	cred, err := pki.LoadCredentials(n.TLS.CA, n.TLS.Cert, n.TLS.Key)
	if err != nil {
		t.Fatal(err)
	}
	id, err := identity.Open(n.DataDir, "n2", n.TLS.Cert)
	if err != nil || id.NodeID == old.NodeID || cred.Identity != certIdentity(id) {
		t.Fatalf("%+v, certificate %+v, %v", id, cred.Identity, err)
	}
	for _, gone := range []string{"raft.db", "started", identity.PendingKeysFileName} {
		if _, err := os.Stat(m.path("data/" + gone)); err == nil {
			t.Errorf("%s is still there: the node would start on it", gone)
		}
	}
	backupDir, err := filepath.Glob(m.path("data/before-rejoin-*"))
	if err != nil || len(backupDir) != 1 {
		t.Fatal(backupDir, err)
	}
	after := machine{backupDir[0]}.snapshot(t)
	for was, kept := range map[string]string{"data/raft.db": "raft.db", "data/identity.json": "identity.json",
		"data/peers.json": "peers.json", "etc/tls/node.crt": "tls/node.crt", "etc/tls/node.key": "tls/node.key",
		"etc/tls/ca.key": "tls/ca.key", "etc/tls/gossip.key": "tls/gossip.key"} {
		if before[was] != after[kept] {
			t.Errorf("%s was not kept as it was", was)
		}
	}
}

func TestRejoinWithRejectedCertificateSuggestsToken(t *testing.T) {
	f, m, d := newDamagedNode(t)
	f.refuses.Store(true)
	if code := d.hactl(testContext(t), "--config", m.path("etc/had.toml"), "node", "rejoin", "--yes"); code != 1 ||
		!strings.Contains(d.Err.String(), "hactl token --rejoin n2") {
		t.Errorf("%d %s", code, d.Err)
	}
}

func TestAbortedRejoinChangesNothing(t *testing.T) {
	f, m, d := newDamagedNode(t)
	before := m.snapshot(t)
	conf := []string{"--config", m.path("etc/had.toml"), "node", "rejoin"}
	for _, tc := range []struct {
		name, typed, text string
		code              int
		more              []string
		refuse            bool
	}{
		{name: "no", typed: "no\n", text: "nothing was changed", code: 1},
		{name: "y is not yes", typed: "y\n", text: "nothing was changed", code: 1},
		{name: "no answer", typed: "", text: "nothing was changed", code: 1},
		{name: "refused by the cluster", typed: "yes\n", text: "still owns group web", code: 1, refuse: true},
		{name: "nobody there", typed: "yes\n", text: "firewalls allow TCP port 1", code: 69,
			more: []string{"127.0.0.1:1"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			join := f.backend.OnJoin
			defer f.backend.SetHandlers(func(w *apitest.Backend) { w.OnJoin = join })
			if tc.refuse {
				f.backend.SetHandlers(func(w *apitest.Backend) {
					w.OnJoin = func(api.JoinRequest) (api.JoinResponse, error) {
						return api.JoinResponse{}, api.Errorf(api.CodeRefused, "wait", "node n2 still owns group web")
					}
				})
			}
			code := d.hactlWithInput(t, tc.typed, append(conf, tc.more...)...)
			if code != tc.code || !strings.Contains(d.Err.String(), tc.text) {
				t.Fatalf("%d %s", code, d.Err)
			}
			if diff := cmp.Diff(before, m.snapshot(t)); diff != "" {
				t.Fatal("changed: ", diff)
			}
		})
	}
	if code := d.hactl(testContext(t), conf...); code != 64 || !strings.Contains(d.Err.String(), "--yes") {
		t.Errorf("without a person: %d %s", code, d.Err)
	}
	if code := d.hactl(testContext(t), "--config", m.path("etc/had.toml"), "cluster", "force-quorum"); code != 1 ||
		!strings.Contains(d.Err.String(), "another surviving member") {
		t.Errorf("forcing on a damaged store: %d %s", code, d.Err)
	}
}
