//go:build integration

package conns

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/vip/viptest"
)

// listen4 accepts connections on an IPv4-only socket.
func (w *fixture) listen4(ns string, port uint16) {
	w.T.Helper()
	var l net.Listener
	w.In(ns, func() (err error) {
		l, err = net.Listen("tcp4", netip.AddrPortFrom(netip.IPv4Unspecified(), port).String())
		return err
	})
	w.T.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			w.T.Cleanup(func() { c.Close() })
		}
	}()
}

// dial opens a connection from the client that is closed with the test.
func (w *fixture) dial(to netip.AddrPort) net.Conn {
	w.T.Helper()
	var c net.Conn
	w.In(w.Client, func() (err error) {
		c, err = net.DialTimeout("tcp", to.String(), viptest.ReplyTimeout)
		return err
	})
	w.T.Cleanup(func() { c.Close() })
	return c
}

// watchClose reports when and how an idle connection is closed.
func watchClose(c net.Conn) <-chan closeEvent {
	out := make(chan closeEvent, 1)
	go func() {
		_, err := c.Read(make([]byte, 1))
		out <- closeEvent{time.Now(), err}
	}()
	return out
}

type closeEvent struct {
	at  time.Time
	err error
}

// Releasing a VIP resets its connections immediately and admits no new ones (S1). Listeners and the
// connections of other addresses are not affected.
func TestReleaseResetsIdleConnections(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	const port4 = 8
	w.listen4(w.N1, port4)
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	v4, v6 := w.Addrs()[0], w.Addrs()[1]
	other := w.dial(netip.AddrPortFrom(netip.MustParseAddr("198.18.0.1"), viptest.Port))
	ends := map[string]<-chan closeEvent{
		"IPv4":             watchClose(w.dial(netip.AddrPortFrom(v4, port4))),
		"IPv4 within IPv6": watchClose(w.dial(netip.AddrPortFrom(v4, viptest.Port))),
		"IPv6":             watchClose(w.dial(netip.AddrPortFrom(v6, viptest.Port))),
	}
	begun := time.Now()
	viptest.Must(t, w.m1.Shut(w.Addrs()...))
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	newcomers := make(chan netip.Addr, 1000)
	done := make(chan struct{})
	go func() { // clients that connect after the filter has closed
		defer close(done)
		for ctx.Err() == nil {
			for _, a := range w.Addrs() {
				if w.CanConnect(w.Client, a, 20*time.Millisecond) {
					newcomers <- a
				}
			}
		}
	}()
	total := 0
	for _, a := range w.Addrs() {
		n, err := w.m1.resetWithin(a, time.Minute) // a busy machine can exceed the timeout of Reset
		viptest.Must(t, err)
		total += n
	}
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Remove(s))
	}
	took := time.Since(begun)
	// The clients are idle and the VIPs are gone, so a reset can only have been sent during the release.
	for name, end := range ends {
		select {
		case e := <-end:
			t.Logf("%s: %v after %v", name, e.err, e.at.Sub(begun))
			if !errors.Is(e.err, unix.ECONNRESET) {
				t.Errorf("%s: the connection ended with %v", name, e.err)
			}
		case <-time.After(10 * time.Second):
			t.Errorf("%s: the client still waits", name)
		}
	}
	<-time.After(viptest.NoReplyTimeout) // new clients keep trying
	stop()
	<-done
	close(newcomers)
	for a := range newcomers {
		t.Errorf("%s: a connection was accepted after the filter was shut", a)
	}
	if total != len(ends) {
		t.Errorf("%d connections were reset, not %d", total, len(ends))
	}
	t.Logf("the release took %v", took)
	if !viptest.Echo(t, other, "other", viptest.ReplyTimeout) ||
		!w.CanConnect(w.Client, netip.MustParseAddr("198.18.0.1"), viptest.ReplyTimeout) {
		t.Error("a connection of another address, or a listener, was ended too")
	}
}

