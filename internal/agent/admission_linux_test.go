//go:build integration

package agent

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
)

func TestNodeAuthentication(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "c")
	a := c.nodes["a"]
	t.Run("token checks", func(t *testing.T) {
		c.t = t
		x := c.add("x")
		good := c.newToken(cluster.RoleMember)
		parsed, err := pki.ParseToken(good)
		if err != nil {
			t.Fatal(err)
		}
		wrong := parsed
		wrong.Secret = strings.Repeat("0", len(parsed.Secret))
		unknown := pki.NewToken(parsed.Fingerprint)
		for name, f := range map[string]struct {
			token, as  string
			code       api.Code
			text, hint string
		}{
			"a wrong secret":   {wrong.String(), "x", api.CodeUnauthorized, "not valid for this cluster", "hactl token"},
			"an unknown token": {unknown.String(), "x", api.CodeUnauthorized, "not valid for this cluster", "hactl token"},
			"another role": {c.newToken(cluster.RoleWitness), "x", api.CodeRefused, "is for a witness, not for a member",
				"--role member"},
			"a taken name": {good, "b", api.CodeRefused, "the name b is already used", "--rejoin b"},
			"a bad name":   {good, "../x", api.CodeInvalid, "", "--name"},
		} {
			t.Run(name, func(t *testing.T) {
				before := c.state().Nodes
				_, _, _, err := x.requestJoin(f.token, f.as)
				wantRefusal(t, err, f.code, f.text, f.hint)
				if now := c.state().Nodes; len(now) != len(before) {
					t.Errorf("members: %v", now)
				}
			})
		}
		saved := x.cfg.Addresses
		x.cfg.Addresses = c.nodes["b"].cfg.Addresses
		_, _, _, err = x.requestJoin(good, "x")
		wantRefusal(t, err, api.CodeRefused, "is already used by node b", "--address")
		x.cfg.Addresses = saved

		if _, _, _, err = x.requestJoin(good, "x"); err != nil { // the refusals have not spent the token
			t.Fatal(err)
		}
		_, _, _, err = x.requestJoin(good, "x") // as if the first command had been interrupted
		wantRefusal(t, err, api.CodeUnauthorized, "has already used this join token", "hactl token --rejoin x")
		y := c.add("y")
		_, _, _, err = y.requestJoin(good, "y")
		wantRefusal(t, err, api.CodeUnauthorized, "already been used by node x", "hactl token")
		c.mustWrite(api.RemoveNodeRequest{Node: "x", Force: true}) // its agent never started
	})
	t.Run("strangers are rejected", func(t *testing.T) { c.t = t; c.checkStrangersRejected(t) })
	t.Run("garbage changes nothing", func(t *testing.T) { c.t = t; c.checkGarbageIgnored(t) })
	t.Run("a running node is not removed without force", func(t *testing.T) {
		c.t = t
		follower := c.follower()
		_, err := c.write(api.RemoveNodeRequest{Node: follower.name})
		wantRefusal(t, err, api.CodeRefused, "is up", "drain")
		_, err = c.write(api.RemoveNodeRequest{Node: c.leader().name})
		wantRefusal(t, err, api.CodeRefused, "is up", "drain")
		_, err = c.write(api.RemoveNodeRequest{Node: "nobody"})
		wantRefusal(t, err, api.CodeNotFound, "nobody", "available nodes")
	})
	t.Run("the certificate identifies the sender", func(t *testing.T) {
		c.t = t
		leader := c.leader()
		from := c.nodes["b"]
		if leader == from {
			from = c.nodes["c"]
		}
		// A report that claims another name is stored under the name in the sender's certificate.
		if _, err := transport.Call(t.Context(), from.agent.network.Links, leader.name, heartbeat.RPC,
			heartbeat.Heartbeat{Version: 1, Report: &cluster.Report{Node: "nobody"}}, ioTimeout); err != nil {
			t.Fatal(err)
		}
		_, reports, _, _ := leader.agent.controller.NodeReports()
		if _, ok := reports["nobody"]; ok || reports[from.name].Node != from.name {
			t.Errorf("reports: %+v", reports)
		}
	})
	c.t = t
	t.Run("a removed node is rejected", func(t *testing.T) { c.t = t; c.checkRemovedNodeRejected(t) })
	c.t = t
	if got := a.agent.raft.State(); len(got.Nodes) != 2 {
		t.Errorf("members at the end: %v", got.Nodes)
	}
}

