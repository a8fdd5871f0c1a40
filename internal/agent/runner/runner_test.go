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
	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/resources"
)

func TestStartAndStopFollowTheMachine(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
		wantState(t, r, cluster.StateOffline)
		m.start = hang(3*time.Second, nil)
		do(r, reconcile.ActStart)
		wantState(t, r, cluster.StateOnlinePending)
		do(r, reconcile.ActStart) // asked again while it is under way: one start
		settle(3 * time.Second)
		if lr := wantState(t, r, cluster.StateOnline); !lr.Healthy || !lr.Running {
			t.Errorf("online without probes must be healthy: %+v", lr)
		}
		m.stop = hang(2*time.Second, nil)
		do(r, reconcile.ActStop)
		wantState(t, r, cluster.StateOfflinePending)
		settle(2 * time.Second)
		if lr := wantState(t, r, cluster.StateOffline); lr.Running {
			t.Error("still said to be running")
		}
		wantLog(t, m, "0s start 7, 3s stop 7")
	})
}

func TestAStopWaitsForTheStartThatItEnds(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
		m.start = func(ctx context.Context) error {
			<-ctx.Done()
			time.Sleep(4 * time.Second) // it takes the driver that long to undo it
			return ctx.Err()
		}
		do(r, reconcile.ActStart)
		settle(time.Second)
		do(r, reconcile.ActStop)
		wantState(t, r, cluster.StateOfflinePending)
		settle(10 * time.Second)
		wantState(t, r, cluster.StateOffline)
		wantLog(t, m, "0s start 7, 5s start ends, 5s stop 7")
	})
}

// The start ignores that it was ended and brings the service up after the first kill. Only the second kill proves that
// nothing runs (S2).
func TestAKillDuringAHungStartKillsAtOnceAndAgainWhenTheStartIsGone(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
		m.start = hang(5*time.Second, nil)
		do(r, reconcile.ActStart)
		settle(time.Second)
		do(r, reconcile.ActKill)
		do(r, reconcile.ActStart) // a kill wins over whatever is asked meanwhile
		do(r, reconcile.ActStop)
		settle(2 * time.Second)
		if lr := wantState(t, r, cluster.StateOfflinePending); lr.Action != reconcile.ActKill {
			t.Errorf("doing %q before the start is gone: the kill is not proven yet", lr.Action)
		}
		settle(10 * time.Second)
		wantState(t, r, cluster.StateOffline)
		wantLog(t, m, "0s start 7, 1s kill, 5s kill")
		if m.isRunning() {
			t.Error("the service came up behind the kill")
		}
	})
}

func TestAKillEndsAStopThatIsInProgress(t *testing.T) {
	inBubble(t, service(), func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
		m.stop = untilCancelled
		do(r, reconcile.ActStop)
		settle(time.Second)
		do(r, reconcile.ActKill)
		settle(time.Second)
		wantState(t, r, cluster.StateOffline)
		wantLog(t, m, "0s stop 7, 1s kill, 1s kill")
	})
}

func TestAStopThatOverrunsBecomesAKill(t *testing.T) {
	inBubble(t, service(), func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
		m.stop = untilCancelled
		do(r, reconcile.ActStop)
		settle(time.Minute)
		wantState(t, r, cluster.StateOffline)
		wantLog(t, m, "0s stop 7, 1m0s kill")
	})
}

func TestAStopThatFailsBecomesAKill(t *testing.T) {
	inBubble(t, service(), func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
		m.stop = hang(0, errors.New("no such verb"))
		do(r, reconcile.ActStop)
		wantState(t, r, cluster.StateOffline)
		wantLog(t, m, "0s stop 7, 0s kill")
	})
}

func TestADriverThatIgnoresItsBoundIsAbandonedAndKilled(t *testing.T) {
	inBubble(t, service(), func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
		m.stop = hang(time.Hour, errors.New("at last"))
		do(r, reconcile.ActStop)
		settle(time.Minute + deadlockTimeout)
		wantState(t, r, cluster.StateOffline)
		wantLog(t, m, "0s stop 7, 1m30s kill")
		settle(time.Hour) // the driver's own goroutine ends with its call
	})
}

