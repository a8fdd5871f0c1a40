package runner

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/health"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// probedService returns a service that has one minute to start, and a probe that passes while the file
// exists.
func probedService(file string) config.Resource {
	res := service()
	res.Probes = []health.Spec{{Name: "proc", Kind: health.KindProcess, PIDFile: file, Interval: time.Second,
		Timeout: time.Second, Fall: 2, Rise: 1}}
	return res
}

// runningFor returns a status hook for a service that was started age ago.
func runningFor(age time.Duration) func(context.Context) (resources.Status, error) {
	since := time.Now().Add(-age)
	return func(context.Context) (resources.Status, error) {
		return resources.Status{Running: true, Since: since}, nil
	}
}

// The agent restarted while the service was starting, so the probes cannot pass yet.
func TestAdoptedStartGetsRemainingGracePeriod(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	adopt := func(m *fakeDriver) { m.running, m.status = true, runningFor(20*time.Second) }
	withRunner(t, probedService(file), adopt, func(t *testing.T, m *fakeDriver, r *Runner) {
		advanceTime(39 * time.Second)
		if snap := wantState(t, r, cluster.StateUnknown); snap.Health != cluster.HealthStarting || snap.Ready ||
			!snap.Failure.IsZero() {
			t.Errorf("59 s of 60 s after its start: %+v", snap)
		}
		if _, end := gather(r, reconcile.ClusterView{}); !end.Equal(time.Now().Add(time.Second)) {
			t.Errorf("its grace ends in %v, want 1s", time.Until(end))
		}
		advanceTime(2 * time.Second)
		sendDefaultView(r)
		wantState(t, r, cluster.StateFailed)
		wantCalls(t, m, "")
	})
	withRunner(t, probedService(file), adopt, func(t *testing.T, m *fakeDriver, r *Runner) {
		advanceTime(30 * time.Second)
		wantState(t, r, cluster.StateUnknown)
		write(t, file, fmt.Sprint(os.Getpid()))
		advanceTime(startupPollInterval)
		if snap := wantState(t, r, cluster.StateOnline); !snap.Ready {
			t.Errorf("it is up: %+v", snap)
		}
	})
}

func TestAdoptedOldServiceGetsNoGracePeriod(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	adopt := func(m *fakeDriver) { m.running, m.status = true, runningFor(time.Hour) }
	withRunner(t, probedService(file), adopt, func(t *testing.T, _ *fakeDriver, r *Runner) {
		wantState(t, r, cluster.StateOnline)
		advanceTime(3 * time.Second)
		wantState(t, r, cluster.StateFailed)
	})
}

// A restart of the agent must not stop the dependents of a recently started service. Stopped dependents must
// not start before the service is known to be up.
func TestAdoptedYoungServiceIsUnknownUntilProbed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	write(t, file, fmt.Sprint(os.Getpid()))
	adopt := func(m *fakeDriver) { m.running, m.status = true, runningFor(20*time.Second) }
	withRunner(t, probedService(file), adopt, func(t *testing.T, _ *fakeDriver, r *Runner) {
		if snap := wantState(t, r, cluster.StateUnknown); !snap.Running || snap.Ready {
			t.Errorf("before the first probe: %+v", snap)
		}
		advanceTime(time.Second)
		if snap := wantState(t, r, cluster.StateOnline); !snap.Ready {
			t.Errorf("after it: %+v", snap)
		}
		remove(t, file)
		advanceTime(2 * time.Second)
		wantState(t, r, cluster.StateFailed) // The grace period ended when the probe first passed.
	})
	withRunner(t, probedService(file), adopt, func(t *testing.T, _ *fakeDriver, r *Runner) { // The file is missing now.
		advanceTime(time.Second) // This is the first of two allowed failures.
		wantState(t, r, cluster.StateUnknown)
	})
}

// systemd may start or replace the service of a hot standby without the agent's involvement.
func TestExternallyStartedServiceGetsGracePeriod(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	write(t, file, fmt.Sprint(os.Getpid()))
	res := probedService(file)
	res.RunOn, res.Exclusive = cluster.RunOnEveryNode, false
	withRunner(t, res, func(m *fakeDriver) { m.running, m.status = true, runningFor(time.Hour) },
		func(t *testing.T, m *fakeDriver, r *Runner) {
			advanceTime(time.Second)
			wantState(t, r, cluster.StateOnline)
			remove(t, file)
			m.setStatusHook(runningFor(0))
			m.set(true, false)
			synctest.Wait()
			advanceTime(50 * time.Second)
			if snap := wantState(t, r, cluster.StateUnknown); snap.Health != cluster.HealthFailing || !snap.Failure.IsZero() {
				t.Errorf("50 s after its start: %+v", snap)
			}
			advanceTime(11 * time.Second)
			sendDefaultView(r)
			wantState(t, r, cluster.StateFailed)
		})
}

func TestGracePeriodCountsFromEndOfOwnStart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	withRunner(t, probedService(file), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.start = hang(30*time.Second, nil)
		perform(r, reconcile.ActStart)
		m.setStatusHook(runningFor(0)) // The process exists immediately, but the start job finishes later.
		advanceTime(30 * time.Second)
		wantState(t, r, cluster.StateOnlinePending)
		advanceTime(59 * time.Second)
		wantState(t, r, cluster.StateOnlinePending)
		advanceTime(2 * time.Second)
		sendDefaultView(r)
		wantState(t, r, cluster.StateFailed)
	})
}
