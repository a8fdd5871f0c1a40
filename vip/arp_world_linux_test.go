package vip

import (
	"errors"
	"log/slog"
	"testing"

	"hacluster/vip/viptest"
)

// worldOfArp is that of viptest with an Announcer on both nodes.
type worldOfArp struct {
	*viptest.Network
	v4, v6 Spec
	m1, m2 *node
}

func newWorldOfArp(t *testing.T) *worldOfArp {
	t.Helper()
	w := &worldOfArp{Network: viptest.New(t), v4: Spec{Group: "web", Resource: "ip", Address: viptest.V4},
		v6: Spec{Group: "web", Resource: "ip6", Address: viptest.V6}}
	w.m1, w.m2 = w.open(w.N1), w.open(w.N2)
	return w
}

func (w *worldOfArp) both() []Spec { return []Spec{w.v4, w.v6} }

// node is a Manager and its Announcer.
type node struct {
	*Manager
	*Announcer
}

// open opens it in a namespace.
func (w *worldOfArp) open(ns string) *node {
	w.T.Helper()
	m := &node{}
	w.In(ns, func() (err error) {
		m.Manager, err = Open(slog.New(slog.DiscardHandler))
		return err
	})
	m.Announcer = NewAnnouncer(m.Manager)
	w.T.Cleanup(func() {
		if err := errors.Join(m.Announcer.Close(), m.Manager.Close()); err != nil {
			w.T.Errorf("closing: %v", err)
		}
	})
	return m
}
