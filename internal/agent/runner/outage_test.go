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

// Downtime is recorded even if the group does not move (E1).
func TestOutageWithoutFailoverIsRecorded(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid") // The probe passes while this file exists.
	write(t, file, fmt.Sprint(os.Getpid()))
	res := service()
	res.RunOn = cluster.RunOnEveryNode // The service needs no lease to start.
	res.Probes = []health.Spec{{Name: "proc", Kind: health.KindProcess, PIDFile: file, Interval: time.Second,
		Timeout: time.Second, Fall: 5, Rise: 1}}
	withRunner(t, res, func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		var owner atomic.Bool
		owner.Store(true)
		var history, kills stepRecorder
		record := func(s cluster.Step) {
			if s.Kind == cluster.StepKilled {
				kills.record(s)
			} else {
				history.record(s)
			}
		}
		withLock(r, func() { r.cfg.Leases, r.cfg.Record = leasedIf(owner.Load), record })
		outage := func(lasts time.Duration) {
			t.Helper()
			remove(t, file)
			advanceTime(lasts)
			if snap := r.Snapshot(); snap.State == cluster.StateFailed {
				perform(r, reconcile.ActKill)
				r.Perform(reconcile.Action{Kind: reconcile.ActStart, Restart: true})
			}
			write(t, file, fmt.Sprint(os.Getpid()))
			advanceTime(3 * time.Second)
		}
		want := func(n int, lasted time.Duration, why string) {
			t.Helper()
			steps := history.recorded()
			if len(steps) != n {
				t.Fatalf("%d are recorded, want %d: %+v", len(steps), n, steps)
			}
			last := steps[n-1]
			if last.Kind != cluster.StepRecovered || last.Group != "web" || (last.For-lasted).Abs() > time.Second ||
				!strings.Contains(last.Why.String(), why) {
				t.Errorf("got %+v, want %v and %q", last, lasted, why)
			}
		}
		advanceTime(2 * time.Second)
		outage(3 * time.Second)
		want(1, 3*time.Second, "proc")
		outage(3 * time.Second) // A second short outage is only counted.
		want(1, 3*time.Second, "proc")
		outage(7 * time.Second) // The service is marked as failed and restarted.
		want(2, 7*time.Second, "dead: ")
		owner.Store(false)
		outage(7 * time.Second) // A standby has no clients.
		outage(7 * time.Second)
		if got := kills.recorded(); len(got) != 2 {
			t.Errorf("want one kill of the owner's service and only the first kill of the standby: %+v", got)
		}
		want(2, 7*time.Second, "dead: ")
		owner.Store(true)
		advanceTime(shortOutageInterval)
		outage(3 * time.Second)
		want(3, 3*time.Second, "; 1 more since the last one told")
		perform(r, reconcile.ActStop)
		advanceTime(time.Minute)
		perform(r, reconcile.ActStart)
		advanceTime(time.Minute)
		want(3, 3*time.Second, "") // A requested stop is no outage.
		advanceTime(shortOutageInterval)
		outage(15 * time.Second) // A long outage is recorded before it ends.
		want(5, 15*time.Second, "dead: ")
		if s := history.recorded()[3]; s.Kind != cluster.StepDown || s.For < 8*time.Second || s.For > 15*time.Second {
			t.Errorf("while it lasts: %+v", s)
		}
	})
}

// Wrong settings are corrected during an outage. The outage counts from the crash, not from the correction.
func TestOutageSurvivesSettingsChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeDriver()
		m.running = true
		s := newSet(t)
		s.cfg.Leases = leasedIf(func() bool { return true })
		defer s.Close()
		addRunner(s, service(), m)
		synctest.Wait()
		m.set(false, true) // The service crashes.
		var successor *reconcile.Instance
		follow := func(command string) {
			next := service()
			next.Spec = resources.Spec{Kind: resources.KindProcess, Command: []string{command}}
			configure(s, next)
			s.Observe(cluster.State{}, false)
			successor = s.Reconcile(reconcile.Input{}).Open[0]
		}
		advanceTime(2 * time.Second)
		follow("/broken")
		advanceTime(2 * time.Second)
		follow("/correct")
		advanceTime(2 * time.Second)
		var history stepRecorder
		r := New(Config{Group: "web", Resource: service(), Driver: newFakeDriver(), Log: discard(), Clock: time.Now,
			Wake: func() {}, Leases: leasedIf(func() bool { return true }), Record: history.record,
			handover: handover{outage: successor.Outage}})
		defer r.Close()
		synctest.Wait()
		perform(r, reconcile.ActStart)
		advanceTime(cluster.SteadyAfter + statusInterval)
		if recorded := history.recorded(); len(recorded) != 1 || recorded[0].Kind != cluster.StepRecovered || recorded[0].For != 6*time.Second ||
			!strings.Contains(recorded[0].Why.String(), "ended unexpectedly") {
			t.Errorf("recorded are %+v", recorded)
		}
	})
}
