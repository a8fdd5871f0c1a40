package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"hacluster/internal/core/cluster"
)

const memPort = 7401

// memNetwork is an in-memory network. It drops packets that cannot be delivered.
type memNetwork struct {
	mu         sync.Mutex
	transports map[string]*memTransport
	packets    int
}

func (w *memNetwork) lookup(addr string) *memTransport {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.transports[addr]
}

func (w *memNetwork) sent() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.packets
}

// memTransport connects one node to a memNetwork.
type memTransport struct {
	w       *memNetwork
	addr    netip.AddrPort
	packets chan *memberlist.Packet
	streams chan net.Conn
	done    chan struct{}
	once    sync.Once
}

func (w *memNetwork) transport(ip string) *memTransport {
	t := &memTransport{w: w, addr: netip.AddrPortFrom(netip.MustParseAddr(ip), memPort),
		packets: make(chan *memberlist.Packet, 64),
		streams: make(chan net.Conn), done: make(chan struct{})}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.transports[t.addr.String()] = t
	return t
}

func (t *memTransport) GetAutoBindPort() int                { return memPort }
func (t *memTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t *memTransport) StreamCh() <-chan net.Conn           { return t.streams }

func (t *memTransport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	return net.ParseIP(ip).To4(), port, nil
}

func (t *memTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	t.w.mu.Lock()
	defer t.w.mu.Unlock()
	t.w.packets++
	if to := t.w.transports[addr]; to != nil {
		select {
		case to.packets <- &memberlist.Packet{Buf: bytes.Clone(b), From: net.UDPAddrFromAddrPort(t.addr),
			Timestamp: time.Now()}:
		default:
		}
	}
	return time.Now(), nil
}

func (t *memTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, a.Addr)
}

func (t *memTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	to := t.w.lookup(addr)
	if to == nil {
		return nil, errors.New("nobody there")
	}
	near, far := net.Pipe()
	select {
	case to.streams <- far:
		return near, nil
	case <-to.done:
	case <-time.After(timeout):
	}
	return nil, errors.New("nobody answers")
}

func (t *memTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(a.Addr, timeout)
}

func (t *memTransport) Shutdown() error {
	t.once.Do(func() {
		close(t.done)
		t.w.mu.Lock()
		defer t.w.mu.Unlock()
		delete(t.w.transports, t.addr.String())
	})
	return nil
}

// start opens a node that uses the first three addresses of the network as seeds.
func (w *memNetwork) start(t *testing.T, name, ip string) *Membership {
	t.Helper()
	m, err := Open(Config{Name: name, Role: cluster.RoleMember,
		Key: testKey, Advertise: []string{ip}, Addresses: []string{ip + ":7400"},
		Seeds:         func() []string { return []string{"10.0.0.1:7401", "10.0.0.2:7401", "10.0.0.3:7401"} },
		testTransport: w.transport(ip)})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// expectWithin polls until ok returns true and returns the elapsed time. It reports an error after limit.
func expectWithin(t *testing.T, limit time.Duration, what string, ok func() bool) time.Duration {
	t.Helper()
	begun := time.Now()
	for !ok() {
		if time.Since(begun) > limit {
			t.Errorf("not within %s: %s", limit, what)
			break
		}
		time.Sleep(time.Millisecond)
	}
	return time.Since(begun)
}

func hasMember(m *Membership, name, ip string, alive bool) bool {
	member, ok := findMember(m, name)
	return ok && member.Alive == alive && (ip == "" || slices.Equal(member.Addresses, []string{ip + ":7400"}))
}

// withThreeNodes calls run in a synctest bubble, with a cluster that has converged and is idle.
func withThreeNodes(t *testing.T, run func(t *testing.T, w *memNetwork, a, b, c *Membership)) {
	synctest.Test(t, func(t *testing.T) {
		w := &memNetwork{transports: map[string]*memTransport{}}
		var all [3]*Membership
		for i := range all {
			all[i] = w.start(t, string(rune('a'+i)), fmt.Sprintf("10.0.0.%d", i+1))
			defer all[i].Close(false)
		}
		expectWithin(t, 10*time.Second, "all see each other", func() bool {
			return !slices.ContainsFunc(all[:], func(m *Membership) bool {
				return !hasMember(m, "a", "", true) || !hasMember(m, "b", "", true) || !hasMember(m, "c", "", true)
			})
		})
		time.Sleep(20 * time.Second)
		run(t, w, all[0], all[1], all[2])
		for _, m := range all {
			m.Close(false)
		}
		time.Sleep(time.Minute) // Let the goroutines that outlive memberlist's Shutdown time out.
	})
}

// Each node sends one probe every two seconds, and each probe is acknowledged.
func TestIdleClusterSendsOnlyProbes(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, w *memNetwork, a, b, c *Membership) {
		before := w.sent()
		time.Sleep(time.Minute)
		if got, most := w.sent()-before, 3*2*30+6; got > most || got < most/2 {
			t.Errorf("%d packets in a minute, wanted at most %d", got, most)
		}
	})
}

