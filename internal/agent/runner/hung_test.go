package runner

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// If the resource stayed in the state "initializing", its group would never fail over.
func TestFailedStartIsReportedWithoutStatus(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		wantState(t, r, cluster.StateOffline)
		silent := errors.New("systemd does not answer")
		m.start = func(context.Context) error { return silent }
		m.setStatusHook(func(context.Context) (resources.Status, error) { return resources.Status{}, silent })
		perform(r, reconcile.ActStart)
		advanceTime(time.Minute)
		wantState(t, r, cluster.StateFailed)
	})
}

// Each call that hangs in the kernel, as on a network file system without its server, holds a thread and a
// process. Without a limit, the Go runtime would terminate the agent at 10,000 threads.
func TestHungDriverCallsAreLimited(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		back := make(chan struct{})
		var hang atomic.Int64
		m.setStatusHook(func(context.Context) (resources.Status, error) {
			hang.Add(1)
			defer hang.Add(-1)
			<-back
			return resources.Status{Running: true}, nil
		})
		advanceTime(24 * time.Hour)
		if n := hang.Load(); n == 0 || n > maxPendingCalls {
			t.Errorf("%d calls hang after a day, want %d at most", n, maxPendingCalls)
		}
		if err := r.calls.kill(t.Context(), time.Second); err != nil { // The expiry of a lease relies on this (S2).
			t.Errorf("questions that hang prevent the kill: %v", err)
		}
		close(back)
		advanceTime(time.Minute)
		wantState(t, r, cluster.StateOnline)
	})
}
