package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/incident/incidenttest"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// The main process has exited but a child is still running. No other node may start the service until the
// child is killed (S2).
func TestLeftoverProcessesCountAsRunning(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		perform(r, reconcile.ActStart)
		left := resources.Status{Failed: true, Leftovers: true, Detail: "1 process is left"}
		m.setStatusHook(func(context.Context) (resources.Status, error) { return left, nil })
		r.Refresh()
		synctest.Wait()
		if snap := wantState(t, r, cluster.StateFailed); !snap.Running {
			t.Errorf("got %+v, want it to count as running", snap)
		}
		sendView(r, reconcile.ClusterView{NotOwner: true})
		if snap := wantState(t, r, cluster.StateFailed); !snap.Running {
			t.Errorf("forgotten with a process that is left: %+v", snap)
		}
		m.setStatusHook(nil)
		perform(r, reconcile.ActKill)
		if snap := r.Snapshot(); snap.Running {
			t.Errorf("after the kill: %+v", snap)
		}
		wantCalls(t, m, "0s start 7, 0s kill")
	})
}

// A later request to bring the resource online overrides the manual stop.
func TestManualStopIsNotFailure(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		perform(r, reconcile.ActStart)
		sendView(r, reconcile.ClusterView{OnlineRequests: 3})
		m.setStatusHook(func(context.Context) (resources.Status, error) { return resources.Status{ManualStop: true}, nil })
		r.Refresh()
		synctest.Wait()
		sendView(r, reconcile.ClusterView{OnlineRequests: 3})
		if snap := wantState(t, r, cluster.StateOffline); !snap.StoppedManually || !snap.Failure.IsZero() {
			t.Errorf("got %+v, want a stop by hand", snap)
		}
		sendView(r, reconcile.ClusterView{OnlineRequests: 4})
		if snap := wantState(t, r, cluster.StateOffline); snap.StoppedManually {
			t.Errorf("after the order to bring it online: %+v", snap)
		}
		m.setStatusHook(nil)
		perform(r, reconcile.ActStart)
		wantState(t, r, cluster.StateOnline)
	})
}

// A masked unit makes the node ineligible. Unmasking it resets the resource.
func TestBecomingEligibleClearsFailure(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.setStatusHook(func(context.Context) (resources.Status, error) {
			return resources.Status{Failed: true, Ineligible: "unit x is masked"}, nil
		})
		r.Refresh()
		synctest.Wait()
		if snap := wantState(t, r, cluster.StateFailed); snap.Ineligible == "" {
			t.Errorf("got %+v, want it unfit", snap)
		}
		m.setStatusHook(nil)
		r.Refresh()
		synctest.Wait()
		if snap := wantState(t, r, cluster.StateOffline); snap.Ineligible != "" || !snap.Failure.IsZero() {
			t.Errorf("after the cause is gone: %+v", snap)
		}
	})
}

// conflictDriver reports an address conflict until resolved is set.
type conflictDriver struct {
	*fakeDriver
	resolved atomic.Bool
}

func (i *conflictDriver) AddEligibility(snap reconcile.Resource) reconcile.Resource {
	if !i.resolved.Load() {
		snap.Ineligible = "in use by another machine"
	}
	return snap
}

func (i *conflictDriver) TakeCauseResolved() bool { return i.resolved.Load() }

func TestResolvedCauseClearsFailureAndRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drv := &conflictDriver{fakeDriver: newFakeDriver()}
		drv.start = hang(0, errors.New("in use"))
		r := newTestRunner(service(), drv, discard(), func() {})
		defer r.Close()
		synctest.Wait()
		r.Perform(reconcile.Action{Kind: reconcile.ActStart, Restart: true})
		synctest.Wait()
		sendDefaultView(r)
		if snap := wantState(t, r, cluster.StateFailed); snap.Ineligible == "" || len(snap.Restarts) != 1 {
			t.Errorf("%+v", snap)
		}
		drv.resolved.Store(true)
		sendDefaultView(r)
		if snap := wantState(t, r, cluster.StateOffline); !snap.Failure.IsZero() || len(snap.Restarts) != 0 || snap.Ineligible != "" {
			t.Errorf("left of it: %+v", snap)
		}
	})
}

// A probe that cannot run says nothing about the service.
func TestBrokenProbeOnlyWarns(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	write(t, file, fmt.Sprint(os.Getpid()))
	res := probedService(file) // Results count only for a configured probe.
	res.Probes[0].Name = "page"
	withRunner(t, res, func(m *fakeDriver) { m.running = true }, func(t *testing.T, _ *fakeDriver, r *Runner) {
		sendDefaultView(r)
		advanceTime(2 * time.Second)
		for range 5 {
			r.handleProbeResult(health.Result{Probe: "page", Outcome: health.Skip, Broken: true, Detail: "exit code 127"})
		}
		wantState(t, r, cluster.StateOnline)
		want := incident.New(catalog.ProbeUnavailable, incident.Subject{Group: "web", Resource: "svc", Name: "page"},
			"error", "exit code 127")
		if got := r.conditions(); len(got) != 1 || !got[0].Equal(want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
		r.handleProbeResult(health.Result{Probe: "page", Outcome: health.Fail})
		if w := incidenttest.Lines(t, r.conditions()); len(w) > 0 {
			t.Errorf("after it was corrected: %q", w)
		}
	})
}

// The unit fails before its main process runs, so systemd still reports the earlier manual stop.
func TestFailedStartAfterManualStopIsFailure(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.setStatusHook(func(context.Context) (resources.Status, error) { return resources.Status{ManualStop: true}, nil })
		sendView(r, reconcile.ClusterView{OnlineRequests: 3})
		r.Refresh()
		synctest.Wait()
		sendView(r, reconcile.ClusterView{OnlineRequests: 4})
		m.start = hang(0, errors.New("result exit-code"))
		perform(r, reconcile.ActStart)
		advanceTime(statusInterval)
		if snap := wantState(t, r, cluster.StateFailed); snap.Failure.Args["error"] != "result exit-code" {
			t.Errorf("failure %q", snap.Failure)
		}
	})
}

