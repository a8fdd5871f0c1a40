//go:build integration

package filter

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/testutil"
	"hacluster/vip"
	"hacluster/vip/viptest"
)

// A VIP behind a closed filter must be undetectable from the network.
func TestGuardedAddressOnTheInterfaceIsInvisible(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.In(w.N1, func() error {
		return errors.Join(os.WriteFile("/proc/sys/net/ipv4/conf/eth0/arp_notify", []byte("1"), 0o644),
			os.WriteFile("/proc/sys/net/ipv6/conf/eth0/ndisc_notify", []byte("1"), 0o644))
	})
	viptest.Must(t, w.m1.SetUp())
	viptest.Must(t, w.m1.Guard(w.Addrs()...))
	seen := w.Capture(w.MAC(w.N1))
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, time.Minute))
	}
	announce := func() { // the kernel announces its addresses when the link-layer address is set
		w.IP(w.N1, "link", "set", "eth0", "address", w.MAC(w.N1))
	}
	announce()
	for _, s := range w.specs() {
		a := s.Address.Addr()
		w.SendDatagram(a)
		if holder, found, err := w.m2.Conflict(context.Background(), s, viptest.NoReplyTimeout); found || err != nil {
			t.Errorf("%s: a probe was answered by %v, %v", a, holder, err)
		}
		if mac := w.CachedMAC(a); mac != "" {
			t.Errorf("%s was resolved to %s", a, mac)
		}
		client := w.clientAddr(s)
		if line := w.IP(w.N1, "neigh", "show", "to", client.String()); strings.Contains(line, "lladdr") {
			t.Errorf("%s: the node has taken note of who asked: %s", a, line)
		}
		// Local programs may send from the VIP or advertise it. The static entry lets them do so without
		// resolving the client.
		w.IP(w.N1, "neigh", "replace", client.String(), "lladdr", w.MAC(w.Client), "dev", "eth0", "nud", "permanent")
		w.In(w.N1, func() error { return sendFromVIP(t, a, client) })
	}
	// Send a marker with a VIP in its payload. Any leaked frame is captured before it.
	w.In(w.N1, func() error {
		c, err := net.Dial("udp", netip.AddrPortFrom(w.clientAddr(w.v4), 9).String())
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Write(w.v4.Address.Addr().AsSlice())
		return err
	})
	testutil.Eventually(t, "the marker", func() bool { return seen.Load() > 0 })
	time.Sleep(viptest.NoReplyTimeout) // frames from different CPUs may be slightly reordered
	if n := seen.Load() - 1; n != 0 {
		t.Errorf("the node sent %d frames with a closed VIP in them", n)
	}
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	announce()
	testutil.Eventually(t, "the kernel announces both VIPs once they are open",
		func() bool { return seen.Load() >= 3 })
	for _, a := range w.Addrs() {
		w.SendDatagram(a)
		testutil.Eventually(t, a.String()+" is resolved once it is open",
			func() bool { return w.CachedMAC(a) == w.MAC(w.N1) })
	}
}

// clientAddr returns the client's address in the family of a VIP.
func (w *fixture) clientAddr(s vip.Spec) netip.Addr {
	if s.Address.Addr().Is4() {
		return netip.MustParseAddr("198.18.0.3")
	}
	return netip.MustParseAddr("fd00:18::3")
}

// sendFromVIP sends a datagram from the VIP and, for IPv6, an advertisement for it from another address. The
// kernel may reject both.
func sendFromVIP(t *testing.T, vip, to netip.Addr) error {
	c, err := net.DialUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(vip, 0)),
		net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 9)))
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Write([]byte("?"))
	t.Logf("sending from %s: %v", vip, err)
	if vip.Is4() {
		return nil
	}
	raw, err := net.ListenPacket("ip6:ipv6-icmp", "fd00:18::1")
	if err != nil {
		return err
	}
	defer raw.Close()
	advertisement := append([]byte{136, 0, 0, 0, 0x20, 0, 0, 0}, vip.AsSlice()...)
	_, err = raw.WriteTo(advertisement, &net.IPAddr{IP: to.AsSlice()})
	t.Logf("advertising %s: %v", vip, err)
	return nil
}

func TestStandbyRoutesToOwnerAndReceivesAnnouncement(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	viptest.Must(t, w.m1.SetUp())
	viptest.Must(t, w.m1.Guard(w.Addrs()...))
	w.In(w.N1, func() error {
		return errors.Join(os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644),
			os.WriteFile("/proc/sys/net/ipv6/conf/all/forwarding", []byte("1"), 0o644))
	})
	for _, s := range w.specs() {
		viptest.Must(t, w.m2.Add(s, time.Minute))
	}
	w.Serve(w.N2)
	w.IP(w.Client, "route", "add", "198.18.0.100/32", "via", "198.18.0.1")
	w.IP(w.Client, "-6", "route", "add", "fd00:18::100/128", "via", "fd00:18::1")
	for _, s := range w.specs() {
		a := s.Address.Addr()
		if !w.CanConnect(w.Client, a, viptest.ReplyTimeout) {
			t.Errorf("%s: a standby stops what it forwards to the owner", a)
		}
		w.IP(w.N1, "neigh", "replace", a.String(), "lladdr", "02:00:00:00:00:99", "dev", "eth0", "nud", "stale")
		if a.Is4() { // only the request, because the reply that Announce also sends would mask a drop
			w.sendGratuitousARP(w.N2, a)
		} else {
			viptest.Must(t, w.m2.Announce(s))
		}
		testutil.EventuallyWithin(t, time.Second, "the standby learns the new owner of "+a.String(), func() bool {
			return strings.Contains(w.IP(w.N1, "neigh", "show", "to", a.String()), w.MAC(w.N2))
		})
	}
}

func (w *fixture) sendGratuitousARP(ns string, a netip.Addr) {
	w.T.Helper()
	mac, err := net.ParseMAC(w.MAC(ns))
	viptest.Must(w.T, err)
	sender := slices.Concat(mac, a.AsSlice())
	frame := slices.Concat([]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, mac, []byte{8, 6, 0, 1, 8, 0, 6, 4, 0, 1}, sender,
		make([]byte, 6), a.AsSlice())
	w.In(ns, func() error {
		eth0, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		to := &unix.SockaddrLinklayer{Ifindex: eth0.Index, Protocol: unix.ETH_P_ARP<<8&0xff00 | unix.ETH_P_ARP>>8, Halen: 6}
		return errors.Join(unix.Sendto(fd, frame, 0, to), unix.Close(fd))
	})
}
