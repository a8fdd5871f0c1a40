package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

func TestStartAndStop(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		wantState(t, r, cluster.StateOffline)
		m.start = hang(3*time.Second, nil)
		perform(r, reconcile.ActStart)
		wantState(t, r, cluster.StateOnlinePending)
		perform(r, reconcile.ActStart) // A repeated request must not cause a second start.
		advanceTime(3 * time.Second)
		if snap := wantState(t, r, cluster.StateOnline); !snap.Ready || !snap.Running {
			t.Errorf("online without probes must be healthy: %+v", snap)
		}
		m.stop = hang(2*time.Second, nil)
		perform(r, reconcile.ActStop)
		wantState(t, r, cluster.StateOfflinePending)
		advanceTime(2 * time.Second)
		if snap := wantState(t, r, cluster.StateOffline); snap.Running {
			t.Error("still said to be running")
		}
		wantCalls(t, m, "0s start 7, 3s stop 7")
	})
}

func TestStopWaitsForInterruptedStart(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.start = func(ctx context.Context) error {
			<-ctx.Done()
			time.Sleep(4 * time.Second) // The driver needs this long to undo the start.
			return ctx.Err()
		}
		perform(r, reconcile.ActStart)
		advanceTime(time.Second)
		perform(r, reconcile.ActStop)
		wantState(t, r, cluster.StateOfflinePending)
		advanceTime(10 * time.Second)
		wantState(t, r, cluster.StateOffline)
		wantCalls(t, m, "0s start 7, 5s start ends, 5s stop 7")
	})
}

// The start ignores its cancellation and completes after the first kill. Only the second kill proves that
// nothing is running (S2).
func TestKillIsRepeatedAfterHungStart(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.start = hang(5*time.Second, nil)
		perform(r, reconcile.ActStart)
		advanceTime(time.Second)
		perform(r, reconcile.ActKill)
		perform(r, reconcile.ActStart) // A kill takes precedence over later requests.
		perform(r, reconcile.ActStop)
		advanceTime(2 * time.Second)
		if snap := wantState(t, r, cluster.StateOfflinePending); snap.Action != reconcile.ActKill {
			t.Errorf("doing %q before the start is gone: the kill is not proven yet", snap.Action)
		}
		advanceTime(10 * time.Second)
		wantState(t, r, cluster.StateOffline)
		wantCalls(t, m, "0s start 7, 1s kill, 5s kill")
		if m.isRunning() {
			t.Error("the service came up behind the kill")
		}
	})
}

func TestKillInterruptsStop(t *testing.T) {
	withRunner(t, service(), func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.stop = untilCancelled
		perform(r, reconcile.ActStop)
		advanceTime(time.Second)
		perform(r, reconcile.ActKill)
		advanceTime(time.Second)
		wantState(t, r, cluster.StateOffline)
		wantCalls(t, m, "0s stop 7, 1s kill, 1s kill")
	})
}

func TestStopTimeoutEscalatesToKill(t *testing.T) {
	withRunner(t, service(), func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.stop = untilCancelled
		perform(r, reconcile.ActStop)
		advanceTime(time.Minute)
		wantState(t, r, cluster.StateOffline)
		wantCalls(t, m, "0s stop 7, 1m0s kill")
	})
}

// During a shutdown, Windows may refuse the stop and every status query. The group is released if the kill succeeds.
func TestKillNeedsNoStatus(t *testing.T) {
	withRunner(t, service(), func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		refusal := errors.New("a system shutdown is in progress")
		m.stop = hang(0, refusal)
		m.setStatusHook(func(context.Context) (resources.Status, error) { return resources.Status{}, refusal })
		advanceTime(2 * statusInterval)
		wantState(t, r, cluster.StateOnline)

		perform(r, reconcile.ActStop)
		wantCalls(t, m, "10s stop 7, 10s kill")
		for range 2 {
			if snap := wantState(t, r, cluster.StateOffline); snap.Running || !snap.Blocked.IsZero() {
				t.Errorf("the service still holds its group: %+v", snap)
			}
			advanceTime(time.Minute)
		}
	})
}

func TestFailedStopEscalatesToKill(t *testing.T) {
	withRunner(t, service(), func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.stop = hang(0, errors.New("no such verb"))
		perform(r, reconcile.ActStop)
		wantState(t, r, cluster.StateOffline)
		wantCalls(t, m, "0s stop 7, 0s kill")
	})
}

func TestHungStopIsAbandoned(t *testing.T) {
	withRunner(t, service(), func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.stop = hang(time.Hour, errors.New("at last"))
		perform(r, reconcile.ActStop)
		advanceTime(time.Minute + deadlockTimeout)
		wantState(t, r, cluster.StateOffline)
		wantCalls(t, m, "0s stop 7, 1m30s kill")
		advanceTime(time.Hour) // Let the abandoned call return.
	})
}