func TestAStartThatHangsFailsAtItsBound(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
		m.start = hang(3*time.Minute, errors.New("at last"))
		do(r, reconcile.ActStart)
		settle(time.Minute + deadlockTimeout)
		lr := wantState(t, r, cluster.StateFailed)
		if want := "start: the call does not return; abandoned after 1m30s"; lr.Failure != want {
			t.Errorf("failure %q, want %q", lr.Failure, want)
		}
		settle(3 * time.Minute)
	})
}

func TestAKillThatCannotBeProvenBlocksUntilOneCan(t *testing.T) {
	inBubble(t, service(), func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
		m.kill = hang(0, errors.New("process 12 is in state D"))
		do(r, reconcile.ActKill)
		lr := wantState(t, r, cluster.StateOfflinePending)
		if want := "cannot be proven stopped: process 12 is in state D"; lr.Blocked != want || !lr.Running {
			t.Errorf("blocked %q, running %v", lr.Blocked, lr.Running)
		}
		settle(killRetry) // before another attempt
		if lr := r.Snapshot(); lr.Blocked == "" || !lr.Running || lr.Action != "" {
			t.Errorf("after the attempt: %+v", lr)
		}
		m.kill = nil
		do(r, reconcile.ActKill)
		if lr := wantState(t, r, cluster.StateOffline); lr.Blocked != "" || lr.Running {
			t.Errorf("after a kill that was proven: %+v", lr)
		}
		wantLog(t, m, "0s kill, 1s kill")
	})
}

func TestAKillThatHangsBlocksWhenALargeProcessWouldHaveEnded(t *testing.T) {
	inBubble(t, service(), func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
		m.kill = untilCancelled
		do(r, reconcile.ActKill)
		settle(slowEnd - time.Millisecond)
		if b := r.Snapshot().Blocked; b != "" {
			t.Errorf("blocked early: %s", b)
		}
		settle(time.Millisecond)
		if b := r.Snapshot().Blocked; b == "" {
			t.Error("not blocked although its time has expired")
		}
		settle(killRetry)
	})
}

func TestAServiceThatVanishesHasFailed(t *testing.T) {
	for name, c := range map[string]struct {
		failed bool
		want   string
	}{"silently": {false, "is not running any more: "}, "with an error": {true, "ended unexpectedly: "}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
				do(r, reconcile.ActStart)
				settle(time.Second)
				m.set(false, c.failed) // the event comes with it
				synctest.Wait()
				lr := wantState(t, r, cluster.StateFailed)
				if lr.Failure != c.want || lr.Running || !lr.FailedAt.Equal(time.Now()) {
					t.Errorf("got %+v, want failure %q now", lr, c.want)
				}
				r.Perform(reconcile.Action{Kind: reconcile.ActStart, Restart: true})
				synctest.Wait()
				if lr := wantState(t, r, cluster.StateOnline); len(lr.Restarts) != 1 {
					t.Errorf("restarts: %v", lr.Restarts)
				}
				m.set(false, c.failed)
				synctest.Wait()
				tell(r, reconcile.ClusterView{NotOwner: true})
				if lr := wantState(t, r, cluster.StateOffline); len(lr.Restarts) != 1 {
					t.Error("the restarts were forgotten with the failure")
				}
				tell(r, reconcile.ClusterView{NewRound: true})
				if lr := r.Snapshot(); len(lr.Restarts) != 0 {
					t.Error("the restarts were kept over a new round")
				}
			})
		})
	}
}

// Somebody may take an address away without anything being ill: it is put back, not counted as a failure.
func TestAnAddressThatVanishesIsOfflineAndHasNotFailed(t *testing.T) {
	res := service()
	res.ResourcePolicy.Address = true
	inBubble(t, res, func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
		m.set(false, false)
		synctest.Wait()
		wantState(t, r, cluster.StateOffline)
	})
}

func TestWhatRunsWhenTheAgentStartsIsTakenAsExpected(t *testing.T) {
	inBubble(t, service(), func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
		wantState(t, r, cluster.StateOnline)
		wantLog(t, m, "")
		m.set(false, false)
		synctest.Wait()
		wantState(t, r, cluster.StateFailed)
	})
}

