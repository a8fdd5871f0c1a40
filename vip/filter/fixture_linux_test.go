//go:build integration

package filter

import (
	"errors"
	"log/slog"
	"net/netip"
	"os/exec"
	"testing"
	"time"

	"hacluster/vip"
	"hacluster/vip/viptest"
)

// fixture is a test network with a Filter on both nodes.
type fixture struct {
	*viptest.Network
	v4, v6 vip.Spec
	m1, m2 *node
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	w := &fixture{Network: viptest.New(t), v4: vip.Spec{Group: "web", Resource: "ip", Address: viptest.V4},
		v6: vip.Spec{Group: "web", Resource: "ip6", Address: viptest.V6}}
	w.m1, w.m2 = w.open(w.N1), w.open(w.N2)
	return w
}

func (w *fixture) specs() []vip.Spec { return []vip.Spec{w.v4, w.v6} }

// node holds the VIP components of one namespace.
type node struct {
	*vip.Manager
	*vip.Announcer
	*Filter
}

func (w *fixture) open(ns string) *node {
	w.T.Helper()
	m := &node{}
	w.In(ns, func() (err error) {
		m.Manager, err = vip.Open(slog.New(slog.DiscardHandler))
		return err
	})
	m.Announcer = vip.NewAnnouncer(m.Manager)
	m.Filter = New(m.Namespace())
	w.T.Cleanup(func() {
		if err := errors.Join(m.Filter.Close(), m.Announcer.Close(), m.Manager.Close()); err != nil {
			w.T.Errorf("closing: %v", err)
		}
	})
	return m
}

// newGuardedFixture gives the first node an echo server and both VIPs, behind a closed filter.
func newGuardedFixture(t *testing.T) *fixture {
	w := newFixture(t)
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip("needs nft (nftables)")
	}
	viptest.Must(t, w.m1.SetUp())
	viptest.Must(t, w.m1.Guard(w.Addrs()...))
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, time.Minute))
	}
	w.Serve(w.N1)
	return w
}

// isOpen reports whether the filter is open for a guarded address.
func (w *fixture) isOpen(m *node, a netip.Addr) bool {
	w.T.Helper()
	entries, err := m.Entries()
	viptest.Must(w.T, err)
	for _, e := range entries {
		if e.Address == a {
			return e.Alive
		}
	}
	w.T.Fatalf("%s is not under the filter: %v", a, entries)
	return false
}