func TestHungStartFails(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.start = hang(3*time.Minute, errors.New("at last"))
		perform(r, reconcile.ActStart)
		advanceTime(time.Minute + deadlockTimeout)
		snap := wantState(t, r, cluster.StateFailed)
		if want := "the operation is stuck and was abandoned after 1m30s"; snap.Failure.Args["error"] != want {
			t.Errorf("failure %q, want %q", snap.Failure, want)
		}
		advanceTime(3 * time.Minute)
	})
}

func TestUnconfirmedKillBlocksUntilRetrySucceeds(t *testing.T) {
	withRunner(t, service(), func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.kill = hang(0, errors.New("process 12 is in state D"))
		perform(r, reconcile.ActKill)
		snap := wantState(t, r, cluster.StateOfflinePending)
		if want := "process 12 is in state D"; snap.Blocked.Args["error"] != want || !snap.Running {
			t.Errorf("blocked %q, running %v", snap.Blocked, snap.Running)
		}
		advanceTime(killRetryDelay)
		if snap := r.Snapshot(); snap.Blocked.IsZero() || !snap.Running || snap.Action != "" {
			t.Errorf("after the attempt: %+v", snap)
		}
		m.kill = nil
		perform(r, reconcile.ActKill)
		if snap := wantState(t, r, cluster.StateOffline); !snap.Blocked.IsZero() || snap.Running {
			t.Errorf("after a kill that was proven: %+v", snap)
		}
		wantCalls(t, m, "0s kill, 1s kill")
	})
}

func TestHungKillBlocksAfterTimeout(t *testing.T) {
	withRunner(t, service(), func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.kill = untilCancelled
		perform(r, reconcile.ActKill)
		advanceTime(minKillTimeout - time.Millisecond)
		if b := r.Snapshot().Blocked; !b.IsZero() {
			t.Errorf("blocked early: %s", b)
		}
		advanceTime(time.Millisecond)
		if b := r.Snapshot().Blocked; b.IsZero() {
			t.Error("not blocked although its time has expired")
		}
		advanceTime(killRetryDelay)
	})
}

func TestVanishedServiceFails(t *testing.T) {
	for name, c := range map[string]struct {
		failed bool
		want   catalog.Code
	}{"silently": {false, catalog.NoLongerRunning}, "with an error": {true, catalog.ExitedUnexpectedly}} {
		t.Run(name, func(t *testing.T) {
			withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
				perform(r, reconcile.ActStart)
				advanceTime(time.Second)
				m.set(false, c.failed)
				synctest.Wait()
				snap := wantState(t, r, cluster.StateFailed)
				if snap.Failure.Code != c.want || snap.Running || !snap.FailedAt.Equal(time.Now()) {
					t.Errorf("got %+v, want failure %q now", snap, c.want)
				}
				r.Perform(reconcile.Action{Kind: reconcile.ActStart, Restart: true})
				synctest.Wait()
				if snap := wantState(t, r, cluster.StateOnline); len(snap.Restarts) != 1 {
					t.Errorf("restarts: %v", snap.Restarts)
				}
				m.set(false, c.failed)
				synctest.Wait()
				sendView(r, reconcile.ClusterView{NotOwner: true})
				if snap := wantState(t, r, cluster.StateOffline); len(snap.Restarts) != 1 {
					t.Error("the restarts were forgotten with the failure")
				}
				sendView(r, reconcile.ClusterView{OnlineRequests: 1})
				if snap := r.Snapshot(); len(snap.Restarts) != 0 {
					t.Error("the restarts were kept after a request to bring the resource online")
				}
			})
		})
	}
}

// Another program may remove a virtual IP. The agent restores it without counting a failure.
func TestVanishedVIPIsOnlyOffline(t *testing.T) {
	res := service()
	res.ResourcePolicy.Address = true
	withRunner(t, res, func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.set(false, false)
		synctest.Wait()
		wantState(t, r, cluster.StateOffline)
	})
}

func TestAdoptedServiceIsExpectedToKeepRunning(t *testing.T) {
	withRunner(t, service(), func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		wantState(t, r, cluster.StateOnline)
		wantCalls(t, m, "")
		m.set(false, false)
		synctest.Wait()
		wantState(t, r, cluster.StateFailed)
	})
}

