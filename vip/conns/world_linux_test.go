package conns

import (
	"errors"
	"log/slog"
	"os/exec"
	"testing"
	"time"

	"hacluster/vip"
	"hacluster/vip/filter"
	"hacluster/vip/viptest"
)

// world is that of viptest with all that tickles and resets need on both nodes.
type world struct {
	*viptest.Network
	v4, v6 vip.Spec
	m1, m2 *node
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{Network: viptest.New(t), v4: vip.Spec{Group: "web", Resource: "ip", Address: viptest.V4},
		v6: vip.Spec{Group: "web", Resource: "ip6", Address: viptest.V6}}
	w.m1, w.m2 = w.open(w.N1), w.open(w.N2)
	return w
}

func (w *world) both() []vip.Spec { return []vip.Spec{w.v4, w.v6} }

// node is a node with what it needs for an address that has clients.
type node struct {
	*vip.Manager
	*vip.Announcer
	*filter.Filter
	*Table
}

// open opens it in a namespace.
func (w *world) open(ns string) *node {
	w.T.Helper()
	m := &node{}
	w.In(ns, func() (err error) {
		m.Manager, err = vip.Open(slog.New(slog.DiscardHandler))
		return err
	})
	m.Announcer = vip.NewAnnouncer(m.Manager)
	m.Filter = filter.New(m.Namespace())
	m.Table = NewTable(m.Namespace())
	w.T.Cleanup(func() {
		if err := errors.Join(m.Filter.Close(), m.Announcer.Close(), m.Manager.Close()); err != nil {
			w.T.Errorf("closing: %v", err)
		}
	})
	return m
}

// newGated has an echo server on the first node, which has both VIPs, guarded and closed.
func newGated(t *testing.T) *world {
	w := newWorld(t)
	if _, err := exec.LookPath("nft"); err != nil {
		t.Skip("needs nft (nftables)")
	}
	viptest.Must(t, w.m1.SetUp())
	viptest.Must(t, w.m1.Guard(w.Addrs()...))
	for _, s := range w.both() {
		viptest.Must(t, w.m1.Add(s, time.Minute))
	}
	w.Serve(w.N1)
	return w
}
