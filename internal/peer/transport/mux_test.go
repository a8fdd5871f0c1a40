package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/testutil"
	"hacluster/internal/peer/pki"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const clusterID = "c0ffee"

type fixture struct {
	t  *testing.T
	ca *pki.CA
}

func newFixture(t *testing.T) fixture {
	t.Helper()
	ca, err := pki.NewCA("shop", clusterID)
	if err != nil {
		t.Fatal(err)
	}
	return fixture{t, ca}
}

func (w fixture) creds(name string) *pki.Credentials {
	w.t.Helper()
	key, csr, err := pki.NewCSR(name)
	if err != nil {
		w.t.Fatal(err)
	}
	cert, err := w.ca.Issue(csr, pki.Identity{Cluster: "shop", ClusterID: clusterID, Name: name})
	if err != nil {
		w.t.Fatal(err)
	}
	c, err := pki.NewCredentials(w.ca.CertPEM(), cert, key)
	if err != nil {
		w.t.Fatal(err)
	}
	return c
}

func (w fixture) listen(cfg Config) (*Mux, string) {
	w.t.Helper()
	m, err := Listen([]string{"127.0.0.1:0"}, cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		if err := m.Close(); err != nil {
			w.t.Error(err)
		}
	})
	return m, m.Addrs()[0].String()
}

// serveGreeting responds to each connection of a protocol with "PROTOCOL for PEER".
func (w fixture) serveGreeting(m *Mux, alpn string) {
	ln := m.Listener(alpn)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			id, _ := PeerOf(c)
			fmt.Fprintf(c, "%s for %s", alpn, id.Name)
			c.Close()
		}
	}()
	w.t.Cleanup(func() { ln.Close(); <-done })
}

func (w fixture) dialer(name string, addrs ...string) *Dialer {
	return &Dialer{Credentials: w.creds(name), Resolve: func(string) []string { return addrs }}
}

func readAll(t *testing.T, c net.Conn) (string, error) {
	t.Helper()
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(c)
	return string(b), err
}

func mustGreet(t *testing.T, d *Dialer, node, alpn, want string) {
	t.Helper()
	c, err := d.Dial(t.Context(), node, alpn)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := readAll(t, c); got != want || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestEachProtocolReachesItsListener(t *testing.T) {
	w := newFixture(t)
	m, addr := w.listen(Config{Credentials: w.creds("n1")})
	w.serveGreeting(m, ALPNRaft)
	w.serveGreeting(m, ALPNLease)
	d := w.dialer("n2", addr)
	mustGreet(t, d, "n1", ALPNRaft, "had-raft/3 for n2")
	mustGreet(t, d, "n1", ALPNLease, "had-lease/3 for n2")

	// The API has no listener, so the connection closes without data.
	c, err := d.Dial(t.Context(), "n1", ALPNAPI)
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := readAll(t, c); got != "" {
		t.Errorf("got %q from a protocol nobody serves", got)
	}
}

func TestHTTPRunsOnTheSamePort(t *testing.T) {
	w := newFixture(t)
	m, addr := w.listen(Config{Credentials: w.creds("n1")})
	srv := &http.Server{ConnContext: ConnContext, Handler: http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		id, ok := PeerFromContext(r.Context())
		fmt.Fprint(rw, id.Name, " ", ok)
	})}
	done := make(chan error, 1)
	go func() { done <- srv.Serve(m.Listener(ALPNAPI)) }()
	t.Cleanup(func() { srv.Close(); <-done })
	d := w.dialer("n2", addr)
	tr := &http.Transport{DialTLSContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return d.Dial(ctx, "n1", ALPNAPI)
	}}
	t.Cleanup(tr.CloseIdleConnections)
	resp, err := (&http.Client{Transport: tr}).Get("https://n1/v1/status")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if b, err := io.ReadAll(resp.Body); string(b) != "n2 true" {
		t.Errorf("got %q, %v", b, err)
	}
}