func TestProbesFollowResourceLifecycle(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid") // The probe passes while this file exists.
	write(t, file, fmt.Sprint(os.Getpid()))
	res := service()
	res.Probes = []health.Spec{{Name: "proc", Kind: health.KindProcess, PIDFile: file, Interval: time.Second,
		Timeout: time.Second, Fall: 2, Rise: 1}}
	probing := func(r *Runner) bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.probes.prober != nil
	}
	withRunner(t, res, func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		// An adopted service is online, but it is not healthy until its probe has passed.
		if snap := wantState(t, r, cluster.StateOnline); snap.Ready || !probing(r) {
			t.Errorf("before the first probe: %+v", snap)
		}
		advanceTime(2 * time.Second)
		if snap := wantState(t, r, cluster.StateOnline); !snap.Ready || snap.Health != cluster.HealthHealthy {
			t.Errorf("after the first probe: %+v", snap)
		}
		perform(r, reconcile.ActStop)
		advanceTime(time.Second)
		if snap := wantState(t, r, cluster.StateOffline); probing(r) || snap.Health != "" {
			t.Errorf("stopped, and still probed: %+v", snap)
		}
		remove(t, file)
		perform(r, reconcile.ActStart)
		advanceTime(10 * time.Second)
		if snap := wantState(t, r, cluster.StateOnlinePending); snap.Ready || snap.Health != cluster.HealthStarting {
			t.Errorf("started, and its probe does not pass yet: %+v", snap)
		}
		write(t, file, fmt.Sprint(os.Getpid()))
		advanceTime(startupPollInterval)
		if snap := wantState(t, r, cluster.StateOnline); !snap.Ready {
			t.Errorf("its probe passes now: %+v", snap)
		}
		remove(t, file)
		advanceTime(time.Second)
		if snap := wantState(t, r, cluster.StateOnline); !snap.Ready || len(snap.SuspectProbes) != 1 {
			t.Errorf("one failure of two: %+v", snap)
		}
		advanceTime(time.Second)
		if snap := wantState(t, r, cluster.StateFailed); snap.Failure.Code != catalog.ProbesDead || !snap.Running {
			t.Errorf("condemned by its probe: %+v", snap)
		}
		sendView(r, reconcile.ClusterView{NotOwner: true})
		wantState(t, r, cluster.StateFailed) // The failure is kept while the service is running.
		perform(r, reconcile.ActKill)
		sendView(r, reconcile.ClusterView{NotOwner: true})
		wantState(t, r, cluster.StateOffline)
	})
}

func TestStatusErrorKeepsPreviousState(t *testing.T) {
	unknown := func(context.Context) (resources.Status, error) { return resources.Status{}, errors.New("bus is gone") }
	withRunner(t, service(), func(m *fakeDriver) { m.running, m.status = true, unknown },
		func(t *testing.T, m *fakeDriver, r *Runner) {
			if snap := wantState(t, r, cluster.StateInitializing); !snap.Running {
				t.Error("nobody has said yet that nothing runs")
			}
			m.setStatusHook(nil)
			advanceTime(statusInterval)
			wantState(t, r, cluster.StateOnline)
			m.setStatusHook(unknown)
			advanceTime(statusInterval)
			if snap := wantState(t, r, cluster.StateOnline); snap.Detail.String() != "failed to query the status: bus is gone" {
				t.Errorf("the trouble does not show: %+v", snap)
			}
			m.setStatusHook(nil)
			advanceTime(statusInterval)
			if snap := wantState(t, r, cluster.StateOnline); !snap.Detail.IsZero() {
				t.Errorf("the trouble still shows: %+v", snap)
			}
		})
}

func TestHungStatusQueryDoesNotDelayKill(t *testing.T) {
	withRunner(t, service(), func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		hung := make(chan struct{})
		m.setStatusHook(func(context.Context) (resources.Status, error) { <-hung; return resources.Status{}, nil })
		r.Refresh()
		synctest.Wait()
		perform(r, reconcile.ActKill)
		wantCalls(t, m, "0s kill")
		if m.isRunning() {
			t.Error("the kill waits for the question")
		}
		advanceTime(time.Minute)
		snap := r.Snapshot()
		if !strings.HasPrefix(snap.Detail.String(), "failed to query the status: the operation is stuck") {
			t.Errorf("the hang does not show: %+v", snap)
		}
		if snap.Action != "" {
			t.Error("the action never ends")
		}
		close(hung)
		m.setStatusHook(nil)
		advanceTime(time.Minute)
		wantState(t, r, cluster.StateOffline)
	})
}

