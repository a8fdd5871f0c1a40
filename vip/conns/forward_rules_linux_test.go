//go:build integration

package conns

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/testutil"
	"hacluster/vip/viptest"
)

// A router may keep the old owner's MAC address indefinitely. Its packets must still reach the new owner.
func TestClientWithStaleARPEntryIsForwarded(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	d.waitForLinkLocal()
	for _, s := range d.specs() {
		d.IP(d.Client, "neigh", "replace", s.Address.Addr().String(), "lladdr", d.MAC(d.N1), "dev", "eth0", "nud", "permanent")
	}
	// The client would send its ARP replies to the old owner, so the new owner needs a static entry.
	for _, client := range []string{"198.18.0.3", "fd00:18::3"} {
		d.IP(d.N2, "neigh", "replace", client, "lladdr", d.MAC(d.Client), "dev", "eth0", "nud", "permanent")
	}
	d.switchOver()
	for _, a := range d.Addrs() {
		c, err := d.dial(a)
		if err != nil {
			t.Errorf("%s: %v", a, err)
			continue
		}
		defer c.Close()
		if got, err := query(c, "name"); err != nil || got != "node1" {
			t.Errorf("%s: a new connection is answered by %q, %v", a, got, err)
		}
	}
}

// The VIP moves three times within the first drain. A client that keeps the first node's MAC address has a
// connection to the second node.
func TestConnectionSurvivesRepeatedSwitchovers(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	d.waitForLinkLocal()
	for _, s := range d.specs() {
		d.IP(d.Client, "neigh", "replace", s.Address.Addr().String(), "lladdr", d.MAC(d.N1), "dev", "eth0", "nud", "permanent")
	}
	for _, client := range []string{"198.18.0.3", "fd00:18::3"} {
		d.IP(d.N2, "neigh", "replace", client, "lladdr", d.MAC(d.Client), "dev", "eth0", "nud", "permanent")
	}
	d.switchOver()
	open := map[netip.Addr]net.Conn{}
	for _, a := range d.Addrs() {
		c, err := d.dial(a)
		viptest.Must(t, err)
		defer c.Close()
		open[a] = c
	}
	for _, a := range d.Addrs() {
		viptest.Must(t, d.m[1].DrainTo(a, d.peers[1][a], d.peers[0][a], drainTime))
		viptest.Must(t, d.m[0].TakeFrom(a, d.peers[1][a], time.Second))
		viptest.Must(t, d.m[0].DrainTo(a, d.peers[0][a], d.peers[1][a], drainTime))
		viptest.Must(t, d.m[1].TakeFrom(a, d.peers[0][a], drainTime))
	}
	<-time.After(1100 * time.Millisecond) // the second drain expires
	for a, c := range open {
		if got, err := query(c, "name"); err != nil || got != "node1" {
			t.Errorf("%s: an open connection is answered by %q, %v", a, got, err)
		}
	}
}

// An ARP request with the VIP as sender would point the client's cache back at the old owner. The old owner
// must still be able to resolve the client.
func TestOldOwnerSendsARPFromOwnAddress(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	a := d.v4.Address.Addr() // IPv6 has no counterpart
	c, err := d.dial(a)
	viptest.Must(t, err)
	defer c.Close()
	d.switchOver()
	d.IP(d.N1, "neigh", "flush", "dev", "eth0")
	if got, err := query(c, "name"); err != nil || got != "node0" {
		t.Errorf("an open connection is answered by %q, %v", got, err)
	}
	if got, want := d.CachedMAC(a), d.MAC(d.N2); got != want {
		t.Errorf("the client believes %s at %s, want %s", a, got, want)
	}
}

// The client repeats its SYN to the new owner at the same time as the old owner repeats its SYN-ACK.
func TestHandshakeWithLostReplySurvivesSwitchover(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	d.waitForLinkLocal()
	d.NFT(d.Client, "add table inet loss; add chain inet loss in { type filter hook input priority 0; };"+
		"add rule inet loss in meta l4proto tcp drop")

	const clients = 10
	results := &requests{kind: "name"}
	for _, a := range d.Addrs() {
		for range clients {
			results.workers.Go(func() { d.runRequest(results, a) })
		}
		testutil.Eventually(t, "the handshakes have begun", func() bool {
			open, err := d.m[0].Connections(a)
			return err == nil && len(open) == clients
		})
	}

	d.switchOver()
	d.NFT(d.Client, "delete table inet loss")
	results.check(t)
	d.finishDrain()
}

// The kernel stops forwarding without help from the agent.
func TestForwardingToOldOwnerExpires(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	const period = 3 * time.Second
	for _, s := range d.specs() {
		a := s.Address.Addr()
		viptest.Must(t, d.m[1].TakeFrom(a, d.peers[0][a], period))
	}
	left, err := d.m[1].Drains()
	viptest.Must(t, err)
	if len(left) != 2 || !left[0].OldOwner.IsValid() || left[0].NewOwner.IsValid() || left[0].Remaining > period {
		t.Errorf("drains %+v, want both addresses taken, for %v", left, period)
	}
	testutil.EventuallyWithin(t, period+time.Second, "the end of forwarding", func() bool {
		left, err := d.m[1].Drains()
		viptest.Must(t, err)
		return len(left) == 0
	})
}