func TestJoinNeedsNoCertificateAndGetsNothingElse(t *testing.T) {
	w := newFixture(t)
	m, addr := w.listen(Config{Credentials: w.creds("n1")})
	for _, alpn := range []string{ALPNRaft, ALPNLease, ALPNAPI, ALPNJoin} {
		w.serveGreeting(m, alpn)
	}
	c, err := DialJoin(t.Context(), []string{addr}, w.ca.Fingerprint())
	if err != nil {
		t.Fatal(err)
	}
	if got, err := readAll(t, c); got != "had-join/3 for " {
		t.Errorf("join: %q, %v", got, err)
	}
	other := newFixture(t)
	if _, err := DialJoin(t.Context(), []string{addr}, other.ca.Fingerprint()); err == nil ||
		!strings.Contains(err.Error(), "fingerprint") {
		t.Errorf("join with the token of another cluster: %v", err)
	}
	for _, protos := range [][]string{{ALPNRaft}, {ALPNLease}, {ALPNAPI}, {"h2", ALPNAPI}, nil, {ALPNRaft, ALPNJoin},
		{"h2", "nonsense"}} {
		c, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true, NextProtos: protos})
		if err != nil {
			continue
		}
		if got, err := readAll(t, c); got != "" && got != "had-join/3 for " || len(protos) < 2 && err == nil {
			t.Errorf("without a certificate %q gave %q, %v", protos, got, err)
		}
	}
}

// Certificates are parsed before they are verified. TLS allows 256 KiB of them, which takes up to 43 ms.
func TestOversizedHandshakeIsRejected(t *testing.T) {
	w := newFixture(t)
	m, addr := w.listen(Config{Credentials: w.creds("n1")})
	w.serveGreeting(m, ALPNRaft)
	for copies, heard := range map[int]bool{1: true, 100: false} {
		cfg := w.creds("n2").ClientConfig("n1", nil, ALPNRaft)
		own, _ := cfg.GetClientCertificate(nil)
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &tls.Certificate{Certificate: slices.Repeat(own.Certificate, copies), PrivateKey: own.PrivateKey}, nil
		}
		got := ""
		c, err := tls.Dial("tcp", addr, cfg)
		if err == nil {
			got, err = readAll(t, c)
		}
		if (got != "") != heard {
			t.Errorf("with its certificates %d times: %q, %v", copies, got, err)
		}
	}
}

func TestUnauthorizedNodesAreRejected(t *testing.T) {
	w, other := newFixture(t), newFixture(t)
	removed := w.creds("n3")
	var refuse atomic.Bool
	allow := func(id pki.Identity) error {
		if refuse.Load() && id.NodeID == removed.Identity.NodeID {
			return errors.New("removed from the cluster")
		}
		return nil
	}
	m, addr := w.listen(Config{Credentials: w.creds("n1"), Allow: allow})
	w.serveGreeting(m, ALPNRaft)
	at := func(string) []string { return []string{addr} }

	t.Run("a node of another CA", func(t *testing.T) {
		if _, err := other.dialer("n2", addr).Dial(t.Context(), "n1", ALPNRaft); err == nil {
			t.Error("it believed the peer")
		}
		open, addr := w.listen(Config{Credentials: w.creds("n1")}) // Without Allow, only the CA is checked.
		w.serveGreeting(open, ALPNRaft)
		blind := other.creds("n2").ClientConfig("n1", nil, ALPNRaft)
		blind.InsecureSkipVerify, blind.VerifyConnection = true, nil
		c, err := tls.Dial("tcp", addr, blind)
		if err != nil {
			return
		}
		if got, err := readAll(t, c); got != "" || err == nil {
			t.Errorf("the peer gave it %q, %v", got, err)
		}
	})
	t.Run("a node that is not the one dialed", func(t *testing.T) {
		if _, err := w.dialer("n2", addr).Dial(t.Context(), "n9", ALPNRaft); err == nil ||
			!strings.Contains(err.Error(), "n9") {
			t.Errorf("got %v", err)
		}
	})
	t.Run("a node that was removed, also on open connections", func(t *testing.T) {
		ln := m.Listener(ALPNLease)
		defer ln.Close()
		d := &Dialer{Credentials: removed, Resolve: at}
		c, err := d.Dial(t.Context(), "n1", ALPNLease)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		in, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer in.Close()
		refuse.Store(true)
		m.Reauthorize()
		if id, ok := PeerOf(in); ok {
			t.Errorf("what is left to read counts as said by %s", id.Name)
		}
		if got, err := readAll(t, c); got != "" {
			t.Errorf("open connection: %q, %v", got, err)
		}
		c, err = d.Dial(t.Context(), "n1", ALPNRaft)
		if err != nil {
			return
		}
		if got, err := readAll(t, c); got != "" || err == nil {
			t.Errorf("new connection: %q, %v", got, err)
		}
	})
}

