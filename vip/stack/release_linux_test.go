//go:build integration

package stack

import (
	"errors"
	"log/slog"
	"net/netip"
	"os/exec"
	"testing"
	"time"

	"hacluster/vip"
	"hacluster/vip/filter"
	"hacluster/vip/viptest"
)

// fixture is a node with an echo server and both VIPs, behind a closed filter.
type fixture struct {
	*viptest.Network
	*Stack
}

func newFixture(t *testing.T) fixture {
	t.Helper()
	w := fixture{Network: viptest.New(t)}
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip("needs nft (nftables)")
	}
	w.In(w.N1, func() (err error) {
		w.Stack, err = Open(slog.New(slog.DiscardHandler))
		return err
	})
	t.Cleanup(func() { viptest.Must(t, w.Close()) })
	viptest.Must(t, w.Filter.SetUp())
	viptest.Must(t, w.Filter.Guard(w.Addrs()...))
	for _, a := range []netip.Prefix{viptest.V4, viptest.V6} {
		viptest.Must(t, w.VIPs.Add(vip.Spec{Address: a}, time.Minute))
	}
	w.Serve(w.N1)
	return w
}

// The supervisor releases VIPs without the agent's help, and a late renewal by the agent must not reopen the
// filter.
func TestReleaseShutsFilterAndRemovesAddresses(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	viptest.Must(t, w.Filter.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	w.In(w.N1, func() error {
		_, err := Release()
		return err
	})
	entries, err := w.Filter.Entries()
	viptest.Must(t, err)
	for _, e := range entries {
		if e.Alive {
			t.Errorf("%s: the filter is open after the release", e.Address)
		}
	}
	for _, p := range []netip.Prefix{viptest.V4, viptest.V6} {
		a := p.Addr()
		if w.HasAddress(w.N1, p) {
			t.Errorf("%s is there after the release", a)
		}
		// Simulate an agent that was frozen just before adding the VIP and now resumes.
		viptest.Must(t, w.VIPs.Add(vip.Spec{Address: p}, time.Minute))
		if err := w.Filter.RenewUntil([]netip.Addr{a}, viptest.FromNow(time.Minute)); !errors.Is(err, filter.ErrClosed) {
			t.Errorf("renewing after the release = %v, want ErrClosed", err)
		}
		if w.CanConnect(w.Client, a, viptest.NoReplyTimeout) {
			t.Errorf("%s answers after the release", a)
		}
	}
}

// The VIPs are removed even if the filter is missing or another program has tables of the same name.
func TestReleaseWithoutFilter(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]string{"no tables": "flush ruleset",
		"foreign table": "flush ruleset; add table inet had; add chain inet had mine"} {
		w := newFixture(t)
		w.NFT(w.N1, damage)
		w.In(w.N1, func() error {
			held, err := Release()
			if len(held) != 2 {
				t.Errorf("%s: released %v", name, held)
			}
			return err
		})
	}
}
