package conns

import (
	"errors"
	"log/slog"
	"testing"

	"hacluster/vip"
	"hacluster/vip/filter"
	"hacluster/vip/viptest"
)

// worldOfForward is that of viptest with all that a planned move needs on both nodes.
type worldOfForward struct {
	*viptest.Network
	v4, v6 vip.Spec
	m1, m2 *nodeOfForward
}

func newWorldOfForward(t *testing.T) *worldOfForward {
	t.Helper()
	w := &worldOfForward{Network: viptest.New(t), v4: vip.Spec{Group: "web", Resource: "ip", Address: viptest.V4},
		v6: vip.Spec{Group: "web", Resource: "ip6", Address: viptest.V6}}
	w.m1, w.m2 = w.open(w.N1), w.open(w.N2)
	return w
}

func (w *worldOfForward) specs() []vip.Spec { return []vip.Spec{w.v4, w.v6} }

// nodeOfForward is a node with what it needs for a planned move.
type nodeOfForward struct {
	*vip.Manager
	*vip.Announcer
	*filter.Filter
	*Table
	*Forwarder
}

// open opens it in a namespace.
func (w *worldOfForward) open(ns string) *nodeOfForward {
	w.T.Helper()
	m := &nodeOfForward{}
	w.In(ns, func() (err error) {
		m.Manager, err = vip.Open(slog.New(slog.DiscardHandler))
		return err
	})
	m.Announcer = vip.NewAnnouncer(m.Manager)
	m.Filter = filter.New(m.Namespace())
	m.Table = NewTable(m.Namespace())
	m.Forwarder = NewForwarder(m.Manager, m.Filter, m.Table)
	w.T.Cleanup(func() {
		if err := errors.Join(m.Forwarder.Close(), m.Filter.Close(), m.Announcer.Close(),
			m.Manager.Close()); err != nil {
			w.T.Errorf("closing: %v", err)
		}
	})
	return m
}
