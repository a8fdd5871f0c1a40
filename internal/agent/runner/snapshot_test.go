package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/reconcile"
)

// A Runner that finds everything as before wakes nobody, however often it asks. Whatever changes does, and that once.
func TestARunnerWakesTheActLoopForNewsOnly(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	write(t, file, fmt.Sprint(os.Getpid()))
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		var wakes atomic.Int64
		r := observe(probed(file), m, discard(), func() { wakes.Add(1) })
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
		do(r, reconcile.ActStart)
		woken("it was started")
		settle(5 * time.Second) // the probes pass
		gather(r, reconcile.ClusterView{})
		wakes.Store(0)
		asked := m.asked.Load()
		settle(time.Minute)
		asked = m.asked.Load() - asked
		if asked < 10 {
			t.Fatalf("the machine was asked %d times in a minute", asked)
		}
		if n := wakes.Swap(0); n != 0 {
			t.Errorf("%d wakes in a minute without news", n)
		}
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		settle(5 * time.Second)
		woken("its probe fails")
		m.set(false, false)
		woken("it ended")
	})
}

// What is seen before a round has ended, and after it had looked, is news.
func TestWhatComesAfterALookIsNews(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, m *machine, r *Runner) {
		woken := false
		locked(r, func() { r.Wake = func() { woken = true } })
		if gather(r, reconcile.ClusterView{}); woken {
			t.Fatal("a look wakes")
		}
		m.mu.Lock()
		m.running = true
		m.mu.Unlock()
		r.refresh()
		if !woken {
			t.Error("what was found after the look wakes nobody")
		}
	})
}

// All addresses of a node look after themselves at the same instants, so that one list of the kernel answers for all.
func TestAddressesAreDueTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // time begins at a whole second of a whole day here
		if d := nextLook(true); d != statusEvery {
			t.Errorf("at the instant itself the next one is due in %v", d)
		}
		settle(1234 * time.Millisecond)
		due := time.Now().Add(nextLook(true))
		settle(3 * time.Second)
		if again := time.Now().Add(nextLook(true)); !again.Equal(due) {
			t.Errorf("one is due at %v, the other at %v", due, again)
		}
		if d := nextLook(false); d != statusEvery {
			t.Errorf("what is no address is due in %v", d)
		}
	})
}

// A machine may boot with a wrong clock, which is set when it reaches a time server.
func TestAClockThatIsSetMakesNoResourceOlder(t *testing.T) {
	inBubble(t, service(), nil, func(t *testing.T, _ *machine, r *Runner) {
		began := r.Snapshot().SinceWall
		locked(r, func() { r.shown.wall = began.AddDate(-10, 0, 0) }) // as the clock was then
		settle(time.Minute)
		if got := r.Snapshot().SinceWall; !got.Equal(began) {
			t.Errorf("its state began %v too early", began.Sub(got))
		}
	})
}
