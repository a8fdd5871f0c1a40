//go:build integration

package address

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/agent/address/addresstest"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/vip"
	"hacluster/vip/conns"
)

// tickleFixture is a VIP with a Tickler and an adjustable lease.
type tickleFixture struct {
	*testAddress
	*Tickler

	mu   sync.Mutex
	lost []conns.Conn // returned by LostConnections
	end  time.Time    // the lease expiry
}

func newTickleFixture(t *testing.T) *tickleFixture {
	t.Helper()
	b := &tickleFixture{testAddress: newTestAddress(t)}
	b.setLease(time.Minute)
	expiry := func(string) (time.Time, bool) {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.end, true
	}
	b.Address.cfg.Leases = fakeLeases{heldByLastOwner: true, expiry: expiry}
	c := b.Address.cfg
	b.Tickler = NewTickler(TicklerConfig{Spec: c.Spec, VIPs: c.VIPs, Conns: b.Stack.Conns, Filter: c.Filter,
		Leases: c.Leases, Clock: c.Clock, Log: c.Log, Lost: b})
	return b
}

func (b *tickleFixture) LostConnections(vip.Spec, uint64) []conns.Conn { return b.lost }

// setLease makes the lease expire after d.
func (b *tickleFixture) setLease(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.end = clock.Now().Add(d)
}

func (b *tickleFixture) start(epoch uint64) {
	b.T.Helper()
	if err := b.Start(b.T.Context(), epoch); err != nil {
		b.T.Fatal(err)
	}
}

// recordingSender records batches instead of sending them, and calls then after each.
type recordingSender struct {
	mu    sync.Mutex
	at    []time.Time
	conns []conns.Conn
	then  func(times int)
}

func (s *recordingSender) Send(conns []conns.Conn) (int, error) {
	s.mu.Lock()
	s.at, s.conns = append(s.at, time.Now()), append(s.conns, conns...)
	n := len(s.at)
	s.mu.Unlock()
	if s.then != nil {
		s.then(n)
	}
	return len(conns), nil
}

// acceptAndHold accepts connections on a port of the VIP. The returned function makes the kernel drop one of
// them without notifying the client, as a power loss does.
func (b *tickleFixture) acceptAndHold(port int) (forget func(client net.Conn)) {
	b.T.Helper()
	ln := b.Listen(port)
	var mu sync.Mutex
	open := map[string]net.Conn{}
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			mu.Lock()
			open[c.RemoteAddr().String()] = c
			mu.Unlock()
		}
	}()
	return func(client net.Conn) {
		b.T.Helper()
		testutil.EventuallySucceeds(b.T, "it is accepted", func() error {
			mu.Lock()
			defer mu.Unlock()
			c := open[client.LocalAddr().String()]
			if c == nil {
				return errors.New("not yet")
			}
			raw, err := c.(*net.TCPConn).SyscallConn()
			if err != nil {
				return err
			}
			var set error
			err = raw.Control(func(fd uintptr) { set = unix.SetsockoptInt(int(fd), unix.SOL_TCP, unix.TCP_REPAIR, 1) })
			return errors.Join(err, set, c.Close())
		})
	}
}

func serverSide(c net.Conn) conns.Conn {
	return conns.Conn{Local: netip.MustParseAddrPort(c.RemoteAddr().String()),
		Remote: netip.MustParseAddrPort(c.LocalAddr().String())}
}

// awaitDone waits until the Tickler has finished an epoch.
func (b *tickleFixture) awaitDone(epoch uint64) {
	b.T.Helper()
	testutil.EventuallySucceeds(b.T, "all tickles are sent", func() error {
		b.Tickler.mu.Lock()
		defer b.Tickler.mu.Unlock()
		if b.epoch != epoch || !b.done {
			return fmt.Errorf("epoch %d: %v", b.epoch, b.done)
		}
		return nil
	})
}

// tickledCount returns the number of clients that the latest start has counted.
func (b *tickleFixture) tickledCount() int {
	_, n := b.LastStart()
	return n
}

