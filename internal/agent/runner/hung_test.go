package runner

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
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

// hungReporter is a driver whose conditions wait for a file server.
type hungReporter struct{ *fakeDriver }

func (hungReporter) Conditions(context.Context) []incident.Condition {
	time.Sleep(time.Hour)
	return nil
}

// L3: the next agent must start before the lease expires, even if the logs of the services are on a silent file server.
func TestHungQueriesDoNotDelayExit(t *testing.T) {
	for name, newDriver := range map[string]func(*fakeDriver) resources.Driver{
		"status": func(m *fakeDriver) resources.Driver {
			m.status = func(context.Context) (resources.Status, error) {
				time.Sleep(time.Hour)
				return resources.Status{}, nil
			}
			return m
		},
		"conditions": func(m *fakeDriver) resources.Driver { return hungReporter{m} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := NewSet(SetConfig{})
				for range 3 {
					s.runners[&reconcile.Instance{}] = newTestRunner(service(), newDriver(newFakeDriver()), discard(), func() {})
				}
				synctest.Wait()

				before := time.Now()
				s.Close()
				if took := time.Since(before); took > time.Second {
					t.Errorf("took %v", took)
				}
				time.Sleep(time.Hour) // Let the abandoned calls return.
			})
		})
	}
}
