package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/resources"
)

// The main process has ended and a child of it runs on: until that is killed nobody else may start the service (S2).
func TestWhatAFailedServiceLeftCountsAsRunning(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
		do(r, reconcile.ActStart)
		left := resources.Status{Failed: true, Leftovers: true, Detail: "1 process is left"}
		m.answer(func(context.Context) (resources.Status, error) { return left, nil })
		r.Refresh()
		synctest.Wait()
		if lr := wantState(t, r, cluster.StateFailed); !lr.Running {
			t.Errorf("got %+v, want it to count as running", lr)
		}
		tell(r, reconcile.ClusterView{NewRound: true}) // a new round, or a group that has moved away
		if lr := wantState(t, r, cluster.StateFailed); !lr.Running {
			t.Errorf("forgotten with a process that is left: %+v", lr)
		}
		m.answer(nil)
		do(r, reconcile.ActKill)
		if lr := r.Snapshot(); lr.Running {
			t.Errorf("after the kill: %+v", lr)
		}
		wantLog(t, m, "0s start 7, 0s kill")
	})
}

// A person stopped the service in order: it has not failed, and an order to bring it online that came later takes it
// back.
func TestAStopByHandIsNoFailure(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
		do(r, reconcile.ActStart)
		tell(r, reconcile.ClusterView{OnlineRequests: 3})
		m.answer(func(context.Context) (resources.Status, error) { return resources.Status{ManualStop: true}, nil })
		r.Refresh()
		synctest.Wait()
		tell(r, reconcile.ClusterView{OnlineRequests: 3})
		if lr := wantState(t, r, cluster.StateOffline); !lr.StoppedManually || lr.Failure != "" {
			t.Errorf("got %+v, want a stop by hand", lr)
		}
		tell(r, reconcile.ClusterView{OnlineRequests: 4})
		if lr := wantState(t, r, cluster.StateOffline); lr.StoppedManually {
			t.Errorf("after the order to bring it online: %+v", lr)
		}
		m.answer(nil)
		do(r, reconcile.ActStart)
		wantState(t, r, cluster.StateOnline)
	})
}

// A unit that is masked where it is to start makes the node no target; unmasked, the resource begins anew.
func TestACauseThatIsGoneEndsTheFailure(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
		m.answer(func(context.Context) (resources.Status, error) {
			return resources.Status{Failed: true, Ineligible: "unit x is masked"}, nil
		})
		r.Refresh()
		synctest.Wait()
		if lr := wantState(t, r, cluster.StateFailed); lr.Ineligible == "" {
			t.Errorf("got %+v, want it unfit", lr)
		}
		m.answer(nil)
		r.Refresh()
		synctest.Wait()
		if lr := wantState(t, r, cluster.StateOffline); lr.Ineligible != "" || lr.Failure != "" {
			t.Errorf("after the cause is gone: %+v", lr)
		}
	})
}

// informed is a machine on which something stands against the service for a while.
type informed struct {
	*machine
	over atomic.Bool
}

func (i *informed) Inform(lr reconcile.Resource) reconcile.Resource {
	if !i.over.Load() {
		lr.Ineligible = "in use by another machine"
	}
	return lr
}

func (i *informed) Overcome() bool { return i.over.Load() }

// Where the driver sees that the cause of a failure has ended the resource starts again as if nothing had been.
func TestAFailureThatIsOvercomeIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drv := &informed{machine: newMachine()}
		drv.start = hang(0, errors.New("in use"))
		r := observe(service(), drv, discard(), func() {})
		defer r.Close()
		synctest.Wait()
		r.Perform(reconcile.Action{Kind: reconcile.ActStart, Restart: true})
		synctest.Wait()
		look(r)
		if lr := wantState(t, r, cluster.StateFailed); lr.Ineligible == "" || len(lr.Restarts) != 1 {
			t.Errorf("%+v", lr)
		}
		drv.over.Store(true)
		look(r)
		if lr := wantState(t, r, cluster.StateOffline); lr.Failure != "" || len(lr.Restarts) != 0 || lr.Ineligible != "" {
			t.Errorf("left of it: %+v", lr)
		}
	})
}

// A check that cannot run says nothing about the service: people are warned, and nothing fails.
func TestABrokenCheckWarnsAndMovesNothing(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	write(t, file, fmt.Sprint(os.Getpid()))
	res := probed(file) // results of a probe that the resource does not have would count for nothing
	res.Probes[0].Name = "page"
	inBubble(t, res, func(m *machine) { m.running = true }, func(t *testing.T, _ *machine, r *Runner) {
		look(r)
		settle(2 * time.Second)
		for range 5 {
			r.result(health.Result{Probe: "page", Outcome: health.Skip, Broken: true, Detail: "exit code 127"})
		}
		wantState(t, r, cluster.StateOnline)
		if w := strings.Join(r.complaints(), "\n"); !strings.Contains(w,
			"The probe page of resource svc says nothing about the service: exit code 127") {
			t.Errorf("warnings: %q", w)
		}
		r.result(health.Result{Probe: "page", Outcome: health.Fail})
		if w := r.complaints(); len(w) > 0 {
			t.Errorf("after it was corrected: %q", w)
		}
	})
}