// helloFrame is a valid request in the RPC framing.
const helloFrame = "\x00\x00\x00\x17{\"id\":1,\"kind\":\"hello\"}"

// checkStrangersRejected tries every protocol of the cluster port without a certificate, with one of another
// cluster, and with ones forged from the CA key, which a removed member still has.
func (c *testCluster) checkStrangersRejected(t *testing.T) {
	addr := c.nodes["a"].addresses(7400)[0]
	other, err := pki.NewCA("lab", "another")
	if err != nil {
		t.Fatal(err)
	}
	key, csr, err := pki.NewCSR("b")
	if err != nil {
		t.Fatal(err)
	}
	cert, err := other.Issue(csr, pki.Identity{Cluster: "lab", ClusterID: "another", Name: "b"})
	if err != nil {
		t.Fatal(err)
	}
	foreign, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	made := func(name string) []tls.Certificate {
		key, csr, err := pki.NewCSR(name)
		if err != nil {
			t.Fatal(err)
		}
		a := c.nodes["a"]
		ca, id := a.loadCA(), pki.Identity{Cluster: a.agent.id.Cluster, ClusterID: a.agent.id.ClusterID, Name: name}
		cert, err := ca.Issue(csr, id)
		if err != nil {
			t.Fatal(err)
		}
		self, err := pki.NewCredentials(ca.CertPEM(), cert, key)
		if err != nil {
			t.Fatal(err)
		}
		if id, err = self.Admit(self.Identity, string(cluster.RoleMember), 1<<40); err != nil { // self-admitted
			t.Fatal(err)
		}
		if cert, err = ca.Issue(csr, id); err != nil {
			t.Fatal(err)
		}
		pair, err := tls.X509KeyPair(cert, key)
		if err != nil {
			t.Fatal(err)
		}
		return []tls.Certificate{pair}
	}
	for name, certs := range map[string][]tls.Certificate{"none": nil, "of another cluster": {foreign},
		"made for a new name": made("evil"), "made for a member's name": made("b")} {
		for _, alpn := range []string{transport.ALPNLease, transport.ALPNRaft, transport.ALPNAPI} {
			conn, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true, Certificates: certs,
				NextProtos: []string{alpn}, MinVersion: tls.VersionTLS13})
			if err != nil {
				continue // a refused handshake is fine, too
			}
			conn.SetDeadline(time.Now().Add(ioTimeout))
			io.WriteString(conn, helloFrame)
			io.WriteString(conn, "GET /v1/status HTTP/1.1\r\nHost: x\r\n\r\n")
			if b, err := io.ReadAll(conn); len(b) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("certificate %s, %s: got %q, %v", name, alpn, b, err)
			}
			conn.Close()
		}
	}
	// The join protocol requires no certificate, so it must not expose the rest of the API.
	conn, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{transport.ALPNJoin},
		MinVersion: tls.VersionTLS13})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	client := &http.Client{Transport: &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			return conn, nil
		}}}
	for _, path := range []string{"/v1/status", "/v1/events", "/v1/nodes", "/v1/groups/web/move"} {
		r, err := client.Get("http://x" + path)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(r.Body)
		r.Body.Close()
		if r.StatusCode < 400 || bytes.Contains(body, []byte(`"nodes"`)) {
			t.Errorf("join protocol, %s: %s %s", path, r.Status, body)
		}
	}
	client.CloseIdleConnections()
}

