// Package viptest provides two nodes and a client in network namespaces, for the tests of package vip and its
// subpackages.
package viptest

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
)

// V4 and V6 are the VIPs.
var (
	V4 = netip.MustParsePrefix("198.18.0.100/24")
	V6 = netip.MustParsePrefix("fd00:18::100/64")
)

// Network is two nodes and a client on one bridge, each in its own network namespace.
type Network struct {
	T                      *testing.T
	Switch, N1, N2, Client string       // namespace names
	Received               atomic.Int64 // datagrams that reached an echo server
}

var networkCount atomic.Int32

// New creates a Network that is deleted when the test ends.
func New(t *testing.T) *Network {
	t.Helper()
	requireRootAndIP(t)
	id := fmt.Sprintf("had-vip%d-%d-", os.Getpid(), networkCount.Add(1))
	nw := &Network{T: t, Switch: id + "sw", N1: id + "n1", N2: id + "n2", Client: id + "c"}
	for _, ns := range []string{nw.Switch, nw.N1, nw.N2, nw.Client} {
		testutil.Run(t, "ip", "netns", "add", ns)
		t.Cleanup(func() { testutil.Run(t, "ip", "netns", "del", ns) })
		nw.IP(ns, "link", "set", "lo", "up")
	}
	nw.IP(nw.Switch, "link", "add", "br0", "type", "bridge", "mcast_snooping", "0")
	nw.IP(nw.Switch, "link", "set", "br0", "up")
	for i, ns := range []string{nw.N1, nw.N2, nw.Client} {
		port := fmt.Sprintf("p%d", i+1)
		nw.IP(nw.Switch, "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", ns)
		nw.IP(nw.Switch, "link", "set", port, "master", "br0", "up")
		nw.IP(ns, "addr", "add", fmt.Sprintf("198.18.0.%d/24", i+1), "dev", "eth0")
		nw.IP(ns, "-6", "addr", "add", fmt.Sprintf("fd00:18::%d/64", i+1), "dev", "eth0", "nodad")
		nw.IP(ns, "link", "set", "eth0", "up")
	}
	return nw
}

func requireRootAndIP(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skip("needs ip (iproute2)")
	}
}

// In runs f on a disposable thread in the namespace, and fails the test on error.
func (nw *Network) In(ns string, f func() error) {
	nw.T.Helper()
	if err := testutil.InNamespace(ns, f); err != nil {
		nw.T.Fatalf("in namespace %s: %v", ns, err)
	}
}

// IP runs iproute2 in a namespace.
func (nw *Network) IP(ns string, args ...string) string {
	nw.T.Helper()
	return testutil.Run(nw.T, "ip", append([]string{"-n", ns}, args...)...)
}

// MAC is the link-layer address of eth0.
func (nw *Network) MAC(ns string) string {
	nw.T.Helper()
	f := strings.Fields(nw.IP(ns, "-o", "link", "show", "eth0"))
	for i := range f {
		if f[i] == "link/ether" {
			return f[i+1]
		}
	}
	nw.T.Fatalf("no link-layer address in %v", f)
	return ""
}

// CachedMAC returns the MAC address in the client's neighbor cache for a, or "" if there is none.
func (nw *Network) CachedMAC(a netip.Addr) string {
	nw.T.Helper()
	f := strings.Fields(nw.IP(nw.Client, "neigh", "show", "to", a.String(), "dev", "eth0"))
	for i := range f {
		if f[i] == "lladdr" {
			return f[i+1]
		}
	}
	return ""
}

// SendDatagram sends a datagram from the client, which makes it resolve the address.
func (nw *Network) SendDatagram(a netip.Addr) {
	nw.T.Helper()
	nw.In(nw.Client, func() error {
		conn, err := net.Dial("udp", netip.AddrPortFrom(a, 9).String())
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.Write([]byte("?"))
		return err
	})
}

// HasAddress reports whether the namespace has the address. It uses iproute2, not the code under test.
func (nw *Network) HasAddress(ns string, a netip.Prefix) bool {
	nw.T.Helper()
	return strings.Contains(nw.IP(ns, "-o", "addr", "show"), " "+a.Addr().String()+"/")
}

// Must stops the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ExpectReadBack checks that do verifies its own result. It repeats do while another goroutine keeps calling
// undo, until do returns an error that contains want.
func ExpectReadBack(t *testing.T, undo func() error, do func() error, want string) {
	t.Helper()
	stop := make(chan struct{})
	var other sync.WaitGroup
	other.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
				_ = undo() // may fail because it races with do
			}
		}
	})
	defer other.Wait()
	defer close(stop)
	tries := 0
	for end := time.Now().Add(time.Minute); time.Now().Before(end); tries++ {
		if err := do(); err != nil && strings.Contains(err.Error(), want) {
			t.Logf("noticed in try %d: %v", tries+1, err)
			return
		}
	}
	t.Errorf("the operation never noticed that it was undone, in %d attempts", tries)
}