// A start that the agent did not initiate, for example one from before its restart, also has to finish within
// pending_timeout.
func TestExternalStartTimesOut(t *testing.T) {
	withRunner(t, service(), func(m *fakeDriver) {
		m.status = func(context.Context) (resources.Status, error) {
			return resources.Status{Pending: true, Detail: "activating (start)"}, nil
		}
	}, func(t *testing.T, m *fakeDriver, r *Runner) {
		advanceTime(r.cfg.Resource.PendingTimeout - time.Second)
		wantState(t, r, cluster.StateOnlinePending)
		advanceTime(time.Second + statusInterval)
		if snap := wantState(t, r, cluster.StateFailed); !snap.Running ||
			!snap.Failure.Equal(catalog.New(catalog.PendingTimedOut, "timeout", time.Minute, "status", "activating (start)")) {
			t.Errorf("got %+v, want it failed and to be killed", snap)
		}
	})
}

func TestStartWithoutLeaseIsNotFailure(t *testing.T) {
	for name, c := range map[string]struct {
		leased bool
		start  error
	}{"before it": {false, nil}, "during it": {true, fmt.Errorf("adding 198.18.0.100: %w", resources.ErrNoLease)}} {
		t.Run(name, func(t *testing.T) {
			withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
				withLock(r, func() { r.cfg.Leases, m.start = leasedIf(func() bool { return c.leased }), hang(0, c.start) })
				perform(r, reconcile.ActStart)
				if snap := wantState(t, r, cluster.StateOffline); !snap.Failure.IsZero() {
					t.Errorf("failure %q", snap.Failure)
				}
			})
		})
	}
}

// A script has only its stop command, which may take longer than the kill timeout while the lease is valid.
func TestKillTimeoutDependsOnDriverAndLease(t *testing.T) {
	for name, c := range map[string]struct {
		kind   resources.Kind
		needs  time.Duration
		leased time.Duration
		gone   time.Duration // when the kill is confirmed; 0 if the first attempt times out
	}{
		"a script":                         {resources.KindScript, 5 * time.Second, time.Hour, 5 * time.Second},
		"a unit":                           {resources.KindSystemd, 6 * time.Second, time.Hour, 0},
		"a large JVM":                      {resources.KindSystemd, 3 * time.Second, time.Hour, 3 * time.Second},
		"a unit without a lease":           {resources.KindSystemd, 3 * time.Second, 0, 0},
		"a script at the end of the lease": {resources.KindScript, 5 * time.Second, 2 * time.Second, 0},
		"a script for ever":                {resources.KindScript, time.Hour, time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			res := service()
			res.Spec.Kind = c.kind
			withRunner(t, res, func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
				begun := time.Now()
				withLock(r, func() { r.cfg.Leases = leasedIf(func() bool { return time.Since(begun) < c.leased }) })
				m.kill = func(ctx context.Context) error {
					select {
					case <-ctx.Done():
						return ctx.Err()
					case <-time.After(c.needs - time.Since(begun)):
						return nil
					}
				}
				perform(r, reconcile.ActKill)
				for r.Snapshot().Action != "" && r.Snapshot().Blocked.IsZero() {
					advanceTime(leaseCheckInterval)
				}
				took, blocked := time.Since(begun), r.Snapshot().Blocked
				limit := min(minKillTimeout, c.leased+res.KillTimeout)
				if c.kind == resources.KindScript {
					limit = min(res.PendingTimeout, c.leased+res.KillTimeout)
				}
				if c.gone > 0 && (!blocked.IsZero() || took != c.gone) || c.gone == 0 && (blocked.IsZero() || took > limit+leaseCheckInterval) {
					t.Errorf("after %v: blocked %q", took, blocked)
				}
				advanceTime(killRetryDelay)
			})
		})
	}
}

func TestLogOfFailedServiceStaysOutOfHistory(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		examiner := &fakeExaminer{}
		r.cfg.Examiner = examiner
		r.cfg.Record = func(s cluster.Step) { t.Errorf("for the history: %+v", s) }
		perform(r, reconcile.ActStart)
		m.set(false, true)
		synctest.Wait()
		wantState(t, r, cluster.StateFailed)
		if len(examiner.excerpts) != 1 {
			t.Errorf("%d excerpts were saved", len(examiner.excerpts))
		}
	})
}