// checkGarbageIgnored sends garbage to the cluster port, and inside an authenticated RPC connection.
func (c *testCluster) checkGarbageIgnored(t *testing.T) {
	leader := c.leader()
	term, index, members := leader.agent.raft.Term(), c.state().Index, len(c.state().Nodes)
	addr := leader.addresses(7400)[0]
	for _, g := range []string{"", "\n", "GET / HTTP/1.0\r\n\r\n", strings.Repeat("\x16\x03\x01\xff", 4096),
		string(bytes.Repeat([]byte{0}, 70000))} {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		conn.SetDeadline(time.Now().Add(ioTimeout))
		io.WriteString(conn, g)
		conn.(*net.TCPConn).CloseWrite()
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%.20q: the connection is kept", g)
		}
		conn.Close()
	}
	member := c.follower()
	for _, g := range []string{"\x00\x00\x00\x00", "\xff\xff\xff\xff", "\x00\x00\x00\x02[]", "GET / HTTP/1.0\r\n\r\n"} {
		conn, err := member.agent.network.Dialer.Dial(t.Context(), leader.name, transport.ALPNLease)
		if err != nil {
			t.Fatal(err)
		}
		conn.SetDeadline(time.Now().Add(ioTimeout))
		io.WriteString(conn, g)
		if b, err := io.ReadAll(conn); errors.Is(err, os.ErrDeadlineExceeded) || len(b) > 0 {
			t.Errorf("lease connection, %q: %q, %v", g, b, err)
		}
		conn.Close()
	}
	// A request from a later version gets an error message, and the connection stays usable.
	for range 2 {
		_, err := transport.Call(t.Context(), member.agent.network.Links, leader.name,
			transport.Method[int, int]{Name: "of a later version"}, 1, ioTimeout)
		if err == nil || !strings.Contains(err.Error(), "Upgrade") {
			t.Errorf("unknown request: %v", err)
		}
	}
	if got := c.leader(); got != leader || got.agent.raft.Term() != term || c.state().Index != index ||
		len(c.state().Nodes) != members {
		t.Errorf("%s leads term %d with index %d; it was %s, %d, %d", got.name, got.agent.raft.Term(), c.state().Index,
			leader.name, term, index)
	}
}

// checkRemovedNodeRejected opens connections as a node, removes that node, and then tries both the existing
// connections and new ones.
func (c *testCluster) checkRemovedNodeRejected(t *testing.T) {
	gone, leader := c.follower(), c.leader()
	dialer, links := gone.agent.network.Dialer, gone.agent.network.Links
	old := api.NewClient(leader.name, func(ctx context.Context) (net.Conn, error) {
		return dialer.Dial(ctx, leader.name, transport.ALPNAPI)
	})
	defer old.Close()
	if _, err := old.Status(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := transport.Call(t.Context(), links, leader.name, heartbeat.RPC, heartbeat.Heartbeat{},
		ioTimeout); err != nil {
		t.Fatal(err)
	}
	c.mustWrite(api.RemoveNodeRequest{Node: gone.name, Force: true})
	members := c.running()
	for _, m := range members {
		if m == gone {
			continue
		}
		c.waitFor(m.name+" knows of the removal", func() error {
			if _, member := m.agent.raft.State().Nodes[gone.name]; member {
				return errors.New("not yet")
			}
			return nil
		})
		for _, alpn := range []string{transport.ALPNLease, transport.ALPNAPI, transport.ALPNRaft} {
			conn, err := dialer.Dial(t.Context(), m.name, alpn)
			if err != nil {
				continue
			}
			conn.SetDeadline(time.Now().Add(ioTimeout))
			io.WriteString(conn, helloFrame)
			if b, err := io.ReadAll(conn); len(b) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("new connection to %s, %s: %q, %v", m.name, alpn, b, err)
			}
			conn.Close()
		}
	}
	if st, err := old.Status(t.Context()); err == nil {
		t.Errorf("the old API connection still answers: %+v", st)
	}
	if r, err := old.Write(t.Context(), api.TokenRequest{Role: cluster.RoleMember}); err == nil {
		t.Errorf("the old API connection still writes: %+v", r)
	}
	if a, err := transport.Call(t.Context(), links, leader.name, heartbeat.RPC, heartbeat.Heartbeat{Version: 1},
		ioTimeout); err == nil {
		t.Errorf("the lease connection still answers: %+v", a)
	}
	st, err := leader.client.Status(t.Context())
	if err != nil || len(st.Nodes) != 2 || slices.ContainsFunc(st.Nodes,
		func(n api.NodeStatus) bool { return n.Name == gone.name }) {
		t.Errorf("%v, %+v", err, st.Nodes)
	}
	gone.cancel()
	<-gone.done // it may already have stopped with an error
	gone.agent = nil
}

