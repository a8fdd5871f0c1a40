package vip

import (
	"bytes"
	"log/slog"
	"testing"

	"hacluster/vip/viptest"
)

// world is that of viptest with a Manager on both nodes.
type world struct {
	*viptest.Network
	v4, v6 Spec
	m1, m2 *Manager
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{Network: viptest.New(t), v4: Spec{Group: "web", Resource: "ip", Address: viptest.V4},
		v6: Spec{Group: "web", Resource: "ip6", Address: viptest.V6}}
	w.m1, w.m2 = w.open(w.N1), w.open(w.N2)
	return w
}

func (w *world) both() []Spec { return []Spec{w.v4, w.v6} }

// open is a Manager in the namespace.
func (w *world) open(ns string) *Manager {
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