func TestEndDrainBlocksOpenConnections(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	for _, a := range d.Addrs() {
		c, err := d.dial(a)
		viptest.Must(t, err)
		defer c.Close()
		viptest.Must(t, d.m[0].DrainTo(a, d.peers[0][a], d.peers[1][a], drainTime))
		if got, err := query(c, "name"); err != nil || got != "node0" {
			t.Errorf("%s: while it drains: %q, %v", a, got, err)
		}
		viptest.Must(t, d.m[0].EndDrain(a))
		viptest.Must(t, c.SetDeadline(time.Now().Add(300*time.Millisecond)))
		fmt.Fprintln(c, "name")
		if n, err := c.Read(make([]byte, 16)); n > 0 || err == nil || !os.IsTimeout(err) {
			t.Errorf("%s: after it an open connection read %d bytes, %v", a, n, err)
		}
	}
}

// The filter blocks SYNs even if the forwarding tables are deleted.
func TestFilterBlocksNewConnectionsDuringDrain(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	for _, a := range d.Addrs() {
		c, err := d.dial(a)
		viptest.Must(t, err)
		defer c.Close()
		viptest.Must(t, d.m[0].DrainTo(a, d.peers[0][a], d.peers[1][a], drainTime))
		family := "ip6"
		if a.Is4() {
			family = "ip"
		}
		d.NFT(d.N1, "delete", "table", family, drainTableName)
		if got, err := query(c, "name"); err != nil || got != "node0" {
			t.Errorf("%s: an open connection is answered by %q, %v", a, got, err)
		}
		if c, err := d.dialTimeout(a, viptest.NoReplyTimeout); err == nil {
			c.Close()
			t.Errorf("%s: a new connection was answered", a)
		}
	}
}

// A packet that neither node recognizes is forwarded only once. The kernel does not check the hop limit of
// duplicated packets, so only the rules prevent a loop.
func TestUnknownPacketDoesNotLoop(t *testing.T) {
	t.Parallel()
	d := newDrainFixture(t)
	d.waitForLinkLocal()
	for _, a := range d.Addrs() { // fill the client's neighbor cache
		c, err := d.dial(a)
		viptest.Must(t, err)
		defer c.Close()
	}
	d.switchOver()
	d.switchOver() // each node forwards to the other now
	const strays = 50
	for _, a := range d.Addrs() {
		before := d.received(d.N1) + d.received(d.N2)
		d.sendStrayACKs(a, strays)
		last := before
		testutil.EventuallyWithin(t, 3*time.Second, "quiet", func() bool {
			<-time.After(100 * time.Millisecond)
			n := d.received(d.N1) + d.received(d.N2)
			quiet := n-last < 5
			last = n
			return quiet
		})
		n := last - before
		t.Logf("%s: the nodes received %d packets for %d", a, n, strays)
		if n < strays || n > 4*strays {
			t.Errorf("%s: the nodes received %d packets for %d", a, n, strays)
		}
	}
}

// waitForLinkLocal waits until both nodes have usable link-local addresses. Without one, the kernel does not
// resolve IPv6 neighbors for forwarded packets.
func (d *drainFixture) waitForLinkLocal() {
	d.T.Helper()
	for _, ns := range d.ns {
		testutil.Eventually(d.T, "the link-local address is usable", func() bool {
			text := d.IP(ns, "-6", "addr", "show", "dev", "eth0", "scope", "link")
			return strings.Contains(text, "fe80") && !strings.Contains(text, "tentative")
		})
	}
}

// received counts the packets that have come in over eth0.
func (d *drainFixture) received(ns string) int {
	d.T.Helper()
	n := -1
	for _, line := range strings.Split(d.readNetDev(ns), "\n") {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(line), "eth0:"); ok {
			var size int
			if _, err := fmt.Sscan(rest, &size, &n); err != nil {
				d.T.Fatal(err)
			}
		}
	}
	return n
}

func (d *drainFixture) readNetDev(ns string) (text string) {
	d.T.Helper()
	d.In(ns, func() error {
		b, err := os.ReadFile("/proc/thread-self/net/dev")
		text = string(b)
		return err
	})
	return text
}

// sendStrayACKs sends ACKs for connections that were never opened.
func (d *drainFixture) sendStrayACKs(a netip.Addr, n int) {
	d.T.Helper()
	family, to := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: a.As16()})
	if a.Is4() {
		family, to = unix.AF_INET, &unix.SockaddrInet4{Addr: a.As4()}
	}
	d.In(d.Client, func() error {
		fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_TCP)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		for i := range n {
			b := make([]byte, 20)
			binary.BigEndian.PutUint16(b[0:], uint16(2000+i))
			binary.BigEndian.PutUint16(b[2:], servicePort)
			b[12], b[13] = 5<<4, 0x10 // forwarding ignores the invalid checksum
			if err := unix.Sendto(fd, b, 0, to); err != nil {
				return err
			}
		}
		return nil
	})
}
