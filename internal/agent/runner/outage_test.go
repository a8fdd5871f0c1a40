package runner

import (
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

// E1: what clients suffered has an event, also when nothing moved.
func TestAnOutageThatEndsOnTheSpotIsTold(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid") // of a process that the probe looks for
	write(t, file, fmt.Sprint(os.Getpid()))
	res := service()
	res.RunOn = cluster.RunOnEveryNode // it needs no lease to start
	res.Probes = []health.Spec{{Name: "proc", Kind: health.KindProcess, PIDFile: file, Interval: time.Second,
		Timeout: time.Second, Fall: 5, Rise: 1}}
	inBubble(t, res, func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
		var owner atomic.Bool
		owner.Store(true)
		var history, kills steps
		record := func(s cluster.Step) {
			if s.Kind == cluster.StepKilled {
				kills.record(s)
			} else {
				history.record(s)
			}
		}
		locked(r, func() { r.HoldsLease, r.Record = owner.Load, record })
		outage := func(lasts time.Duration) {
			t.Helper()
			remove(t, file)
			settle(lasts)
			if lr := r.Snapshot(); lr.State == cluster.StateFailed {
				do(r, reconcile.ActKill)
				r.Perform(reconcile.Action{Kind: reconcile.ActStart, Restart: true})
			}
			write(t, file, fmt.Sprint(os.Getpid()))
			settle(3 * time.Second)
		}
		want := func(n int, lasted time.Duration, why string) {
			t.Helper()
			steps := history.told()
			if len(steps) != n {
				t.Fatalf("%d are told, want %d: %+v", len(steps), n, steps)
			}
			last := steps[n-1]
			if last.Kind != cluster.StepRecovered || last.Group != "web" || (last.For-lasted).Abs() > time.Second ||
				!strings.Contains(last.Why, why) {
				t.Errorf("got %+v, want %v and %q", last, lasted, why)
			}
		}
		settle(2 * time.Second)
		outage(3 * time.Second)
		want(1, 3*time.Second, "proc")
		outage(3 * time.Second) // soon after: counted
		want(1, 3*time.Second, "proc")
		outage(7 * time.Second) // taken for failed, and started again
		want(2, 7*time.Second, "dead: ")
		owner.Store(false)
		outage(7 * time.Second) // its clients are elsewhere
		outage(7 * time.Second)
		if got := kills.told(); len(got) != 2 {
			t.Errorf("want one kill of the owner's service and only the first kill of the standby: %+v", got)
		}
		want(2, 7*time.Second, "dead: ")
		owner.Store(true)
		settle(quietFor)
		outage(3 * time.Second)
		want(3, 3*time.Second, "; 1 more since the last one told")
		do(r, reconcile.ActStop)
		settle(time.Minute)
		do(r, reconcile.ActStart)
		settle(time.Minute)
		want(3, 3*time.Second, "") // it was stopped by order
		settle(quietFor)
		outage(15 * time.Second) // nobody must wait for its end to learn of it
		want(5, 15*time.Second, "dead: ")
		if s := history.told()[3]; s.Kind != cluster.StepDown || s.For < 8*time.Second || s.For > 15*time.Second {
			t.Errorf("while it lasts: %+v", s)
		}
	})
}

// Settings with which the service does not start are corrected: clients were without it since it was killed, not since
// the correction.
func TestAnOutageOutlivesTheSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		m.running = true
		s := newSet(t)
		s.LeaseEnd = func(string) (time.Time, bool) { return time.Now().Add(time.Minute), true }
		defer s.Close()
		addRunner(s, service(), m)
		synctest.Wait()
		m.set(false, true) // killed
		var successor *reconcile.Instance
		follow := func(command string) {
			next := service()
			next.Spec = resources.Spec{Kind: resources.KindProcess, Command: []string{command}}
			configure(s, next)
			s.Observe(cluster.State{}, false)
			successor = s.Reconcile(reconcile.Input{}).Open[0]
		}
		settle(2 * time.Second)
		follow("/broken")
		settle(2 * time.Second)
		follow("/correct")
		settle(2 * time.Second)
		var history steps
		r := New(Config{Group: "web", Resource: service(), Driver: newMachine(), Log: discard(), Clock: time.Now,
			Wake: func() {}, HoldsLease: func() bool { return true }, Record: history.record,
			kept: kept{outage: successor.Outage}})
		defer r.Close()
		synctest.Wait()
		do(r, reconcile.ActStart)
		settle(cluster.SteadyAfter + statusEvery)
		if told := history.told(); len(told) != 1 || told[0].Kind != cluster.StepRecovered || told[0].For != 6*time.Second ||
			!strings.Contains(told[0].Why, "ended unexpectedly") {
			t.Errorf("told are %+v", told)
		}
	})
}
