package driver

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/resources"
)

// readOnlyUnit is a driver that fails the test if it is started, stopped or killed.
type readOnlyUnit struct {
	runs atomic.Bool
	t    *testing.T
}

func (s *readOnlyUnit) Start(context.Context, uint64) error { s.t.Error("it was started"); return nil }
func (s *readOnlyUnit) Stop(context.Context, uint64) error  { s.t.Error("it was stopped"); return nil }
func (s *readOnlyUnit) Kill(context.Context) error          { s.t.Error("it was killed"); return nil }
func (s *readOnlyUnit) Status(context.Context) (resources.Status, error) {
	return resources.Status{Running: s.runs.Load()}, nil
}

func TestSharedUnitIsOnlyObserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		real := &readOnlyUnit{t: t}
		d, err := wrapShared(func(resources.Spec, *slog.Logger) (resources.Driver, error) { return real, nil })(
			resources.Spec{Unit: "apache2.service"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		runs := func(want bool, when string) {
			t.Helper()
			if st, err := d.Status(t.Context()); err != nil || st.Running != want {
				t.Errorf("%s: running %v (%v), want %v", when, st.Running, err, want)
			}
		}
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := d.Start(short, 1); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a start while nobody runs it: %v", err)
		}
		time.AfterFunc(time.Minute, func() { real.runs.Store(true) })
		if err := d.Start(t.Context(), 1); err != nil {
			t.Error(err)
		}
		runs(true, "started by the other resource")
		if err := errors.Join(d.Stop(t.Context(), 1), d.Kill(t.Context())); err != nil {
			t.Error(err)
		}
		runs(false, "given up")
		if err := d.Start(t.Context(), 2); err != nil {
			t.Error(err)
		}
		runs(true, "used again")
		real.runs.Store(false)
		runs(false, "stopped by the other resource")
	})
}
