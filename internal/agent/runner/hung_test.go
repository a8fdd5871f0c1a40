package runner

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/resources"
)

// It was "initializing" for ever, which is no trouble, and the group stayed.
func TestAFailedStartIsToldThoughTheSystemIsSilent(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
		wantState(t, r, cluster.StateOffline)
		silent := errors.New("systemd does not answer")
		m.start = func(context.Context) error { return silent }
		m.answer(func(context.Context) (resources.Status, error) { return resources.Status{}, silent })
		do(r, reconcile.ActStart)
		settle(time.Minute)
		wantState(t, r, cluster.StateFailed)
	})
}

// Each call that hangs in the kernel, as in a file system whose server is gone, holds a thread of the agent and a
// process. After a weekend the agent had ten thousand threads, and Go ended it.
func TestADriverThatNeverReturnsIsNotCalledForEver(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
		back := make(chan struct{})
		var hang atomic.Int64
		m.answer(func(context.Context) (resources.Status, error) {
			hang.Add(1)
			defer hang.Add(-1)
			<-back
			return resources.Status{Running: true}, nil
		})
		settle(24 * time.Hour)
		if n := hang.Load(); n == 0 || n > callsMost {
			t.Errorf("%d calls hang after a day, want %d at most", n, callsMost)
		}
		if err := r.calls.kill(t.Context(), time.Second); err != nil { // S2: as at the end of the lease
			t.Errorf("questions that hang prevent the kill: %v", err)
		}
		close(back)
		settle(time.Minute)
		wantState(t, r, cluster.StateOnline)
	})
}