// A stolen witness can read the status, but cannot change anything or admit a node, whichever agent it
// connects to.
func TestWitnessIsReadOnly(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	w := c.nodes["w"]
	if _, err := os.Stat(filepath.Join(filepath.Dir(w.cfg.TLS.CA), "ca.key")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the CA key is on the witness: %v", err)
	}
	clients := map[string]*api.Client{"its own agent": w.client}
	for _, name := range []string{"a", "b"} {
		clients[name] = api.NewClient(name, func(ctx context.Context) (net.Conn, error) {
			return w.agent.network.Dialer.Dial(ctx, name, transport.ALPNAPI)
		})
		defer clients[name].Close()
	}
	for name, client := range clients {
		if _, err := client.Status(t.Context()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		for _, write := range []api.Request{api.ApplyRequest{Config: "name = \"lab\"\n"}, api.TokenRequest{},
			api.TokenRequest{Rejoin: "a"}, api.RemoveNodeRequest{Node: "a"}} {
			_, err := client.Write(t.Context(), write)
			wantRefusal(t, err, api.CodeRefused, "w is a witness", "on a member")
		}
		_, err := client.Write(t.Context(), api.ApplyRequest{Config: strings.Repeat("#", 100_000)})
		if client == w.client {
			wantRefusal(t, err, api.CodeRefused, "w is a witness", "on a member")
		} else {
			wantRefusal(t, err, api.CodeTooLarge, "too large", "at most")
			_, err := client.Diagnosis(t.Context())
			wantRefusal(t, err, api.CodeRefused, "cannot read the logs", "on a member")
			_, err = client.Excerpts(t.Context(), "web")
			wantRefusal(t, err, api.CodeRefused, "cannot read the logs", "on a member")
		}
		if r, err := client.Write(t.Context(), api.TokenRequest{Rejoin: "w"}); err != nil || r.Token == "" {
			t.Errorf("%s gives no token with which the witness comes back: %v", name, err)
		}
	}
	if _, err := w.agent.diagnostics.Evidence(t.Context(), "a", "file"); err == nil ||
		!strings.Contains(err.Error(), "witness") {
		t.Errorf("it asks for the log of a service: %v", err)
	}
}

// Every method has a sample (TestEveryRPCMethodHasSample), so this test also covers methods that are added later.
func TestWitnessMayCallOnlyDeclaredMethods(t *testing.T) {
	t.Parallel()
	allowed := []string{
		"heartbeat", "hello", "links", "may-stop", // to vote, and to keep its connections
		"keys",                                                         // to rotate its keys
		"original",                                                     // to find out whether it is a copy
		"quorum-alert",                                                 // to send the alert only if no member does
		"dependencies", "drift", "latency", "service-ports", "tomcats", // for `hactl validate`, `config drift` and `why` on the witness
	}
	samples, _ := filepath.Glob("../../test/frozen/testdata/*/rpc-*.json")
	methods := map[string]bool{}
	for _, path := range samples {
		methods[strings.TrimSuffix(strings.TrimPrefix(filepath.Base(path), "rpc-"), ".json")] = true
	}
	if len(methods) <= len(allowed) {
		t.Fatalf("found only the methods %v", methods)
	}

	// No method takes a number. A call that is admitted therefore fails when it is decoded, and runs no handler.
	c := startCluster(t, "a", "b", "w")
	for name := range methods {
		for caller, isAllowed := range map[string]bool{"b": true, "w": slices.Contains(allowed, name)} {
			want := transport.ErrWitnessRefused.Error()
			if isAllowed {
				want = "decoding the request"
			}
			method := transport.Method[float64, struct{}]{Name: name}
			_, err := transport.Call(t.Context(), c.nodes[caller].agent.network.Slow, "a", method, 0.5, time.Minute)
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s calls %s: got %v, want %q", caller, name, err, want)
			}
		}
	}
}