func TestMuxSurvivesMalformedHandshakes(t *testing.T) {
	w := newFixture(t)
	m, addr := w.listen(Config{Credentials: w.creds("n1")})
	w.serveGreeting(m, ALPNRaft)
	d := w.dialer("n2", addr)
	open := func(t *testing.T, addr string) net.Conn {
		t.Helper()
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	t.Run("garbage", func(t *testing.T) {
		for _, s := range []string{"GET / HTTP/1.0\r\n\r\n", strings.Repeat("\x00", 70000),
			"\x16\x03\x01\xff\xff" + strings.Repeat("A", 70000), "\x16\x03\x01\x00\x05hello"} {
			c := open(t, addr)
			io.WriteString(c, s) // The server may close the connection early.
			if tc, ok := c.(*net.TCPConn); ok {
				tc.CloseWrite()
			}
			if got, _ := readAll(t, c); strings.Contains(got, "raft") {
				t.Errorf("garbage was answered with %q", got)
			}
		}
		mustGreet(t, d, "n1", ALPNRaft, "had-raft/3 for n2")
	})
	t.Run("a peer that sends a byte now and then is cut off", func(t *testing.T) {
		_, addr := w.listen(Config{Credentials: w.creds("n1"), HandshakeTimeout: 300 * time.Millisecond})
		c := open(t, addr)
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for _, b := range []byte("\x16\x03\x01\x40\x00" + strings.Repeat("A", 1500)) {
			if _, err := c.Write([]byte{b}); err != nil {
				return
			}
			<-tick.C
		}
		t.Error("the connection is still open after 100 handshake timeouts")
	})
}

func TestThousandSilentConnections(t *testing.T) {
	w := newFixture(t)
	// The long timeout ensures that eviction, not expiry, makes room.
	m, addr := w.listen(Config{Credentials: w.creds("n1"), HandshakeTimeout: time.Minute})
	w.serveGreeting(m, ALPNRaft)
	for range 1000 {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
	}
	d := w.dialer("n2", addr)
	d.Timeout = 30 * time.Second
	mustGreet(t, d, "n1", ALPNRaft, "had-raft/3 for n2")
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.pending); n > maxHandshakes {
		t.Errorf("%d handshakes under way", n)
	}
}

func TestHandshakeFloodEvictsOnlyItsSource(t *testing.T) {
	w := newFixture(t)
	var log proc.HeadBuffer
	m, addr := w.listen(Config{Credentials: w.creds("n1"), HandshakeTimeout: time.Minute,
		Log: slog.New(slog.NewTextHandler(&log, nil))})
	from := func(ip string) net.Conn {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
		c, err := d.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	from("127.0.0.2") // This is the oldest connection, but the only one from its source.
	for range maxHandshakes + 16 {
		from("127.0.0.3")
	}
	testutil.Eventually(t, "a connection is evicted", func() bool { return log.String() != "" })
	testutil.Eventually(t, "the oldest connection is still pending", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return len(m.pending) == maxHandshakes && m.pending[0].from.String() == "127.0.0.2"
	})
	m.Close()
	if text := log.String(); strings.Count(text, "rejected a connection") != 1 || !strings.Contains(text, "from=127.0.0.3:") ||
		!strings.Contains(text, errFlood.Error()) {
		t.Errorf("the log does not say who floods the port: %s", text)
	}
}

