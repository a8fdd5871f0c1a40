package transport

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"hacluster/internal/peer/pki"
)

// twoNets has a node n1 that listens on two addresses and a node n2 that dials it. sourceAddrs sets the local
// address that n2 appears to use for each of them.
type twoNets struct {
	fixture
	d           *Dialer
	mux         *Mux
	served      net.Listener
	addrs       []string
	sourceAddrs map[string]netip.Addr
}

func newTwoNets(t *testing.T, alpn string) *twoNets {
	w := newFixture(t)
	n := &twoNets{fixture: w, sourceAddrs: map[string]netip.Addr{}}
	mux, err := Listen([]string{"127.0.0.2:0", "127.0.0.3:0"}, Config{Credentials: w.creds("n1"),
		Paths: &Paths{Resolve: func(string) []string { return []string{"127.0.0.1:1", "127.0.0.9:1"} }}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { mux.Close() })
	n.mux, n.served = mux, mux.Listener(alpn)
	for _, a := range mux.Addrs() {
		n.addrs = append(n.addrs, a.String())
	}
	n.d = w.dialer("n2", n.addrs...)
	n.d.Stagger = time.Minute // Only the order decides which address is used.
	n.d.Paths = &Paths{Resolve: n.d.Resolve, source: func(to string) netip.Addr { return n.sourceAddrs[to] }}
	return n
}

// connect returns both ends of a new connection.
func (n *twoNets) connect(alpn string) (near, far *Conn) {
	n.t.Helper()
	c, err := n.d.Dial(n.t.Context(), "n1", alpn)
	if err != nil {
		n.t.Fatal(err)
	}
	f, err := n.served.Accept()
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { c.Close(); f.Close() })
	return c.(*Conn), f.(*Conn)
}

// isClosedLocally reports whether this end of the connection has been closed.
func isClosedLocally(c *Conn) bool {
	return errors.Is(c.NetConn().SetDeadline(time.Time{}), net.ErrClosed)
}

func remoteAddr(c *Conn) string { return c.RemoteAddr().String() }

func parseAddrs(list ...string) (out []netip.Addr) {
	for _, a := range list {
		out = append(out, netip.MustParseAddr(a))
	}
	return out
}

// When a peer reports an address as down, its connection is aborted. New connections use the other address,
// even after the link has recovered.
func TestPeerLinkDownSwitchesAddress(t *testing.T) {
	n := newTwoNets(t, ALPNLease)
	first, far := n.connect(ALPNLease)
	if remoteAddr(first) != n.addrs[0] {
		t.Fatalf("called at %s", remoteAddr(first))
	}
	n.d.Paths.SetPeerDown("n3", parseAddrs("127.0.0.2")) // A node can report only its own addresses.
	n.d.Paths.SetPeerDown("n1", parseAddrs("127.0.0.3"))
	if isClosedLocally(first) {
		t.Fatal("a connection to another address, or node, was ended")
	}
	n.d.Paths.SetPeerDown("n1", parseAddrs("127.0.0.2"))
	if !isClosedLocally(first) {
		t.Error("the connection stays")
	}
	second, _ := n.connect(ALPNLease)
	if remoteAddr(second) != n.addrs[1] {
		t.Errorf("called at %s", remoteAddr(second))
	}
	n.d.Paths.SetPeerDown("n1", nil)
	if third, _ := n.connect(ALPNLease); isClosedLocally(second) || remoteAddr(third) != n.addrs[1] {
		t.Error("the cable is in again, and the connection left the network that works")
	}
	// The accepting side also aborts its connection, because it knows a second address of n2.
	n.mux.cfg.Paths.SetLocalDown(parseAddrs("127.0.0.2"))
	if !isClosedLocally(far) {
		t.Error("an accepted connection stays")
	}
}