// The unit fails before its main process runs: systemd still says that it was stopped by hand, and the start has
// failed all the same.
func TestAStartThatFailsAfterAStopByHandIsAFailure(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
		m.answer(func(context.Context) (resources.Status, error) { return resources.Status{ManualStop: true}, nil })
		tell(r, reconcile.ClusterView{OnlineRequests: 3})
		r.Refresh()
		synctest.Wait()
		tell(r, reconcile.ClusterView{OnlineRequests: 4})
		m.start = hang(0, errors.New("result exit-code"))
		do(r, reconcile.ActStart)
		settle(statusEvery)
		if lr := wantState(t, r, cluster.StateFailed); lr.Failure != "start: result exit-code" {
			t.Errorf("failure %q", lr.Failure)
		}
	})
}

// Somebody else's start that never ends, as systemd's of before a restart of the agent, fails as one of the cluster's
// would.
func TestWhatIsPendingWithoutAnActionFailsInTime(t *testing.T) {
	inBubble(t, service(), func(m *machine) {
		m.status = func(context.Context) (resources.Status, error) {
			return resources.Status{Pending: true, Detail: "activating (start)"}, nil
		}
	}, func(t *testing.T, m *machine, r *Runner) {
		settle(r.Resource.PendingTimeout - time.Second)
		wantState(t, r, cluster.StateOnlinePending)
		settle(time.Second + statusEvery)
		if lr := wantState(t, r, cluster.StateFailed); !lr.Running ||
			lr.Failure != "not done after 1m0s (pending_timeout): activating (start)" {
			t.Errorf("got %+v, want it failed and to be killed", lr)
		}
	})
}

// A start that the end of the lease prevented says nothing about the service.
func TestAStartWithoutALeaseIsNoFailure(t *testing.T) {
	for name, c := range map[string]struct {
		leased bool
		start  error
	}{"before it": {false, nil}, "during it": {true, fmt.Errorf("adding 198.18.0.100: %w", resources.ErrNoLease)}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
				locked(r, func() { r.HoldsLease, m.start = func() bool { return c.leased }, hang(0, c.start) })
				do(r, reconcile.ActStart)
				if lr := wantState(t, r, cluster.StateOffline); lr.Failure != "" {
					t.Errorf("failure %q", lr.Failure)
				}
			})
		})
	}
}

// A script has only its stop command, which may need longer than the stop budget while the lease lives.
func TestTheKillOfAScriptHasTimeWhileTheLeaseLives(t *testing.T) {
	for name, c := range map[string]struct {
		kind   resources.Kind
		needs  time.Duration
		leased time.Duration
		gone   time.Duration // 0: it is not proven gone at the first try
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
			inBubble(t, res, func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
				begun := time.Now()
				locked(r, func() { r.HoldsLease = func() bool { return time.Since(begun) < c.leased } })
				m.kill = func(ctx context.Context) error {
					select {
					case <-ctx.Done():
						return ctx.Err()
					case <-time.After(c.needs - time.Since(begun)):
						return nil
					}
				}
				do(r, reconcile.ActKill)
				for r.Snapshot().Action != "" && r.Snapshot().Blocked == "" {
					settle(leaseLook)
				}
				took, blocked := time.Since(begun), r.Snapshot().Blocked
				limit := min(slowEnd, c.leased+res.StopBudget)
				if c.kind == resources.KindScript {
					limit = min(res.PendingTimeout, c.leased+res.StopBudget)
				}
				if c.gone > 0 && (blocked != "" || took != c.gone) || c.gone == 0 && (blocked == "" || took > limit+leaseLook) {
					t.Errorf("after %v: blocked %q", took, blocked)
				}
				settle(killRetry)
			})
		})
	}
}

// The words of a service say more than its exit status. They come after the failure, which waits for nobody.
func TestTheLastWordsOfAServiceAreShown(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
		r.Examiner = &examiner{words: func(failure string) string {
			if !strings.HasPrefix(failure, "ended unexpectedly") {
				t.Error(failure)
			}
			return "address already in use"
		}}
		var steps []cluster.Step
		r.Record = func(s cluster.Step) { steps = append(steps, s) }
		do(r, reconcile.ActStart)
		m.set(false, true)
		synctest.Wait()
		if lr := wantState(t, r, cluster.StateFailed); !strings.HasSuffix(lr.Detail,
			", which says: address already in use") {
			t.Error(lr.Detail)
		}
		if len(steps) != 1 || steps[0].Kind != cluster.StepLastOutput {
			t.Errorf("for the history: %+v", steps)
		}
		do(r, reconcile.ActStart)
		if lr := wantState(t, r, cluster.StateOnline); strings.Contains(lr.Detail, "says") {
			t.Error(lr.Detail)
		}
	})
}
