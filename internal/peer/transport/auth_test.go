package transport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/peer/pki"
)

func (w fixture) user(name string, alpn string) *tls.Config {
	w.t.Helper()
	key, csr, err := pki.NewCSR(name)
	if err != nil {
		w.t.Fatal(err)
	}
	cert, err := w.ca.IssueUser(csr, pki.User{Cluster: "shop", ClusterID: clusterID, Name: name})
	if err != nil {
		w.t.Fatal(err)
	}
	cfg, err := pki.UserClientConfig(slices.Concat(key, cert, w.ca.CertPEM()), alpn)
	if err != nil {
		w.t.Fatal(err)
	}
	return cfg
}

// Users get their own listener and lose their connections when they are removed.
func TestUsersAreRestrictedToAPI(t *testing.T) {
	w := newFixture(t)
	var removed atomic.Bool
	m, addr := w.listen(Config{Credentials: w.creds("n1"), Allow: func(pki.Identity) error { return nil },
		AllowUser: func(u pki.User) error {
			if u.Name != "anna" || removed.Load() {
				return errors.New("no user")
			}
			return nil
		}})
	w.serveGreeting(m, ALPNAPI)
	w.serveGreeting(m, ALPNRaft)
	open := func(name, alpn string) (*tls.Conn, error) {
		c, err := tls.Dial("tcp", addr, w.user(name, alpn))
		if err != nil {
			return nil, err
		}
		t.Cleanup(func() { c.Close() })
		return c, c.SetDeadline(time.Now().Add(10 * time.Second))
	}
	speak := func(name, alpn string) error {
		conn, err := open(name, alpn)
		if err == nil {
			_, err = fmt.Fprint(conn, "what a caller says before it reads the refusal")
		}
		if err == nil {
			_, err = conn.Read(make([]byte, 1))
		}
		return err
	}
	for _, name := range []string{"anna", "ben"} { // The agent is starting and has no listener for users yet.
		if err := speak(name, ALPNAPI); err == nil || strings.Contains(err.Error(), "bad certificate") {
			t.Errorf("%s is served by nobody: %v", name, err)
		}
	}
	users := m.Listener(UserProtocol)
	for _, c := range [][2]string{{"anna", ALPNRaft}, {"anna", alpnRelay}, {"ben", ALPNAPI}} {
		if err := speak(c[0], c[1]); err == nil || !strings.Contains(err.Error(), "bad certificate") {
			t.Errorf("%s speaks %s: %v", c[0], c[1], err)
		}
	}
	anna, err := open("anna", ALPNAPI)
	if err != nil {
		t.Fatal(err)
	}
	c, err := users.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if u, ok := UserOf(c); !ok || u.Name != "anna" {
		t.Errorf("%+v, %t", u, ok)
	}
	if id, ok := PeerOf(c); ok {
		t.Errorf("a user is the node %+v", id)
	}
	m.Reauthorize()
	if _, err := c.Write([]byte("x")); err != nil {
		t.Errorf("a user who may stay: %v", err)
	}
	removed.Store(true)
	m.Reauthorize()
	buf := make([]byte, 1)
	if _, err := anna.Read(buf); err == nil { // This reads the "x" from above.
		_, err = anna.Read(buf)
		if err == nil {
			t.Error("a removed user stays connected")
		}
	}
}

func TestFailureLimiter(t *testing.T) {
	var tries FailureLimiter
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	from := netip.MustParseAddr("10.0.0.1")
	for range 9 {
		tries.RecordFailure(from, now)
	}
	if left := tries.RetryAfter(from, now); left != 0 {
		t.Errorf("after 9 tries it waits for %s", left)
	}
	tries.RecordFailure(from, now.Add(10*time.Second))
	if left := tries.RetryAfter(from, now.Add(20*time.Second)); left != 40*time.Second {
		t.Errorf("after 10 tries it waits for %s", left)
	}
	if left := tries.RetryAfter(from.Next(), now); left != 0 {
		t.Errorf("another machine waits for %s", left)
	}
	if left := tries.RetryAfter(from, now.Add(time.Minute)); left != 0 {
		t.Errorf("after a minute it waits for %s", left)
	}
	tries.RecordFailure(from, now.Add(time.Minute))
	if left := tries.RetryAfter(from, now.Add(time.Minute)); left != 0 {
		t.Errorf("it waits for %s for what is forgotten", left)
	}
	six := netip.MustParseAddr("2001:db8::1")
	for range 10 {
		tries.RecordFailure(six, now)
		six = six.Next()
	}
	if tries.RetryAfter(six, now) == 0 {
		t.Error("a machine changes its address and goes on")
	}
	many := from
	for range 3 * maxSources {
		many = many.Next()
		tries.RecordFailure(many, now.Add(time.Minute))
	}
	if len(tries.sources) > maxSources {
		t.Errorf("%d sources are remembered", len(tries.sources))
	}
}

// A source of too many rejected certificates is locked out, unless it is a node's address.
func TestRefusedCertificatesAreLimited(t *testing.T) {
	for _, ours := range []bool{false, true} {
		w := newFixture(t)
		m, addr := w.listen(Config{Credentials: w.creds("n1"), IsClusterAddress: func(netip.Addr) bool { return ours }})
		w.serveGreeting(m, ALPNRaft)
		for range maxRejectedCerts {
			m.certFailures.RecordFailure(netip.MustParseAddr("127.0.0.1"), time.Now())
		}
		c, err := w.dialer("n2", addr).Dial(t.Context(), "n1", ALPNRaft)
		if (err == nil) != ours {
			t.Errorf("a node at an address of the cluster: %t, %v", ours, err)
		}
		if !ours {
			_, err := DialJoin(t.Context(), []string{addr}, w.ca.Fingerprint())
			if !errors.Is(err, ErrLockedOut) {
				t.Errorf("joining failed with %v", err)
			}
		}
		if err == nil {
			c.Close()
		}
	}
}