// Only connections that use the interface without a carrier are aborted, and their address is dialed last.
func TestLocalLinkDownSwitchesAddress(t *testing.T) {
	n := newTwoNets(t, ALPNRaft)
	first, _ := n.connect(ALPNRaft)
	own := addrOf(first.LocalAddr())
	n.sourceAddrs[n.addrs[0]], n.sourceAddrs[n.addrs[1]] = own, netip.MustParseAddr("127.0.0.8")
	n.d.Paths.SetLocalDown(parseAddrs("127.0.0.8"))
	if isClosedLocally(first) {
		t.Fatal("a connection of another interface was ended")
	}
	n.d.Paths.SetLocalDown([]netip.Addr{own})
	if !isClosedLocally(first) {
		t.Error("the connection stays")
	}
	if second, _ := n.connect(ALPNRaft); remoteAddr(second) != n.addrs[1] {
		t.Errorf("called at %s", remoteAddr(second))
	}
	n.d.Paths.SetLocalDown(nil)
	if got := n.d.Paths.sortDownLast("n1", n.addrs); !slices.Equal(got, n.addrs) {
		t.Errorf("with all cables in the order is %v", got)
	}
}

// With a single network, or with both down, a flapping link must not abort the only connection.
func TestConnectionIsKeptWithoutAlternative(t *testing.T) {
	n := newTwoNets(t, ALPNRaft)
	first, far := n.connect(ALPNRaft)
	own := addrOf(first.LocalAddr())
	n.sourceAddrs[n.addrs[0]], n.sourceAddrs[n.addrs[1]] = own, own
	n.d.Paths.SetLocalDown([]netip.Addr{own})
	n.d.Paths.SetLocalDown(nil)
	n.d.Paths.SetPeerDown("n1", parseAddrs("127.0.0.2", "127.0.0.3"))
	n.mux.cfg.Paths.Resolve = func(string) []string { return []string{"127.0.0.1:1"} }
	n.mux.cfg.Paths.SetPeerDown("n2", parseAddrs("127.0.0.1"))
	if isClosedLocally(first) || isClosedLocally(far) {
		t.Error("the only way was given up")
	}
}

// The peer's report that an address is up again may be lost.
func TestSuccessfulDialMarksAddressUp(t *testing.T) {
	n := newTwoNets(t, ALPNLease)
	n.d.Paths.SetPeerDown("n1", parseAddrs("127.0.0.2", "127.0.0.3"))
	if c, _ := n.connect(ALPNLease); remoteAddr(c) != n.addrs[0] {
		t.Fatalf("called at %s", remoteAddr(c))
	}
	if n.d.Paths.isDown("n1", n.addrs[0]) || !n.d.Paths.isDown("n1", n.addrs[1]) {
		t.Error("what answered counts as out, or what did not as in")
	}
}

func TestPathsIgnoresClosedAndAPIConnections(t *testing.T) {
	n := newTwoNets(t, ALPNAPI)
	c, far := n.connect(ALPNAPI)
	n.d.Paths.SetPeerDown("n1", parseAddrs("127.0.0.2"))
	if isClosedLocally(c) {
		t.Error("a connection of the API was ended")
	}
	c.Close()
	far.Close()
	m := newTwoNets(t, ALPNRaft)
	c, far = m.connect(ALPNRaft)
	if len(m.d.Paths.conns) != 1 || len(m.mux.cfg.Paths.conns) != 1 {
		t.Fatal("not noted")
	}
	c.Close()
	far.Close()
	if len(m.d.Paths.conns)+len(m.mux.cfg.Paths.conns) != 0 {
		t.Error("still noted")
	}
}

func TestSourceAddrFor(t *testing.T) {
	for to, want := range map[string]string{"127.0.0.7:7700": "127.0.0.1", "nonsense": "invalid IP",
		"some.name:7700": "invalid IP"} {
		if got := sourceAddrFor(to); got.String() != want {
			t.Errorf("%s: %s, want %s", to, got, want)
		}
	}
}

// A node with stale state may have dialed a machine that has since been replaced. That machine never closes
// the connection.
func TestReauthorizeClosesOutgoingConnection(t *testing.T) {
	n := newTwoNets(t, ALPNLease)
	near, far := n.connect(ALPNLease)
	own, _ := n.listen(Config{Credentials: n.creds("n2"), Paths: n.d.Paths,
		Allow: func(pki.Identity) error { return errors.New("it was replaced") }})
	own.Reauthorize()
	if _, err := near.Write([]byte("x")); err == nil {
		t.Errorf("the connection to %s goes on", far.LocalAddr())
	}
}