func TestDialTriesEveryAddress(t *testing.T) {
	w := newFixture(t)
	m, addr := w.listen(Config{Credentials: w.creds("n1")})
	w.serveGreeting(m, ALPNRaft)
	refused, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	refused.Close()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // The kernel accepts connections, but nothing responds.
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()

	d := w.dialer("n2", refused.Addr().String(), silent.Addr().String(), addr)
	d.Stagger = 50 * time.Millisecond
	d.Timeout = time.Minute
	start := time.Now()
	mustGreet(t, d, "n1", ALPNRaft, "had-raft/3 for n2")
	if took := time.Since(start); took >= d.Timeout {
		t.Errorf("needed %v past a refusing and a silent address", took)
	}
	if got := d.candidateAddrs("n1")[0]; got != addr {
		t.Errorf("tries %s first next time, not the good %s", got, addr)
	}
	none := w.dialer("n2", refused.Addr().String(), silent.Addr().String())
	none.Timeout = 200 * time.Millisecond
	if _, err := none.Dial(t.Context(), "n1", ALPNRaft); err == nil ||
		!strings.Contains(err.Error(), refused.Addr().String()) ||
		!strings.Contains(err.Error(), silent.Addr().String()) {
		t.Errorf("the error does not name both addresses: %v", err)
	}
	if _, err := w.dialer("n2").Dial(t.Context(), "n1", ALPNRaft); err == nil {
		t.Error("dialed a node without addresses")
	}
}

// A node stays reachable at its cached IP while DNS is down.
func TestDialCachesResolvedIP(t *testing.T) {
	w := newFixture(t)
	m, addr := w.listen(Config{Credentials: w.creds("n1")})
	w.serveGreeting(m, ALPNLease)
	_, port, _ := net.SplitHostPort(addr)
	d := w.dialer("n2", "localhost:"+port)
	d.Hosts = NewHostCache(nil)
	mustGreet(t, d, "n1", ALPNLease, "had-lease/3 for n2")
	if got := d.candidateAddrs("n1"); !slices.Equal(got, []string{"localhost:" + port, addr}) {
		t.Errorf("it is looked for at %v, want %s too", got, addr)
	}
	d.Resolve = func(string) []string { return []string{"unknown.invalid:" + port} }
	d.Hosts = NewHostCache(map[string]string{"unknown.invalid:" + port: addr})
	mustGreet(t, d, "n1", ALPNLease, "had-lease/3 for n2")
}

// Until the primary network fails, only DialAddress uses a node's secondary address.
func TestDialAddressCachesResolvedIP(t *testing.T) {
	w := newFixture(t)
	m, addr := w.listen(Config{Credentials: w.creds("n1")})
	w.serveGreeting(m, ALPNLease)
	_, port, _ := net.SplitHostPort(addr)
	d := w.dialer("n2")
	d.Hosts = NewHostCache(map[string]string{"unknown.invalid:" + port: addr, "localhost:" + port: "127.0.0.1:1"})
	for _, name := range []string{"localhost:" + port, "unknown.invalid:" + port} {
		c, err := d.DialAddress(t.Context(), "n1", name, ALPNLease)
		if err != nil || d.Hosts.IP(name) != addr {
			t.Fatalf("%s is at %q: %v", name, d.Hosts.IP(name), err)
		}
		c.Close()
	}
}

func TestListenReportsEveryAddress(t *testing.T) {
	w := newFixture(t)
	_, addr := w.listen(Config{Credentials: w.creds("n1")})
	_, err := Listen([]string{addr, "127.0.0.1:99999"}, Config{Credentials: w.creds("n1")})
	if err == nil || !strings.Contains(err.Error(), "another had") || !strings.Contains(err.Error(), "99999") {
		t.Errorf("got %v", err)
	}
}