func TestProbesBeginAndEndWithTheResourceAndSayWhenItIsHealthy(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid") // of a process that the probe looks for
	write(t, file, fmt.Sprint(os.Getpid()))
	res := service()
	res.Probes = []health.Spec{{Name: "proc", Kind: health.KindProcess, PIDFile: file, Interval: time.Second,
		Timeout: time.Second, Fall: 2, Rise: 1}}
	probing := func(r *Runner) bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.probes.prober != nil
	}
	inBubble(t, res, func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
		// Adopted: online, and healthy only when the probe has said so.
		if lr := wantState(t, r, cluster.StateOnline); lr.Healthy || !probing(r) {
			t.Errorf("before the first probe: %+v", lr)
		}
		settle(2 * time.Second)
		if lr := wantState(t, r, cluster.StateOnline); !lr.Healthy || lr.Health != string(health.Healthy) {
			t.Errorf("after the first probe: %+v", lr)
		}
		do(r, reconcile.ActStop)
		settle(time.Second)
		if lr := wantState(t, r, cluster.StateOffline); probing(r) || lr.Health != "" {
			t.Errorf("stopped, and still probed: %+v", lr)
		}
		remove(t, file)
		do(r, reconcile.ActStart)
		settle(10 * time.Second)
		if lr := wantState(t, r, cluster.StateOnlinePending); lr.Ready || lr.Health != string(health.Starting) {
			t.Errorf("started, and its probe does not pass yet: %+v", lr)
		}
		write(t, file, fmt.Sprint(os.Getpid()))
		settle(startingEvery)
		if lr := wantState(t, r, cluster.StateOnline); !lr.Healthy {
			t.Errorf("its probe passes now: %+v", lr)
		}
		remove(t, file)
		settle(time.Second)
		if lr := wantState(t, r, cluster.StateOnline); lr.Healthy || !lr.Ready || lr.Health != string(health.Failing) {
			t.Errorf("one failure of two: %+v", lr)
		}
		settle(time.Second)
		if lr := wantState(t, r, cluster.StateFailed); !strings.HasPrefix(lr.Failure, "dead: ") || !lr.Running {
			t.Errorf("condemned by its probe: %+v", lr)
		}
		tell(r, reconcile.ClusterView{NotOwner: true})
		wantState(t, r, cluster.StateFailed) // it still runs: nothing to forget
		do(r, reconcile.ActKill)
		tell(r, reconcile.ClusterView{NotOwner: true})
		wantState(t, r, cluster.StateOffline)
	})
}

func TestNoAnswerIsNoEvidence(t *testing.T) {
	unknown := func(context.Context) (resources.Status, error) { return resources.Status{}, errors.New("bus is gone") }
	inBubble(t, service(), func(m *machine) { m.running, m.status = true, unknown },
		func(t *testing.T, m *machine, r *Runner) {
			if lr := wantState(t, r, cluster.StateInitializing); !lr.Running {
				t.Error("nobody has said yet that nothing runs")
			}
			m.answer(nil)
			settle(statusEvery)
			wantState(t, r, cluster.StateOnline)
			m.answer(unknown)
			settle(statusEvery)
			if lr := wantState(t, r, cluster.StateOnline); lr.Detail != "status unknown: bus is gone" {
				t.Errorf("the trouble does not show: %+v", lr)
			}
			m.answer(nil)
			settle(statusEvery)
			if lr := wantState(t, r, cluster.StateOnline); lr.Detail != "" {
				t.Errorf("the trouble still shows: %+v", lr)
			}
		})
}

func TestAHungQuestionForTheStatusDoesNotHoldUpAKill(t *testing.T) {
	inBubble(t, service(), func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
		hung := make(chan struct{})
		m.answer(func(context.Context) (resources.Status, error) { <-hung; return resources.Status{}, nil })
		r.Refresh()
		synctest.Wait()
		do(r, reconcile.ActKill)
		wantLog(t, m, "0s kill")
		if m.isRunning() {
			t.Error("the kill waits for the question")
		}
		settle(time.Minute)
		lr := r.Snapshot()
		if !strings.HasPrefix(lr.Detail, "status unknown: the call does not return") {
			t.Errorf("the hang does not show: %+v", lr)
		}
		if lr.Action != "" {
			t.Error("the action never ends")
		}
		close(hung)
		m.answer(nil)
		settle(time.Minute)
		wantState(t, r, cluster.StateOffline)
	})
}