// The query is sent before the action finishes and returns afterwards, so its result is outdated.
func TestStatusFromBeforeActionIsIgnored(t *testing.T) {
	for name, c := range map[string]struct {
		before bool
		act    reconcile.ActionKind
		want   cluster.ResourceState
	}{
		"a start": {false, reconcile.ActStart, cluster.StateOnline},
		"a stop":  {true, reconcile.ActStop, cluster.StateOffline},
		"a kill":  {true, reconcile.ActKill, cluster.StateOffline},
	} {
		t.Run(name, func(t *testing.T) {
			withRunner(t, service(), func(m *fakeDriver) { m.running = c.before }, func(t *testing.T, m *fakeDriver, r *Runner) {
				slow := true
				m.setStatusHook(func(context.Context) (resources.Status, error) {
					st := resources.Status{Running: m.isRunning()}
					if slow {
						slow = false
						time.Sleep(3 * time.Second)
					}
					return st, nil
				})
				r.Refresh()
				synctest.Wait()
				perform(r, c.act)
				wantState(t, r, c.want)
				advanceTime(3 * time.Second)
				snap := wantState(t, r, c.want)
				if !snap.Failure.IsZero() || snap.Running != (c.want == cluster.StateOnline) {
					t.Errorf("an old answer was believed: %+v", snap)
				}
			})
		})
	}
}

func TestWatchIsReopenedWithBackoff(t *testing.T) {
	withRunner(t, service(), func(m *fakeDriver) { m.watch = hang(0, errors.New("bus is gone")) },
		func(t *testing.T, m *fakeDriver, r *Runner) {
			advanceTime(2 * time.Second)
			wantCalls(t, m, "100ms watch, 300ms watch, 700ms watch, 1.5s watch")
		})
}

func TestCloseCancelsStartAndLeavesServiceRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeDriver()
		m.running = true
		r := newTestRunner(service(), m, discard(), func() {})
		synctest.Wait()
		r.Close()
		if !m.isRunning() {
			t.Error("the end of the agent ended the service")
		}
		m = newFakeDriver()
		m.start = untilCancelled
		r = newTestRunner(service(), m, discard(), func() {})
		synctest.Wait()
		perform(r, reconcile.ActStart)
		before := time.Now()
		r.Close()
		perform(r, reconcile.ActKill) // A closed Runner ignores actions.
		wantCalls(t, m, "0s watch, 0s start 7, 0s start ends")
		if took := time.Since(before); took > 0 {
			t.Errorf("took %v", took)
		}
	})
}

func TestCloseAbandonsHungDriver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeDriver()
		m.start = hang(time.Hour, nil)
		r := newTestRunner(service(), m, discard(), func() {})
		perform(r, reconcile.ActStart)
		before := time.Now()
		r.Close()
		if took := time.Since(before); took > deadlockTimeout {
			t.Errorf("took %v, want at most %v", took, deadlockTimeout)
		}
		time.Sleep(time.Hour) // Let the abandoned call return.
	})
}

func TestEachEscalationIsRecordedOnce(t *testing.T) {
	withRunner(t, service(), func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		var history stepRecorder
		withLock(r, func() { r.cfg.Record = history.record })
		noted := func() (out []string) {
			for _, step := range history.recorded() {
				out = append(out, fmt.Sprintf("%s %s/%s: %s", step.Kind, step.Group, step.Resource, step.Why))
			}
			return out
		}
		m.stop, m.kill = untilCancelled, hang(0, errors.New("process 12 is in state D"))
		perform(r, reconcile.ActStop)
		advanceTime(time.Minute)
		if snap := r.Snapshot(); snap.Detail.Code != catalog.StopUnconfirmed {
			t.Errorf("detail %q", snap.Detail)
		}
		advanceTime(killRetryDelay)
		perform(r, reconcile.ActKill)
		advanceTime(killRetryDelay)
		m.kill = nil
		perform(r, reconcile.ActKill)
		advanceTime(killRetryDelay)
		want := []string{"kill web/svc: context deadline exceeded", "blocked web/svc: process 12 is in state D",
			"cleared web/svc: "}
		if got := noted(); !slices.Equal(got, want) {
			t.Errorf("noted %q\nwant  %q", got, want)
		}
		perform(r, reconcile.ActStart)
		m.stop = nil
		perform(r, reconcile.ActStop)
		if n := len(noted()); n != 3 {
			t.Errorf("a stop that succeeded is noted: %q", noted())
		}
	})
}

func TestDeadlockTimeoutIsConfigurable(t *testing.T) {
	res := service()
	res.DeadlockTimeout = 5 * time.Second
	withRunner(t, res, nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		m.start = hang(3*time.Minute, errors.New("at last"))
		perform(r, reconcile.ActStart)
		advanceTime(time.Minute + 5*time.Second)
		if snap := wantState(t, r, cluster.StateFailed); snap.Failure.String() !=
			"failed to start: the operation is stuck and was abandoned after 1m5s" {
			t.Errorf("failure %q", snap.Failure)
		}
		advanceTime(3 * time.Minute)
	})
}
