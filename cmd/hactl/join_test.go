package main

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
	"hacluster/internal/manage/lifecycle"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
)

// machine is a temporary directory that stands in for a machine's file system.
type machine struct{ dir string }

func (m machine) path(p string) string { return filepath.Join(m.dir, p) }

// args returns an `init` or `join` command line that writes only below the machine's directory.
func (m machine) args(verb, name string, more ...string) []string {
	return append([]string{verb, "--name", name, "--address", "127.0.0.1", "--dir", m.path("etc"), "--data-dir",
		m.path("data"), "--socket", m.path("had.sock"), "-o", "json"}, more...)
}

func newFixtureWithoutAgent() *fixture { return &fixture{sock: "/nonexistent/had.sock"} }

// snapshot returns the mode and content of every file.
func (m machine) snapshot(t *testing.T) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.Walk(m.dir, func(p string, info os.FileInfo, err error) error {
		if err != nil || info.IsDir() {
			return err
		}
		b, unread := os.ReadFile(p)
		p, err = filepath.Rel(m.dir, p)
		files[filepath.ToSlash(p)] = info.Mode().String() + " " + string(b)
		return errors.Join(err, unread)
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// certIdentity returns what the certificate of a node must contain.
func certIdentity(id identity.Identity) pki.Identity {
	return pki.Identity{Cluster: id.Cluster, ClusterID: id.ClusterID, Name: id.Name, NodeID: id.NodeID}
}

func TestInitCreatesFirstNode(t *testing.T) {
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	if code := d.hactl(testContext(t), m.args("init", "n1", "--cluster", "prod")...); code != 0 {
		t.Fatal(d.Err)
	}
	n, err := config.LoadNode(m.path("etc/had.toml"))
	if err != nil {
		t.Fatal(err)
	}
	if n.Name != "n1" || n.DataDir != m.path("data") || n.Socket != m.path("had.sock") || n.Port != 7400 {
		t.Fatalf("had.toml: %+v", n)
	}
	cred, err := pki.LoadCredentials(n.TLS.CA, n.TLS.Cert, n.TLS.Key)
	if err != nil {
		t.Fatal(err)
	}
	id, err := identity.Open(n.DataDir, n.Name, n.TLS.Cert)
	if err != nil || cred.Identity != certIdentity(id) || id.Cluster != "prod" || id.Role != cluster.RoleMember {
		t.Fatalf("identity %+v, certificate %+v, %v", id, cred.Identity, err)
	}
	if key, err := identity.LoadGossipKey(n.TLS.GossipKey); err != nil || len(key) != 32 {
		t.Fatal(len(key), err)
	}
	want := identity.Bootstrap{Addresses: []string{"127.0.0.1:7400"}, Gossip: []string{"127.0.0.1:7401"}}
	if b, ok, err := identity.LoadBootstrap(n.DataDir); !ok || err != nil || cmp.Diff(want, b) != "" {
		t.Fatal(b, ok, err)
	}
	before := m.snapshot(t)
	for f, c := range before {
		if strings.Contains(f, ".key") && !strings.HasPrefix(c, keyFileMode) {
			t.Errorf("%s is %s", f, c[:10])
		}
	}
	// A second init must change nothing, whichever files remain.
	for _, gone := range []string{"", "etc/had.toml", "data/identity.json", "data/bootstrap.json", "etc/tls/node.key",
		"etc/tls/node.crt", "etc/tls/ca.crt", "etc/tls/ca.key"} {
		if gone != "" {
			if err := os.Remove(m.path(gone)); err != nil {
				t.Fatal(err)
			}
			delete(before, gone)
		}
		code := d.hactl(testContext(t), m.args("init", "n2", "--cluster", "other")...)
		if code != 1 || !strings.Contains(d.Err.String(), "Nothing was changed") ||
			!strings.Contains(d.Err.String(), "hactl node remove") {
			t.Fatalf("without %s: %d %s", gone, code, d.Err)
		}
		if diff := cmp.Diff(before, m.snapshot(t)); diff != "" {
			t.Fatalf("without %s, init changed: %s", gone, diff)
		}
	}
}

func TestInitPreservesExistingState(t *testing.T) {
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	if err := os.MkdirAll(m.path("data/lost+found"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(m.path("data/raft.db"), []byte("votes"), 0o600); err != nil {
		t.Fatal(err)
	}
	if code := d.hactl(testContext(t), m.args("init", "n1", "--cluster", "prod")...); code != 1 ||
		!strings.Contains(d.Err.String(), "raft.db") {
		t.Fatal(code, d.Err)
	}
	if err := os.Remove(m.path("data/raft.db")); err != nil {
		t.Fatal(err)
	}
	if code := d.hactl(testContext(t), m.args("init", "n1", "--cluster", "prod")...); code != 0 {
		t.Fatal(code, d.Err)
	}
}

func TestInitPrintsNextSteps(t *testing.T) {
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	args := m.args("init", "n1", "--cluster", "prod", "-o", "table")
	if code := d.hactl(testContext(t), args...); code != 0 {
		t.Fatal(d.Err)
	}
	checkGolden(t, "init", strings.ReplaceAll(d.Out.String(), m.dir, "/DIR"))
	code := d.hactl(testContext(t), args...)
	checkGolden(t, "init-again", strings.ReplaceAll(d.transcript([]string{"init", "..."}, code), m.dir, "/DIR"))
	code = d.hactl(testContext(t), append(args, "--port", "7410")...)
	checkGolden(t, "init-different", strings.NewReplacer(m.path("data"), "/DIR/data").Replace(d.transcript([]string{"init", "..."}, code)))
}

// firstNode is a fake agent with real credentials on a real port.
type firstNode struct {
	refuses atomic.Bool // Reject all node certificates.
	machine
	backend *apitest.Backend
	cred    *pki.Credentials
	addr    string
	token   pki.Token

	diagnosis api.Diagnosis
}

func startFirstNode(t *testing.T) *firstNode {
	t.Helper()
	f := &firstNode{machine: machine{t.TempDir()}, backend: healthyBackend()}
	d := newFixtureWithoutAgent()
	if code := d.hactl(testContext(t), f.args("init", "n1", "--cluster", "prod")...); code != 0 {
		t.Fatal(d.Err)
	}
	n, err := config.LoadNode(f.path("etc/had.toml"))
	if err != nil {
		t.Fatal(err)
	}
	if f.cred, err = pki.LoadCredentials(n.TLS.CA, n.TLS.Cert, n.TLS.Key); err != nil {
		t.Fatal(err)
	}
	caKey, err := os.ReadFile(f.path("etc/tls/ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	caPEM, err := os.ReadFile(n.TLS.CA)
	if err != nil {
		t.Fatal(err)
	}
	ca, err := pki.ParseCA(caPEM, caKey)
	if err != nil {
		t.Fatal(err)
	}
	f.token = pki.NewToken(ca.Fingerprint())
	gossip, err := identity.LoadGossipKey(n.TLS.GossipKey)
	if err != nil {
		t.Fatal(err)
	}
	f.backend.OnJoin = func(j api.JoinRequest) (api.JoinResponse, error) {
		tok, err := pki.ParseToken(j.Token)
		if err != nil || !tok.Matches(f.token.Hash()) {
			return api.JoinResponse{}, api.Errorf(api.CodeUnauthorized, "make a new one: hactl token",
				"the token is not known, or was used")
		}
		cert, err := ca.Issue(j.CSR, pki.Identity{Cluster: "prod", ClusterID: f.cred.Identity.ClusterID, Name: j.Name})
		if err != nil {
			return api.JoinResponse{}, err
		}
		return api.JoinResponse{Cluster: "prod", ClusterID: f.cred.Identity.ClusterID,
			CA: caPEM, CAKey: caKey, Cert: cert, Gossip: gossip,
			Nodes: map[string]cluster.NodeState{"n1": {ID: f.cred.Identity.NodeID, Role: cluster.RoleMember,
				Addresses: []string{f.addr}}}}, nil
	}
	f.listen(t)
	return f
}

// listen serves the API and the join protocol on one port, as the agent does.
func (f *firstNode) listen(t *testing.T) {
	t.Helper()
	mux, err := transport.Listen([]string{"127.0.0.1:0"},
		transport.Config{Credentials: f.cred, Allow: func(pki.Identity) error {
			if f.refuses.Load() {
				return errors.New("removed")
			}
			return nil
		}})
	if err != nil {
		t.Fatal(err)
	}
	f.addr = mux.Addrs()[0].String()
	done := make(chan error, 2)
	full, join := api.NewServer(f.backend, api.Options{Node: "n1", Version: "0.2.0",
		Diagnose: func(context.Context) api.Diagnosis { return f.diagnosis }}).HTTP(),
		api.NewJoinServer(f.backend, api.Options{}).HTTP()
	full.ConnContext = apitest.AdminConnContext
	// The mux closes the connections of a protocol that has no listener yet.
	apiListener, joinListener := mux.Listener(transport.ALPNAPI), mux.Listener(transport.ALPNJoin)
	go func() { done <- full.Serve(apiListener) }()
	go func() { done <- join.Serve(joinListener) }()
	t.Cleanup(func() {
		full.Close()
		join.Close()
		mux.Close()
		<-done
		<-done
	})
}

func TestJoinWritesNodeFiles(t *testing.T) {
	f := startFirstNode(t)
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	if code := d.hactl(testContext(t), m.args("join", "n2", f.addr, "--token", f.token.String())...); code != 0 {
		t.Fatal(d.Err)
	}
	var s setupResult
	if err := json.Unmarshal([]byte(d.Out.String()), &s); err != nil || s.Name != "n2" ||
		s.ClusterID != f.cred.Identity.ClusterID {
		t.Fatal(s, err)
	}
	n, err := config.LoadNode(m.path("etc/had.toml"))
	if err != nil {
		t.Fatal(err)
	}
	id, err := identity.Open(n.DataDir, "n2", n.TLS.Cert)
	if err != nil || id.NodeID != s.NodeID {
		t.Fatal(id, err)
	}
	if peers, err := identity.LoadPeers(n.DataDir); err != nil || peers.Nodes["n1"].Addresses[0] != f.addr {
		t.Fatal(peers, err)
	}
	if _, ok, _ := identity.LoadBootstrap(n.DataDir); ok {
		t.Fatal("a joined node must not found a second cluster")
	}
	// The new certificate must be accepted by the other nodes.
	if code := d.hactl(testContext(t), "--config", m.path("etc/had.toml"), "--server", f.addr, "group", "list"); code != 0 ||
		!strings.Contains(d.Out.String(), "web") {
		t.Fatalf("%d %s %s", code, d.Out, d.Err)
	}
}

func TestRejectedJoinWritesNothing(t *testing.T) {
	f, other := startFirstNode(t), startFirstNode(t)
	lost := pki.NewToken(f.fingerprint())
	for _, c := range []struct {
		name, addr, token string
		code              int
		text              string
	}{
		{"a token of another cluster", f.addr, other.token.String(), 69, "fingerprint in the join token"},
		{"an unknown token", f.addr, lost.String(), 1, "make a new one: hactl token"},
		{"nobody there", "127.0.0.1:1", f.token.String(), 69, "firewalls allow TCP port 1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
			code := d.hactl(testContext(t), m.args("join", "n2", c.addr, "--token", c.token)...)
			if code != c.code || !strings.Contains(d.Err.String(), c.text) {
				t.Fatalf("%d %s", code, d.Err)
			}
			if files := m.snapshot(t); len(files) != 0 {
				t.Fatalf("left behind: %v", files)
			}
			if strings.Contains(d.Err.String(), "secret") || strings.Contains(d.Err.String(), c.token) {
				t.Fatal("the token is in the message")
			}
		})
	}
}

// A compromised witness could otherwise use the token itself and obtain the CA key.
func TestClientRejectsWitness(t *testing.T) {
	f := startFirstNode(t)
	f.becomeWitness(t)
	f.backend.OnJoin = func(j api.JoinRequest) (api.JoinResponse, error) {
		t.Errorf("the witness knows %s", j.Token)
		return api.JoinResponse{}, errors.New("no")
	}
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	code := d.hactl(testContext(t), m.args("join", "n2", f.addr, "--token", f.token.String())...)
	if code != exitFailed || !strings.Contains(d.Err.String(), "use the address of a member") {
		t.Errorf("%d %s", code, d.Err)
	}
	// --server must reject it too, because it could report any command as that of a rolling run.
	d = newFixtureWithoutAgent()
	code = d.hactl(testContext(t), "--config", f.path("etc/had.toml"), "--server", f.addr, "status")
	if code != exitFailed || !strings.Contains(d.Err.String(), "does not trust responses") {
		t.Errorf("%d %s", code, d.Err)
	}
}

// fingerprint returns the CA fingerprint that this cluster's tokens contain.
func (f *firstNode) fingerprint() string { return pki.Fingerprint(f.cred.CA()) }

func TestAPIRequiresClusterCertificate(t *testing.T) {
	f, other := startFirstNode(t), startFirstNode(t)
	d := newFixtureWithoutAgent()
	code := d.hactl(testContext(t), "--config", other.path("etc/had.toml"), "--server", f.addr, "status")
	if code != 69 || d.Out.String() != "" {
		t.Fatalf("a node of another cluster: %d %s %s", code, d.Out, d.Err)
	}
	if code := d.hactl(testContext(t), "--server", f.addr, "status"); code != 1 ||
		!strings.Contains(d.Err.String(), "requires a certificate") {
		t.Fatalf("no certificate: %d %s", code, d.Err)
	}
	// The join protocol must expose no other endpoint.
	c := api.NewClient("n1", joinDial(f))
	defer c.Close()
	if _, err := c.Status(testContext(t)); err == nil || !strings.Contains(err.Error(), "unknown API path /v1/status") {
		t.Fatal(err)
	}
}

func joinDial(f *firstNode) api.Dial {
	return func(ctx context.Context) (net.Conn, error) {
		return transport.DialJoin(ctx, []string{f.addr}, f.fingerprint())
	}
}

// becomeWitness makes the node present the certificate of a witness.
func (f *firstNode) becomeWitness(t *testing.T) {
	t.Helper()
	caPEM, err := os.ReadFile(f.path("etc/tls/ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	caKey, err := os.ReadFile(f.path("etc/tls/ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	ca, err := pki.ParseCA(caPEM, caKey)
	if err != nil {
		t.Fatal(err)
	}
	csr, err := f.cred.NewCSR()
	if err != nil {
		t.Fatal(err)
	}
	id, err := f.cred.Admit(f.cred.Identity, string(cluster.RoleWitness), 1)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.Issue(csr, id)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.cred.Replace(caPEM, cert); err != nil {
		t.Fatal(err)
	}
}

// The name is permanent, and cluster.toml must repeat it.
func TestInitRejectsInvalidClusterName(t *testing.T) {
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	if code := d.hactl(testContext(t), m.args("init", "n1", "--cluster", "My_Site")...); code != exitUsage ||
		!strings.Contains(d.Err.String(), "lowercase") {
		t.Errorf("%d: %s", code, d.Err)
	}
}

func TestInitPrintsJoinCommands(t *testing.T) {
	backend := healthyBackend()
	backend.OnWrite = func(_ *apitest.Backend, req api.Request) (api.Reply, error) {
		return api.Reply{Token: "token-of-" + string(req.(api.TokenRequest).Role)}, nil
	}
	d := newFixture(t, backend)
	node := config.DefaultNode()
	node.Addresses, node.Socket = []string{"10.0.0.11"}, d.sock
	cmd := initCmd{env: d.env(), setup: nodeSetup{Setup: lifecycle.Setup{Node: node}}, Cluster: "prod"}
	defer cmd.env.close()
	commands, err := cmd.createJoinCommands(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	cmd.printNextSteps(identity.Identity{Name: "n1"}, true, commands)
	checkGolden(t, "init-started", d.Out.String())
}