// The question was asked before the action ended, and its answer comes after: it speaks of what was.
func TestAnAnswerFromBeforeAnActionIsNotTakenForTheStateAfterIt(t *testing.T) {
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
			inBubble(t, service(), func(m *machine) { m.running = c.before }, func(t *testing.T, m *machine, r *Runner) {
				slow := true
				m.answer(func(context.Context) (resources.Status, error) {
					st := resources.Status{Running: m.isRunning()}
					if slow {
						slow = false
						time.Sleep(3 * time.Second)
					}
					return st, nil
				})
				r.Refresh()
				synctest.Wait()
				do(r, c.act)
				wantState(t, r, c.want)
				settle(3 * time.Second)
				lr := wantState(t, r, c.want)
				if lr.Failure != "" || lr.Running != (c.want == cluster.StateOnline) {
					t.Errorf("an old answer was believed: %+v", lr)
				}
			})
		})
	}
}

func TestAWatchThatEndsIsOpenedAgainWithGrowingPauses(t *testing.T) {
	inBubble(t, service(), func(m *machine) { m.watch = hang(0, errors.New("bus is gone")) },
		func(t *testing.T, m *machine, r *Runner) {
			settle(2 * time.Second)
			wantLog(t, m, "100ms watch, 300ms watch, 700ms watch, 1.5s watch")
		})
}

func TestCloseLeavesWhatRunsAloneAndEndsAStartInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		m.running = true
		r := observe(service(), m, discard(), func() {})
		synctest.Wait()
		r.Close()
		if !m.isRunning() {
			t.Error("the end of the agent ended the service")
		}
		m = newMachine()
		m.start = untilCancelled
		r = observe(service(), m, discard(), func() {})
		synctest.Wait()
		do(r, reconcile.ActStart)
		before := time.Now()
		r.Close()
		do(r, reconcile.ActKill) // too late for anything
		wantLog(t, m, "0s watch, 0s start 7, 0s start ends")
		if took := time.Since(before); took > 0 {
			t.Errorf("took %v", took)
		}
	})
}

func TestCloseWaitsForAHungDriverNoLongerThanItsBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		m.start = hang(time.Hour, nil)
		r := observe(service(), m, discard(), func() {})
		do(r, reconcile.ActStart)
		before := time.Now()
		r.Close()
		if took := time.Since(before); took > deadlockTimeout {
			t.Errorf("took %v, want at most %v", took, deadlockTimeout)
		}
		time.Sleep(time.Hour) // of the bubble: the driver's call ends
	})
}

// Each step after a stop that did not succeed is noted once, with its reason.
func TestEachStepOfTheEscalationIsNoted(t *testing.T) {
	inBubble(t, service(), func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
		var history steps
		locked(r, func() { r.Record = history.record })
		noted := func() (out []string) {
			for _, step := range history.told() {
				out = append(out, fmt.Sprintf("%s %s/%s: %s", step.Kind, step.Group, step.Resource, step.Why))
			}
			return out
		}
		m.stop, m.kill = untilCancelled, hang(0, errors.New("process 12 is in state D"))
		do(r, reconcile.ActStop)
		settle(time.Minute)
		if lr := r.Snapshot(); lr.Detail != "blocked: a human is needed: cannot be proven stopped: process 12 is in state D" {
			t.Errorf("detail %q", lr.Detail)
		}
		settle(killRetry)
		do(r, reconcile.ActKill)
		settle(killRetry)
		m.kill = nil
		do(r, reconcile.ActKill)
		settle(killRetry)
		want := []string{"kill web/svc: context deadline exceeded", "blocked web/svc: process 12 is in state D",
			"cleared web/svc: a later attempt succeeded"}
		if got := noted(); !slices.Equal(got, want) {
			t.Errorf("noted %q\nwant  %q", got, want)
		}
		do(r, reconcile.ActStart)
		m.stop = nil
		do(r, reconcile.ActStop)
		if n := len(noted()); n != 3 {
			t.Errorf("a stop that succeeded is noted: %q", noted())
		}
	})
}

func TestTheDeadlockTimeoutIsTheResources(t *testing.T) {
	res := service()
	res.DeadlockTimeout = 5 * time.Second
	inBubble(t, res, nil, func(t *testing.T, m *machine, r *Runner) {
		m.start = hang(3*time.Minute, errors.New("at last"))
		do(r, reconcile.ActStart)
		settle(time.Minute + 5*time.Second)
		if lr := wantState(t, r, cluster.StateFailed); lr.Failure !=
			"start: the call does not return; abandoned after 1m5s" {
			t.Errorf("failure %q", lr.Failure)
		}
		settle(3 * time.Minute)
	})
}
