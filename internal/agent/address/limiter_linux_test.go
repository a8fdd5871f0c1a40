//go:build integration

package address

import (
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/vip"
)

// newAddresses returns n stopped VIPs on one node.
func newAddresses(t *testing.T, n int, limiter Limiter) (all []*Address, g *Filter) {
	t.Helper()
	first, _, _ := newAddress(t)
	for i := range n {
		c := first.cfg
		c.Limiter, c.Spec = limiter, vip.Spec{Group: fmt.Sprint("g", i), Resource: "ip",
			Address:   netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 19, byte(i / 200), byte(1 + i%200)}), 32),
			Interface: "eth0"}
		a := New(c)
		t.Cleanup(func() { a.Close() })
		all = append(all, a)
	}
	return all, first.cfg.Filter
}

// longestRenewal repeatedly renews the filter entry of the first VIP while act runs. It returns the longest
// gap between renewals and the duration of act.
func longestRenewal(t *testing.T, g *Filter, all []*Address, act func()) (longest, whole time.Duration) {
	t.Helper()
	var targets []FilterTarget
	for _, a := range all {
		targets = append(targets, FilterTarget{Addr: a.cfg.Spec.Address.Addr(), PossibleOwner: true})
	}
	done := make(chan struct{})
	begun := time.Now()
	last := begun
	go func() {
		defer close(done)
		act()
		whole = time.Since(begun)
	}()
	for {
		select {
		case <-done:
			return max(longest, time.Since(last)), whole
		case <-time.After(20 * time.Millisecond):
		}
		targets[0].Until, targets[0].Owned = clock.Now().Add(time.Minute), true
		g.Sync(targets)
		longest, last = max(longest, time.Since(last)), time.Now()
	}
}

func TestMassChangesDoNotStarveRenewals(t *testing.T) {
	all, g := newAddresses(t, 200, NewLimiter())
	if err := all[0].Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	for _, do := range []struct {
		what string
		it   func(a *Address) error
	}{
		{"come", func(a *Address) error { return a.Start(t.Context(), 1) }},
		{"go", func(a *Address) error { return a.Stop(t.Context(), 1) }},
	} {
		longest, whole := longestRenewal(t, g, all, func() {
			var wg sync.WaitGroup
			for _, a := range all[1:] {
				wg.Go(func() {
					if err := do.it(a); err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()
		})
		t.Logf("%v between two renewals while the addresses %s in %v", longest, do.what, whole)
		if longest > whole/3 {
			t.Errorf("no renewal for %v of %v", longest, whole)
		}
	}
}