func TestMuxCloseClosesListenersAndConnections(t *testing.T) {
	w := newFixture(t)
	m, addr := w.listen(Config{Credentials: w.creds("n1")})
	ln := m.Listener(ALPNRaft)
	d := w.dialer("n2", addr)
	c, err := d.Dial(t.Context(), "n1", ALPNRaft)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	silent, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := ln.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close: %v", err)
	}
	if got, _ := readAll(t, c); got != "" {
		t.Errorf("open connection gave %q", got)
	}
	if _, err := d.Dial(t.Context(), "n1", ALPNRaft); err == nil {
		t.Error("dialed a closed port")
	}
}

// A host without a token must not be able to evict the connection of a joining node.
func TestJoinFloodEvictsOnlyItsSource(t *testing.T) {
	w := newFixture(t)
	m, addr := w.listen(Config{Credentials: w.creds("n1")})
	m.Listener(ALPNJoin)
	from := func(ip string) *tls.Conn {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
		c, err := tls.DialWithDialer(&d, "tcp", addr, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{ALPNJoin}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	from("127.0.0.2") // This is the oldest connection, but the only one from its source.
	for range MaxJoinConns + 4 {
		from("127.0.0.3")
	}
	testutil.Eventually(t, "the flood is taken in", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return len(m.joins) == MaxJoinConns && addrOf(m.joins[0].RemoteAddr()).String() == "127.0.0.2"
	})
}

// A compromised witness must not be able to exhaust a member's memory.
func TestConnectionsPerNodeAreLimited(t *testing.T) {
	w := newFixture(t)
	m, addr := w.listen(Config{Credentials: w.creds("n1")})
	ln := m.Listener(ALPNLease)
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			t.Cleanup(func() { c.Close() })
		}
	}()
	d := w.dialer("w", addr)
	for range maxConnsPerIdentity + 5 {
		c, err := d.Dial(t.Context(), "n1", ALPNLease)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
	}
	testutil.Eventually(t, "all are dealt with", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return len(m.pending) == 0
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	if n := len(m.conns); n != maxConnsPerIdentity {
		t.Errorf("%d are open", n)
	}
}

// A peer can delay the end of its handshake until after its removal. Its certificate has been accepted by
// then.
func TestNodeRemovedDuringHandshakeIsRejected(t *testing.T) {
	w := newFixture(t)
	once := func() func(pki.Identity) error {
		var removed atomic.Bool
		return func(pki.Identity) error {
			if removed.Swap(true) {
				return errors.New("it was removed")
			}
			return nil
		}
	}
	t.Run("it calls", func(t *testing.T) {
		m, addr := w.listen(Config{Credentials: w.creds("n1"), Allow: once()})
		w.serveGreeting(m, ALPNAPI)
		c, err := w.dialer("n2", addr).Dial(t.Context(), "n1", ALPNAPI)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := readAll(t, c); got != "" {
			t.Errorf("it is served: %q", got)
		}
	})
	t.Run("it is called", func(t *testing.T) {
		m, addr := w.listen(Config{Credentials: w.creds("n2")})
		w.serveGreeting(m, ALPNRaft)
		d := w.dialer("n1", addr)
		d.Allow = once()
		if c, err := d.Dial(t.Context(), "n2", ALPNRaft); err == nil {
			c.Close()
			t.Error("the connection is used")
		}
	})
}

func TestEarlierProtocolsAreRefused(t *testing.T) {
	w := newFixture(t)
	_, addr := w.listen(Config{Credentials: w.creds("n1")})
	for alpn, accepted := range map[string]bool{ALPNRaft: true, "had-raft/2": false, "had-lease/2": false,
		"had-join/2": false} {
		c, err := tls.Dial("tcp", addr, w.creds("n2").ClientConfig("n1", nil, alpn))
		if err == nil {
			c.Close()
		}
		if (err == nil) != accepted {
			t.Errorf("%s: got %v, want accepted = %t", alpn, err, accepted)
		}
	}
}
