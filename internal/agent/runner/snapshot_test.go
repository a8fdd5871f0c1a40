package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/reconcile"
)

func TestRunnerWakesLoopOnlyForChanges(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	write(t, file, fmt.Sprint(os.Getpid()))
	synctest.Test(t, func(t *testing.T) {
		m := newFakeDriver()
		var wakes atomic.Int64
		r := newTestRunner(probedService(file), m, discard(), func() { wakes.Add(1) })
		defer r.Close()
		woken := func(what string) {
			t.Helper()
			synctest.Wait()
			if wakes.Swap(0) == 0 {
				t.Errorf("%s, and nobody is woken", what)
			}
			gather(r, reconcile.ClusterView{})
		}
		woken("it was looked at for the first time")
		perform(r, reconcile.ActStart)
		woken("it was started")
		advanceTime(5 * time.Second) // Wait for the probes to pass.
		gather(r, reconcile.ClusterView{})
		wakes.Store(0)
		asked := m.statusCalls.Load()
		advanceTime(time.Minute)
		asked = m.statusCalls.Load() - asked
		if asked < 10 {
			t.Fatalf("the machine was asked %d times in a minute", asked)
		}
		if n := wakes.Swap(0); n != 0 {
			t.Errorf("%d wakes in a minute without news", n)
		}
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		advanceTime(5 * time.Second)
		woken("its probe fails")
		m.set(false, false)
		woken("it ended")
	})
}

func TestChangeAfterObservationWakesLoop(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, m *fakeDriver, r *Runner) {
		woken := false
		withLock(r, func() { r.cfg.Wake = func() { woken = true } })
		gather(r, reconcile.ClusterView{})
		if woken {
			t.Fatal("a look wakes")
		}
		m.mu.Lock()
		m.running = true
		m.mu.Unlock()
		r.pollOnce()
		if !woken {
			t.Error("what was found after the look wakes nobody")
		}
	})
}

// Aligned queries can share one address listing from the kernel.
func TestVIPStatusQueriesAreAligned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // The fake clock starts at midnight.
		if d := fallbackPollDelay(true); d != statusInterval {
			t.Errorf("at the instant itself the next one is due in %v", d)
		}
		advanceTime(1234 * time.Millisecond)
		due := time.Now().Add(fallbackPollDelay(true))
		advanceTime(3 * time.Second)
		if again := time.Now().Add(fallbackPollDelay(true)); !again.Equal(due) {
			t.Errorf("one is due at %v, the other at %v", due, again)
		}
		if d := fallbackPollDelay(false); d != statusInterval {
			t.Errorf("what is no address is due in %v", d)
		}
	})
}

// A node may boot with a wrong clock, which is corrected when it reaches a time server.
func TestSinceWallFollowsClockCorrection(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, _ *fakeDriver, r *Runner) {
		began := r.Snapshot().SinceWall
		withLock(r, func() { r.stateChange.wall = began.AddDate(-10, 0, 0) }) // The clock was wrong at the state change.
		advanceTime(time.Minute)
		if got := r.Snapshot().SinceWall; !got.Equal(began) {
			t.Errorf("its state began %v too early", began.Sub(got))
		}
	})
}
