package vip

import (
	"context"
	"fmt"
	"testing"
	"time"

	"hacluster/internal/testutil"
	"hacluster/vip/viptest"
)

// watching starts Watch and waits for its first call.
func (w *world) watching(m *Manager) <-chan bool {
	w.T.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	changes, ended := make(chan bool, 1024), make(chan error, 1)
	go func() { ended <- m.Watch(ctx, func(links bool) { changes <- links }) }()
	w.T.Cleanup(func() {
		cancel()
		select {
		case err := <-ended:
			if err != nil {
				w.T.Errorf("Watch = %v", err)
			}
		case <-time.After(5 * time.Second):
			w.T.Error("Watch did not end with its context")
		}
	})
	w.expect(changes, "the first call", true)
	return changes
}

// expect waits for a change of an address, or of an interface.
func (w *world) expect(changes <-chan bool, what string, links bool) {
	w.T.Helper()
	end := time.After(5 * time.Second)
	for {
		select {
		case got := <-changes:
			if got == links {
				return
			}
		case <-end:
			w.T.Fatalf("%s was not reported within 5s", what)
		}
	}
}

func TestWatchReportsRemovalByForeignHandsAndNoRenewal(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	changes := w.watching(w.m1)
	for _, s := range w.both() {
		viptest.Must(t, w.m1.Add(s, 30*time.Second))
		viptest.Must(t, w.m1.Renew([]Spec{s}, 20*time.Second))
		w.IP(w.N1, "addr", "del", s.hostPrefix().String(), "dev", "eth0")
	}
	w.IP(w.N1, "link", "set", "eth0", "mtu", "1400") // comes after them
	n := 0
	for !<-changes {
		n++
	}
	if want := 2 * len(w.both()); n != want {
		t.Errorf("%d changes of addresses, want %d", n, want)
	}
}

func TestWatchReportsExpiryByTheKernel(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	changes := w.watching(w.m1)
	for _, s := range w.both() {
		viptest.Must(t, w.m1.Add(s, 1100*time.Millisecond))
	}
	for range 2 * len(w.both()) { // each comes and goes
		w.expect(changes, "an address", false)
	}
}

func TestWatchAndResolveReportTheLink(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	changes := w.watching(w.m1)
	// Neighbours send to the former hardware address of an interface until somebody announces the new one, and a
	// configuration may name the interface.
	for _, c := range []struct {
		in          string
		change      []string
		up, carrier bool
	}{
		{w.Switch, []string{"p1", "down"}, true, false}, // the cable
		{w.Switch, []string{"p1", "up"}, true, true},
		{w.N1, []string{"eth0", "address", "02:00:00:00:00:77"}, true, true},
		{w.N1, []string{"eth0", "down"}, false, false}, // the administrator
	} {
		w.IP(c.in, append([]string{"link", "set"}, c.change...)...)
		testutil.EventuallySucceeds(t, fmt.Sprint(c.change), func() error {
			w.expect(changes, fmt.Sprint(c.change), true)
			l, err := w.m1.Resolve(Spec{Address: w.v4.Address, Interface: "eth0"})
			if err != nil || l.Up != c.up || l.Carrier != c.carrier {
				return fmt.Errorf("Resolve = %+v, %v, want up %v, carrier %v", l, err, c.up, c.carrier)
			}
			return nil
		})
	}
}

// More events than the socket can hold.
func TestWatchResubscribesAfterLostEvents(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.IP(w.N1, "addr", "add", "198.18.1.200/24", "dev", "lo")
	ctx, cancel := context.WithCancel(context.Background())
	resyncs, release := make(chan int, 8), make(chan bool)
	n := 0
	ended := make(chan error, 1)
	go func() {
		ended <- (&watch{m: w.m1, changed: func(links bool) {
			if !links {
				return
			}
			n++
			resyncs <- n
			<-release
		}}).until(ctx, 4096)
	}()
	<-resyncs
	for i := range 100 {
		viptest.Must(t, w.m1.Add(Spec{Address: mustPrefix(fmt.Sprintf("198.18.1.%d/24", i+1)), Interface: "lo"},
			30*time.Second))
	}
	close(release)
	select {
	case <-resyncs:
	case <-time.After(5 * time.Second):
		t.Error("no second resync after events were lost")
	}
	cancel()
	viptest.Must(t, <-ended)
}
