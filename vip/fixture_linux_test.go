//go:build integration

package vip

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"

	"hacluster/vip/viptest"
)

// fixture is a test network with a Manager on both nodes.
type fixture struct {
	*viptest.Network
	v4, v6 Spec
	m1, m2 *Manager
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	w := &fixture{Network: viptest.New(t), v4: Spec{Group: "web", Resource: "ip", Address: viptest.V4},
		v6: Spec{Group: "web", Resource: "ip6", Address: viptest.V6}}
	w.m1, w.m2 = w.open(w.N1), w.open(w.N2)
	return w
}

func (w *fixture) specs() []Spec { return []Spec{w.v4, w.v6} }

// open returns a Manager for the namespace.
func (w *fixture) open(ns string) *Manager {
	w.T.Helper()
	var m *Manager
	w.In(ns, func() (err error) {
		m, err = Open(slog.New(slog.NewTextHandler(logWriter{w.T}, nil)))
		return err
	})
	w.T.Cleanup(func() {
		if err := m.Close(); err != nil {
			w.T.Errorf("closing the manager: %v", err)
		}
	})
	return m
}

type logWriter struct{ t *testing.T }

func (l logWriter) Write(b []byte) (int, error) {
	l.t.Logf("%s", bytes.TrimSpace(b))
	return len(b), nil
}

// announcerFixture is a test network with an Announcer on both nodes.
type announcerFixture struct {
	*viptest.Network
	v4, v6 Spec
	m1, m2 *node
}

func newAnnouncerFixture(t *testing.T) *announcerFixture {
	t.Helper()
	w := &announcerFixture{Network: viptest.New(t), v4: Spec{Group: "web", Resource: "ip", Address: viptest.V4},
		v6: Spec{Group: "web", Resource: "ip6", Address: viptest.V6}}
	w.m1, w.m2 = w.open(w.N1), w.open(w.N2)
	return w
}

func (w *announcerFixture) specs() []Spec { return []Spec{w.v4, w.v6} }

// node is a Manager and its Announcer.
type node struct {
	*Manager
	*Announcer
}

func (w *announcerFixture) open(ns string) *node {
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
