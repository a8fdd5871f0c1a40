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

	"hacluster/internal/testutil"
)

// V4 and V6 are the addresses that float.
var (
	V4 = netip.MustParsePrefix("198.18.0.100/24")
	V6 = netip.MustParsePrefix("fd00:18::100/64")
)

// Network is two holders and a client on one bridge, each in its own network namespace.
type Network struct {
	T                      *testing.T
	Switch, N1, N2, Client string       // the bridge, the holders and the client
	Received               atomic.Int64 // datagrams that reached an echo server
}

var networkCount atomic.Int32

// New creates a World that ends with the test.
func New(t *testing.T) *Network {
	t.Helper()
	requireRootAndIP(t)
	id := fmt.Sprintf("had-vip%d-%d-", os.Getpid(), networkCount.Add(1))
	w := &Network{T: t, Switch: id + "sw", N1: id + "n1", N2: id + "n2", Client: id + "c"}
	for _, ns := range []string{w.Switch, w.N1, w.N2, w.Client} {
		testutil.Run(t, "ip", "netns", "add", ns)
		t.Cleanup(func() { testutil.Run(t, "ip", "netns", "del", ns) })
		w.IP(ns, "link", "set", "lo", "up")
	}
	w.IP(w.Switch, "link", "add", "br0", "type", "bridge", "mcast_snooping", "0")
	w.IP(w.Switch, "link", "set", "br0", "up")
	for i, ns := range []string{w.N1, w.N2, w.Client} {
		port := fmt.Sprintf("p%d", i+1)
		w.IP(w.Switch, "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", ns)
		w.IP(w.Switch, "link", "set", port, "master", "br0", "up")
		w.IP(ns, "addr", "add", fmt.Sprintf("198.18.0.%d/24", i+1), "dev", "eth0")
		w.IP(ns, "-6", "addr", "add", fmt.Sprintf("fd00:18::%d/64", i+1), "dev", "eth0", "nodad")
		w.IP(ns, "link", "set", "eth0", "up")
	}
	return w
}

// requireRootAndIP skips the test where it cannot run.
func requireRootAndIP(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skip("needs ip (iproute2)")
	}
}

// In runs f on a thread in the namespace; the thread ends with it.
func (w *Network) In(ns string, f func() error) {
	w.T.Helper()
	if err := testutil.InNamespace(ns, f); err != nil {
		w.T.Fatalf("in namespace %s: %v", ns, err)
	}
}

// IP runs iproute2 in a namespace.
func (w *Network) IP(ns string, args ...string) string {
	w.T.Helper()
	return testutil.Run(w.T, "ip", append([]string{"-n", ns}, args...)...)
}

// MAC is the link-layer address of eth0.
func (w *Network) MAC(ns string) string {
	w.T.Helper()
	f := strings.Fields(w.IP(ns, "-o", "link", "show", "eth0"))
	for i := range f {
		if f[i] == "link/ether" {
			return f[i+1]
		}
	}
	w.T.Fatalf("no link-layer address in %v", f)
	return ""
}

// CachedMAC returns the link-layer address that the client has cached for an address; it is empty when there is none.
func (w *Network) CachedMAC(a netip.Addr) string {
	w.T.Helper()
	f := strings.Fields(w.IP(w.Client, "neigh", "show", "to", a.String(), "dev", "eth0"))
	for i := range f {
		if f[i] == "lladdr" {
			return f[i+1]
		}
	}
	return ""
}

// SendDatagram makes the client resolve the address by sending a datagram to it.
func (w *Network) SendDatagram(a netip.Addr) {
	w.T.Helper()
	w.In(w.Client, func() error {
		conn, err := net.Dial("udp", netip.AddrPortFrom(a, 9).String())
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.Write([]byte("?"))
		return err
	})
}

// HasAddress reports the state of a namespace according to iproute2, independent of the tested code.
func (w *Network) HasAddress(ns string, a netip.Prefix) bool {
	w.T.Helper()
	return strings.Contains(w.IP(ns, "-o", "addr", "show"), " "+a.Addr().String()+"/")
}

// Must ends the test at an error.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ExpectReadBack runs an operation that must be read back, while another goroutine undoes it all the time, until the
// operation reports that. A result that is not read back would never show it.
func ExpectReadBack(t *testing.T, undo func() error, do func() error, want string) {
	t.Helper()
	over := make(chan struct{})
	var other sync.WaitGroup
	other.Go(func() {
		for {
			select {
			case <-over:
				return
			default:
				_ = undo() // may be refused: the two interfere with each other
			}
		}
	})
	defer other.Wait()
	defer close(over)
	tries := 0
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); tries++ {
		if err := do(); err != nil && strings.Contains(err.Error(), want) {
			t.Logf("noticed in try %d: %v", tries+1, err)
			return
		}
	}
	t.Errorf("%d times it said done, and what it did was undone at once", tries)
}