// The new owner resets the lost owner's clients once per epoch, and does not disturb its own connections.
func TestNewOwnerTicklesLostConnections(t *testing.T) {
	t.Parallel()
	b := newTickleFixture(t)
	b.Address.cfg.Tickle = b.Tickler
	b.start(3)
	forget := b.acceptAndHold(9)
	waits, second, own := b.DialPort(9), b.DialPort(9), b.Dial()
	forget(waits)
	forget(second)
	if err := waits.SetReadDeadline(time.Now().Add(500 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := waits.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("without a tickle the client got %v: this test shows nothing", err)
	}
	b.lost = []conns.Conn{serverSide(waits), serverSide(own)}
	b.start(4)
	b.AssertReset(waits)
	b.awaitDone(4)
	if n := b.tickledCount(); n != 1 {
		t.Errorf("%d clients were counted", n)
	}
	b.lost = []conns.Conn{serverSide(second)}
	b.start(4) // A restart in the same epoch is not a takeover.
	if err := second.SetReadDeadline(time.Now().Add(time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := second.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a second start in one epoch tickled again: %v", err)
	}
	b.Address.cfg.Tickle = nil
	b.start(5)
	if n := b.tickledCount(); n != 0 {
		t.Errorf("switched off, %d clients were counted", n)
	}
	b.Address.cfg.Tickle = b.Tickler
	b.start(6)
	b.AssertReset(second)
	b.AssertAlive(own)
	b.lost = nil
	b.start(7)
	if n := b.tickledCount(); n != 0 {
		t.Errorf("nobody was left, and %d clients were counted", n)
	}
}

// The rounds outlast one neighbor resolution attempt, and each round is spread over time.
func TestTicklesAreSpread(t *testing.T) {
	t.Parallel()
	b := newTickleFixture(t)
	b.start(3)
	many, s := someConns("198.18.0.100", "198.18.0.3", conns.MaxTickles), &recordingSender{}
	begun := time.Now()
	sent, err := b.sendAllRounds(t.Context(), s, many)
	took := time.Since(begun)
	if sent != len(tickleSchedule)*len(many) || err != nil {
		t.Fatalf("%d were sent, %v", sent, err)
	}
	count := map[conns.Conn]int{}
	for _, c := range s.conns {
		count[c]++
	}
	for _, c := range many {
		if count[c] != len(tickleSchedule) {
			t.Fatalf("%v was sent %d times", c, count[c])
		}
	}
	per := len(s.at) / len(tickleSchedule)
	t.Logf("%d packets in %d parts took %v", sent, len(s.at), took)
	// The batches of a round are due at equal intervals. A busy machine can send a batch late, but never early.
	for round, start := range tickleSchedule {
		for batch, at := range s.at[round*per : (round+1)*per] {
			due := start + tickleSpread*time.Duration(batch)/time.Duration(per)
			if sentAfter := at.Sub(begun); sentAfter < due {
				t.Fatalf("round %d, batch %d was sent after %v, want at least %v", round, batch, sentAfter, due)
			}
		}
	}
	if len(s.at) < len(tickleSchedule)*conns.MaxTickles/tickleBatchSize || took < 2*time.Second {
		t.Errorf("%d parts in %v", len(s.at), took)
	}
}

func TestTickleRoundWithoutLeaseIsSkipped(t *testing.T) {
	t.Parallel()
	b := newTickleFixture(t)
	b.start(3)

	// The lease is missing exactly once, at the first check after the first round.
	var isExpired bool
	s := &recordingSender{then: func(times int) { isExpired = times == 1 }}
	b.Tickler.cfg.Leases = fakeLeases{expiry: func(string) (time.Time, bool) {
		isHeld := !isExpired
		isExpired = false
		return clock.Now().Add(time.Minute), isHeld
	}}
	sent, err := b.sendAllRounds(t.Context(), s, someConns("198.18.0.100", "198.18.0.3", 2))
	if n := 2 * len(tickleSchedule); sent != n-2 || err != nil {
		t.Errorf("%d of %d were sent, %v", sent, n, err)
	}
}

// No packet may be sent from a VIP that this node may no longer use (S1).
func TestTicklesStopWhenVIPIsNotHeld(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end   func(b *tickleFixture, cancel func())
		parts int // batches that are still passed to the sender
	}{
		"the lease has expired":   {func(b *tickleFixture, _ func()) { b.setLease(0) }, 2},
		"the address is given up": {func(_ *tickleFixture, cancel func()) { cancel() }, 2},
		// These are detected only in the next round. Until then the kernel drops the packets (see vip/conns).
		"the address is gone": {func(b *tickleFixture, _ func()) {
			if err := b.Tickler.cfg.VIPs.Remove(b.Tickler.cfg.Spec); err != nil {
				b.T.Error(err)
			}
		}, 10},
		"the filter is shut": {func(b *tickleFixture, _ func()) {
			if err := b.Stack.Filter.Shut(addresstest.Address.Addr()); err != nil {
				b.T.Error(err)
			}
		}, 10},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newTickleFixture(t)
			b.start(3)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			s := &recordingSender{then: func(times int) {
				if times == 2 {
					c.end(b, cancel)
				}
			}}
			sent, err := b.sendAllRounds(ctx, s, someConns("198.18.0.100", "198.18.0.3", 10*tickleBatchSize))
			if sent != c.parts*tickleBatchSize || err == nil || len(s.at) != c.parts {
				t.Errorf("%d were sent in %d parts, %v", sent, len(s.at), err)
			}
		})
	}
}

func TestInterruptedTicklesAreRepeated(t *testing.T) {
	t.Parallel()
	b := newTickleFixture(t)
	b.start(3)
	forget := b.acceptAndHold(9)
	waits, other := b.DialPort(9), b.DialPort(9)
	forget(waits)
	forget(other)
	b.lost = []conns.Conn{serverSide(waits)}
	announced := func() {
		t.Helper()
		if _, send := b.Prepare(t.Context(), 4); send != nil {
			go send()
		}
	}
	b.setLease(0)
	announced() // The lease expires just after the start.
	if err := waits.SetReadDeadline(time.Now().Add(tickleSchedule[len(tickleSchedule)-1] + 500*time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := waits.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("without a lease: %v (S1)", err)
	}
	b.setLease(time.Minute)
	announced()
	b.AssertReset(waits)
	b.awaitDone(4)
	b.lost = []conns.Conn{serverSide(other)}
	announced() // The epoch is done, so nothing is sent.
	if err := other.SetReadDeadline(time.Now().Add(time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := other.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("it was begun again: %v", err)
	}
}