func TestOpenRefusesWipedDataDir(t *testing.T) {
	t.Parallel()
	testutil.RequireIsolatedNetwork(t)
	c := newCluster(t)
	m := c.add("a")
	m.initCluster()
	if err := os.RemoveAll(m.cfg.DataDir); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(Options{Config: m.cfg, Version: "test"}); !errors.Is(err, identity.ErrWiped) ||
		!strings.Contains(err.Error(), "hactl") {
		t.Errorf("got %v, want %v and what to do", err, identity.ErrWiped)
	}
}

func TestOpenRefusesSecondAgent(t *testing.T) {
	t.Parallel()
	testutil.RequireIsolatedNetwork(t)
	c := newCluster(t)
	t.Cleanup(c.close)
	m := c.add("a")
	m.initCluster()
	m.start()
	n, err := Open(Options{Config: m.cfg, Version: "test", Log: m.log()})
	if err == nil {
		n.close()
	}
	if err == nil || !strings.Contains(err.Error(), "another") {
		t.Errorf("a second agent: %v", err)
	}
}

// forge uses the CA of a member to create credentials whose admission names a log index far in the future.
func (m *testNode) forge(name string, sponsor *pki.Credentials) *pki.Credentials {
	key, csr, err := pki.NewCSR(name)
	m.must(err)
	id := sponsor.Identity
	id.Name = name
	id.NodeID, err = pki.CSRKeyID(csr, name)
	m.must(err)
	id, err = sponsor.Admit(id, string(cluster.RoleMember), 1<<40)
	m.must(err)
	ca := m.loadCA()
	cert, err := ca.Issue(csr, id)
	m.must(err)
	forged, err := pki.NewCredentials(ca.CertPEM(), cert, key)
	m.must(err)
	return forged
}

func TestRemovalRevokesForgedCertificates(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "c")
	stolen, leader := c.follower(), c.leader()
	connect := func(as *pki.Credentials) *api.Client {
		dialer := tls.Dialer{Config: as.ClientConfig(leader.name, func(pki.Identity) error { return nil }, transport.ALPNAPI)}
		client := api.NewClient(leader.name, func(ctx context.Context) (net.Conn, error) {
			return dialer.DialContext(ctx, "tcp", leader.addresses(7400)[0])
		})
		t.Cleanup(func() { client.Close() })
		return client
	}
	own, err := pki.LoadCredentials(stolen.cfg.TLS.CA, stolen.cfg.TLS.Cert, stolen.cfg.TLS.Key)
	stolen.must(err)
	first := stolen.forge("first", own)
	second := stolen.forge("second", first)
	open := connect(second)
	for _, client := range []*api.Client{connect(first), open} {
		if _, err := client.Status(t.Context()); err != nil {
			t.Fatalf("before the removal: %v", err)
		}
	}

	c.mustWrite(api.RemoveNodeRequest{Node: stolen.name, Force: true})
	c.waitFor("the removal is applied", func() error {
		if _, member := leader.agent.raft.State().Nodes[stolen.name]; member {
			return errors.New("not yet")
		}
		return nil
	})
	for name, client := range map[string]*api.Client{
		"the first certificate":                  connect(first),
		"the second certificate":                 connect(second),
		"a connection that was already open":     open,
		"a certificate forged after the removal": connect(stolen.forge("third", first)),
	} {
		if _, err := client.Write(t.Context(), api.TokenRequest{}); err == nil {
			t.Errorf("%s obtained a join token", name)
		}
	}
	if !leader.agent.directory.IsWitness("first") {
		t.Error("the forged node still has the rights of a member")
	}
	stolen.cancel()
	<-stolen.done
	stolen.agent = nil
}