func TestResetThousandConnections(t *testing.T) {
	w := newGuardedFixture(t) // not parallel: other tests would slow the resets down
	const many = 1000
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	for _, a := range w.Addrs() {
		var ends []<-chan closeEvent
		w.In(w.Client, func() error {
			for range many {
				c, err := net.DialTimeout("tcp", netip.AddrPortFrom(a, viptest.Port).String(), viptest.ReplyTimeout)
				if err != nil {
					return err
				}
				t.Cleanup(func() { c.Close() })
				ends = append(ends, watchClose(c))
			}
			return nil
		})
		viptest.Must(t, w.m1.Shut(a))
		for giveUp := time.Now().Add(30 * time.Second); ; { // a busy machine needs several calls
			begun := time.Now()
			n, err := w.m1.Reset(a)
			t.Logf("%s: %d reset in %v, %v", a, n, time.Since(begun), err)
			if err == nil {
				break
			}
			if !errors.Is(err, ErrResetTimeout) || time.Now().After(giveUp) {
				t.Fatal(err)
			}
		}
		for _, end := range ends {
			select {
			case e := <-end:
				if !errors.Is(e.err, unix.ECONNRESET) {
					t.Fatalf("%s: a connection ended with %v", a, e.err)
				}
			case <-time.After(10 * time.Second):
				t.Fatalf("%s: a client still waits", a)
			}
		}
	}
}

// After the deadline no connection may be closed, because the node may have acquired the VIP again.
func TestResetDoesNothingAfterDeadline(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	c := w.dial(netip.AddrPortFrom(w.Addrs()[0], viptest.Port))
	s, err := w.m1.openDiag()
	viptest.Must(t, err)
	defer s.Close()
	s.deadline = time.Now()
	if n, err := s.reset(w.Addrs()[0]); n != 0 || !errors.Is(err, ErrResetTimeout) {
		t.Errorf("reset when time has expired = %d, %v", n, err)
	}
	if !viptest.Echo(t, c, "still", viptest.ReplyTimeout) {
		t.Error("the connection was ended")
	}
}

// With a partial list, the missing connections would be treated as closed.
func TestIncompleteSocketListIsAnError(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	w.dial(netip.AddrPortFrom(w.Addrs()[0], viptest.Port))
	sound := localFilter(w.Addrs()[0])
	for name, c := range map[string]struct {
		filter []byte
		left   time.Duration
		want   error
	}{
		"in time":              {sound, time.Minute, nil},
		"the time has expired": {sound, 0, ErrResetTimeout},
		"the kernel refuses":   {make([]byte, len(sound)), time.Minute, unix.EINVAL},
	} {
		s, err := w.m1.openDiag()
		viptest.Must(t, err)
		s.deadline = time.Now().Add(c.left)
		if all, err := s.listByFilter(c.filter, allConnStates); !errors.Is(err, c.want) || (len(all) > 0) != (c.want == nil) {
			t.Errorf("%s: %d sockets, %v, want %v", name, len(all), err, c.want)
		}
		s.Close()
	}
}

func TestResetReportsMissingCapability(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	viptest.Must(t, w.m1.ResetSupported())
	viptest.Must(t, w.m1.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	w.dial(netip.AddrPortFrom(w.Addrs()[0], viptest.Port))
	s, err := w.m1.openDiag()
	viptest.Must(t, err)
	defer s.Close()
	s.deadline = time.Now().Add(time.Minute)
	w.In(w.N1, func() error { // the thread is discarded, so it can drop its capabilities
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var none [2]unix.CapUserData
		if err := unix.Capset(&header, &none[0]); err != nil {
			return err
		}
		if n, err := s.reset(w.Addrs()[0]); n != 0 || !errors.Is(err, ErrResetUnsupported) {
			t.Errorf("reset without rights = %d, %v, want ErrNoReset", n, err)
		}
		return nil
	})
}
