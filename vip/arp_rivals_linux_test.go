package vip

import (
	"context"
	"testing"
	"time"

	"hacluster/internal/testutil"
	"hacluster/vip/viptest"
)

// Another holder is detected both by its announcement and by its reply to a probe.
func TestWatchConflictsReportsOtherHolder(t *testing.T) {
	t.Parallel()
	w := newAnnouncerFixture(t)
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, 30*time.Second))
		ctx, end := context.WithCancel(t.Context())
		onConflict, ended := make(chan Holder, 100), make(chan error)
		go func() { ended <- w.m1.WatchConflicts(ctx, s, func(h Holder) { onConflict <- h }) }()
		hears := func(what string, do func() error) {
			t.Helper()
			testutil.EventuallyWithin(t, 10*time.Second, what, func() bool {
				viptest.Must(t, do())
				select {
				case h := <-onConflict:
					if h.MAC.String() != w.MAC(w.N2) || h.Interface != "eth0" {
						t.Fatalf("%s: heard %+v, want %s", what, h, w.MAC(w.N2))
					}
					return true
				case <-time.After(20 * time.Millisecond):
					return false
				}
			})
		}
		w.IP(w.N2, "addr", "add", s.Address.String(), "dev", "eth0", "nodad") // without an announcement
		hears("it answers a probe", func() error { return w.m1.Probe(s) })
		w.IP(w.N2, "addr", "del", s.Address.String(), "dev", "eth0")
		viptest.Must(t, w.m2.Add(s, 30*time.Second))
		hears("it announces the address", func() error { return w.m2.Announce(s) })
		viptest.Must(t, w.m2.Remove(s))
		time.Sleep(50 * time.Millisecond) // let frames in flight arrive
		for len(onConflict) > 0 {
			<-onConflict
		}
		viptest.Must(t, w.m1.Announce(s))
		viptest.Must(t, w.m2.Probe(s))
		w.SendDatagram(s.Address.Addr())
		select {
		case h := <-onConflict:
			t.Errorf("%s: heard %+v, but nobody else uses the address", s, h)
		case <-time.After(200 * time.Millisecond):
		}
		end()
		viptest.Must(t, <-ended)
	}
}
