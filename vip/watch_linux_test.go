//go:build integration

package vip

import (
	"context"
	"fmt"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/vip/viptest"
)

// startWatch starts Watch and waits for its initial callback.
func (w *fixture) startWatch(m *Manager) <-chan bool {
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
		case <-time.After(20 * time.Second):
			w.T.Error("Watch did not end with its context")
		}
	})
	w.expectChange(changes, "the first call", true)
	return changes
}

// expectChange waits for a callback with the given value of links.
func (w *fixture) expectChange(changes <-chan bool, what string, links bool) {
	w.T.Helper()
	end := time.After(20 * time.Second)
	for {
		select {
		case got := <-changes:
			if got == links {
				return
			}
		case <-end:
			w.T.Fatalf("%s was not reported", what)
		}
	}
}

func TestWatchReportsExternalRemovalButNotRenewal(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	changes := w.startWatch(w.m1)
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, 30*time.Second))
		viptest.Must(t, w.m1.Renew([]Spec{s}, 20*time.Second))
		w.IP(w.N1, "addr", "del", s.hostPrefix().String(), "dev", "eth0")
	}
	w.IP(w.N1, "link", "set", "eth0", "mtu", "1400") // comes after them
	n := 0
	for !<-changes {
		n++
	}
	if want := 2 * len(w.specs()); n != want {
		t.Errorf("%d changes of addresses, want %d", n, want)
	}
}

func TestWatchReportsExpiryByTheKernel(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	changes := w.startWatch(w.m1)
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, oneSecondLifetime))
	}
	for range 2 * len(w.specs()) { // each VIP is added and expires
		w.expectChange(changes, "an address", false)
	}
}

func TestWatchAndResolveReportTheLink(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	changes := w.startWatch(w.m1)
	// A new MAC address must be reported too, because neighbors use the old one until the VIP is announced
	// again.
	for _, c := range []struct {
		in          string
		change      []string
		up, carrier bool
	}{
		{w.Switch, []string{"p1", "down"}, true, false}, // unplugs the cable
		{w.Switch, []string{"p1", "up"}, true, true},
		{w.N1, []string{"eth0", "address", "02:00:00:00:00:77"}, true, true},
		{w.N1, []string{"eth0", "down"}, false, false}, // administratively down
	} {
		w.IP(c.in, append([]string{"link", "set"}, c.change...)...)
		testutil.EventuallySucceeds(t, fmt.Sprint(c.change), func() error {
			w.expectChange(changes, fmt.Sprint(c.change), true)
			l, err := w.m1.Resolve(Spec{Address: w.v4.Address, Interface: "eth0"})
			if err != nil || l.Up != c.up || l.Carrier != c.carrier {
				return fmt.Errorf("Resolve = %+v, %v, want up %v, carrier %v", l, err, c.up, c.carrier)
			}
			return nil
		})
	}
}

// The test overflows the socket's receive buffer.
func TestWatchResubscribesAfterLostEvents(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.IP(w.N1, "addr", "add", "198.18.1.200/24", "dev", "lo")
	ctx, cancel := context.WithCancel(context.Background())
	resyncs, release := make(chan int, 8), make(chan bool)
	n := 0
	ended := make(chan error, 1)
	go func() {
		ended <- (&watcher{m: w.m1, changed: func(links bool) {
			if !links {
				return
			}
			n++
			resyncs <- n
			<-release
		}}).run(ctx, 4096)
	}()
	<-resyncs
	for i := range 100 {
		viptest.Must(t, w.m1.Add(Spec{Address: mustPrefix(fmt.Sprintf("198.18.1.%d/24", i+1)), Interface: "lo"},
			30*time.Second))
	}
	close(release)
	select {
	case <-resyncs:
	case <-time.After(20 * time.Second):
		t.Error("no second resync after events were lost")
	}
	cancel()
	viptest.Must(t, <-ended)
}
