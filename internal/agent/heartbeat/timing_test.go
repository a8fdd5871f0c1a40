package heartbeat

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/lease"
	"hacluster/vip"
)

func mustOpenTimingStore(t *testing.T, dir string) *TimingStore {
	t.Helper()
	times, err := OpenTimingStore(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return times
}

func profile(t *testing.T, p lease.Profile) lease.Timing {
	t.Helper()
	timing, err := lease.Derive(p, lease.Address, lease.Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	return timing
}

// The next process starts with the current timing, and knows how long the promises of this process may last.
func TestTimingSurvivesRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, f, lan, standard := t.TempDir(), newFixture(t), profile(t, lease.LAN), profile(t, lease.Standard)
		first := mustOpenTimingStore(t, dir)
		var notified lease.Timing
		first.OnChange = func(t lease.Timing) { notified = t }
		go first.Run(t.Context(), f.Keeper)
		if first.Current() != standard || first.Promised != standard.Longest {
			t.Errorf("a new node begins with %+v", first.Current())
		}
		first.Update(lan, f.Keeper)
		first.Update(standard, f.Keeper)
		if f.LongestPromise() != standard.Longest || notified != standard {
			t.Errorf("after a change: %+v, Raft's %+v", first.Current(), notified)
		}
		first.Update(lan, f.Keeper)
		if notified != lan {
			t.Error("Raft was not notified of the change back")
		}
		time.Sleep(2 * saveInterval)
		synctest.Wait()
		if next := mustOpenTimingStore(t, dir); next.Current() != lan || next.Promised != standard.Longest {
			t.Errorf("the next process goes by %+v and clears nothing for %v", next.Current(), next.Promised)
		}
		first.mu.Lock() // Run reads the fixture's clock
		f.advance(3 * standard.Longest)
		first.mu.Unlock()
		time.Sleep(saveInterval)
		synctest.Wait()
		if next := mustOpenTimingStore(t, dir); next.Promised != lan.Longest {
			t.Errorf("when the long promises have expired the next process still waits %v", next.Promised)
		}
	})
}

// Another version may reject the saved timing. The promises made under that timing must still be honored.
func TestInvalidSavedTimingKeepsPromises(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, timingFile), []byte(`{"max_lease": 19000000000}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if times := mustOpenTimingStore(t, dir); times.Current().Profile != lease.Standard || times.Promised != 19*time.Second {
		t.Errorf("%+v, promises of %v", times.Current(), times.Promised)
	}
}

func TestLongerPromisesRequireSavedTiming(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, f, standard := filepath.Join(t.TempDir(), "missing"), newFixture(t), profile(t, lease.Standard)
		times := mustOpenTimingStore(t, dir)
		go times.Run(t.Context(), f.Keeper)
		promises := func() bool {
			return f.Step(lease.Received{From: "b", Heartbeat: lease.Heartbeat{Bound: standard.Lease, Applied: f.st.Index,
				Voters: f.st.Voters.Index}}).Answer != nil
		}
		times.Update(profile(t, lease.LAN), f.Keeper)
		times.Update(standard, f.Keeper)
		if promises() {
			t.Error("the next process would not know of these promises")
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * saveInterval)
		if !promises() {
			t.Error("the disk is not tried again")
		}
	})
}

// A node on a system without nftables has its own lease duration, and reports it.
func TestLocalTimingWithoutFilter(t *testing.T) {
	withFilter, err := lease.Derive(lease.Fast, lease.Filter, lease.Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	short := withFilter
	short.Longest = 2 * time.Second
	for name, c := range map[string]struct {
		cluster  lease.Timing
		here     vip.ExpiryDelay
		bound    time.Duration
		noFilter string
		layer    string
	}{
		"Linux":          {withFilter, vip.ExpiryDelay{}, 0, "none", "address lifetime"},
		"never measured": {withFilter, vip.ExpiryDelay{NeedsMeasurement: true}, 2350 * time.Millisecond, "none", ""},
		"measured": {withFilter, vip.ExpiryDelay{NeedsMeasurement: true, Measured: true, Max: 70 * time.Millisecond},
			1600 * time.Millisecond, "none", "address lifetime (measured expiry delay: up to 70ms)"},
		"measured, too late": {withFilter, vip.ExpiryDelay{NeedsMeasurement: true, Measured: true, Max: 1700 * time.Millisecond},
			2350 * time.Millisecond, "none, and addresses expire up to 1.7s late, which is too late to enforce a lease", ""},
		"failed self-test": {withFilter,
			vip.ExpiryDelay{NeedsMeasurement: true, Measured: true, Max: 70 * time.Millisecond, Unreliable: true},
			2350 * time.Millisecond, "none, and address lifetimes failed the self-test, so they do not enforce a lease", ""},
		"voters that promise too little": {short, vip.ExpiryDelay{NeedsMeasurement: true}, 0,
			"none, and without the filter the node needs a lease of 2.35s, but max_lease is 2s", ""},
	} {
		times := TimingStore{Lateness: c.here}
		times.current.Store(&c.cluster)
		bound, caveats := times.OwnLease()
		if bound != c.bound || "none"+caveats != c.noFilter || times.DescribeLifetimeLayer() != c.layer ||
			times.Current() != c.cluster {
			t.Errorf("%s: %v, %q, layer %q", name, bound, caveats, times.DescribeLifetimeLayer())
		}
		want := name == "never measured" || name == "failed self-test" || name == "voters that promise too little"
		if times.NeedsSelftest() != want {
			t.Errorf("%s: NeedsSelftest returns %t", name, !want)
		}
		if own := times.Local(); (own == c.cluster) != !c.here.NeedsMeasurement || c.bound > 0 && own.Lease != c.bound {
			t.Errorf("%s: its own timing is %+v", name, own)
		}
	}
}

// S1: a lifetime may outlast the lease only where the status does not list it as a protection.
func TestOnlyShortUnreliableLifetimesAreExtended(t *testing.T) {
	unmeasured := vip.ExpiryDelay{NeedsMeasurement: true}
	for name, c := range map[string]struct {
		profile lease.Profile
		here    vip.ExpiryDelay
		want    time.Duration
	}{
		"Linux":                {lease.Fast, vip.ExpiryDelay{}, 0},
		"measured":             {lease.Fast, vip.ExpiryDelay{NeedsMeasurement: true, Measured: true, Max: time.Millisecond}, 0},
		"unmeasured, standard": {lease.Standard, unmeasured, 0},
		"unmeasured, lan":      {lease.LAN, unmeasured, 5 * time.Second},
		"unmeasured, fast":     {lease.Fast, unmeasured, 5 * time.Second},
	} {
		timing, err := lease.Derive(c.profile, lease.Address, lease.Overrides{})
		if err != nil {
			t.Fatal(err)
		}
		times := TimingStore{Lateness: c.here}
		times.current.Store(&timing)
		if got := times.LifetimeExtension(); got != c.want || got > 0 && times.DescribeLifetimeLayer() != "" {
			t.Errorf("%s: extension %v, want %v; layer %q", name, got, c.want, times.DescribeLifetimeLayer())
		}
	}
}