func TestLeavePropagatesImmediately(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, w *memNetwork, a, b, c *Membership) {
		begun := time.Now()
		if err := c.Close(true); err != nil {
			t.Error(err)
		}
		if took := time.Since(begun); took > 300*time.Millisecond {
			t.Errorf("leaving took %s", took)
		}
		expectWithin(t, time.Millisecond, "a and b know", func() bool {
			return hasMember(a, "c", "", false) && hasMember(b, "c", "", false)
		})
	})
}

// A node that joins through one peer becomes known to all, together with its addresses.
func TestJoinPropagatesImmediately(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, w *memNetwork, a, b, c *Membership) {
		if err := c.Close(true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		met := false
		c, err := Open(Config{Name: "c", Role: cluster.RoleMember,
			Key: testKey, Advertise: []string{"10.0.0.9"}, Addresses: []string{"10.0.0.9:7400"},
			Seeds: func() []string {
				if met {
					<-ctx.Done() // Prevent further join attempts.
				}
				met = true
				return []string{"10.0.0.1:7401"}
			}, testTransport: w.transport("10.0.0.9")})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close(false)
		defer cancel()
		expectWithin(t, 10*time.Second, "a has met c", func() bool { return hasMember(a, "c", "10.0.0.9", true) })
		expectWithin(t, 100*time.Millisecond, "b knows of c", func() bool { return hasMember(b, "c", "10.0.0.9", true) })
		expectWithin(t, 100*time.Millisecond, "c knows of b", func() bool { return hasMember(c, "b", "", true) })
	})
}

func TestCrashedNodeRejoinsAtNewAddress(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, w *memNetwork, a, b, c *Membership) {
		c.Close(false)
		missed := expectWithin(t, 15*time.Second, "a and b miss c",
			func() bool { return hasMember(a, "c", "", false) && hasMember(b, "c", "", false) })
		time.Sleep(time.Millisecond) // A real restart takes time, but the fake clock may not have advanced.
		c = w.start(t, "c", "10.0.0.9")
		defer c.Close(false)
		found := expectWithin(t, 5*time.Second, "a and b find c",
			func() bool { return hasMember(a, "c", "10.0.0.9", true) && hasMember(b, "c", "10.0.0.9", true) })
		t.Logf("missed after %s, found after %s", missed, found)
	})
}

func TestMemberRecoversAfterPacketLoss(t *testing.T) {
	withThreeNodes(t, func(t *testing.T, w *memNetwork, a, b, c *Membership) {
		w.mu.Lock()
		there := w.transports["10.0.0.3:7401"]
		delete(w.transports, "10.0.0.3:7401")
		w.mu.Unlock()
		time.Sleep(5 * time.Second) // c is suspected, and may be declared dead.
		w.mu.Lock()
		w.transports["10.0.0.3:7401"] = there
		w.mu.Unlock()
		time.Sleep(5 * time.Second)
		expectWithin(t, maxJoinDelay, "a and b see c", func() bool {
			return hasMember(a, "c", "", true) && hasMember(b, "c", "", true)
		})
	})
}
