package runner

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/health"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

var (
	seenStarting = health.Assessment{Health: cluster.HealthStarting}
	seenHealthy  = health.Assessment{Health: cluster.HealthHealthy, Serves: true}
	seenSuspect  = health.Assessment{Health: cluster.HealthHealthy, Serves: true, InDoubt: true}
	seenFailing  = health.Assessment{Health: cluster.HealthFailing}
	seenHung     = health.Assessment{Health: cluster.HealthDead, Symptom: cluster.SymptomHung}
)

func (x *fakeExaminer) SaveExcerpt(_ context.Context, _ resources.Spec, _ int, failed health.Result) {
	x.Lock()
	defer x.Unlock()
	x.excerpts = append(x.excerpts, failed.Body)
}

func (x *fakeExaminer) NoteRecovery(resources.Spec) {
	x.Lock()
	defer x.Unlock()
	x.hasRecovered = true
}

// fakeExaminer reports a finding immediately and returns after five seconds.
type fakeExaminer struct {
	sync.Mutex
	files, discarded []string
	excerpts         []string // the error page of each call of SaveExcerpt
	hasRecovered     bool
}

func (x *fakeExaminer) Examine(ctx context.Context, _ resources.Spec, pid int, tell func(string)) string {
	x.Lock()
	file := fmt.Sprintf("%d-of-%d", len(x.files)+1, pid)
	x.files = append(x.files, file)
	x.Unlock()
	tell("all threads wait")
	select {
	case <-ctx.Done():
	case <-time.After(5 * time.Second):
	}
	return file
}

func (x *fakeExaminer) Inspect(context.Context, resources.Spec, int, []string) reconcile.ThreadsInspected {
	return reconcile.ThreadsInspected{}
}

func (x *fakeExaminer) Discard(file string) {
	x.Lock()
	defer x.Unlock()
	x.discarded = append(x.discarded, file)
}

// results returns the files that were written and those that were discarded.
func (x *fakeExaminer) results() (files, forgotten []string) {
	x.Lock()
	defer x.Unlock()
	return slices.Clone(x.files), slices.Clone(x.discarded)
}

func TestExaminationRunsInBackground(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	makeHealthy := func() { write(t, file, fmt.Sprint(os.Getpid())) }
	makeHealthy()
	res := probedService(file)
	res.Probes[0].Fall = 3
	status := func(context.Context) (resources.Status, error) { return resources.Status{Running: true, PID: 42}, nil }
	withRunner(t, res, func(m *fakeDriver) { m.running, m.status = true, status }, func(t *testing.T, m *fakeDriver, r *Runner) {
		x, history := &fakeExaminer{}, stepRecorder{}
		withLock(r, func() { r.cfg.Examiner, r.cfg.Record = x, history.record })
		recorded := func() []cluster.Step {
			return slices.DeleteFunc(history.recorded(), func(s cluster.Step) bool { return s.Kind != cluster.StepHangDiagnostics })
		}
		sendDefaultView(r)
		advanceTime(2 * time.Second)
		remove(t, file) // A single failed check has no consequences.
		advanceTime(time.Second)
		makeHealthy()
		advanceTime(10 * time.Second)
		if files, gone := x.results(); !slices.Equal(files, []string{"1-of-42"}) || !slices.Equal(gone, files) ||
			len(recorded()) > 0 {
			t.Errorf("a passing trouble: %v, forgotten %v, recorded %+v", files, gone, recorded())
		}
		advanceTime(urgentExamineInterval)
		remove(t, file)
		for r.Snapshot().State != cluster.StateFailed {
			advanceTime(100 * time.Millisecond)
		}
		if d := r.Snapshot().Finding; d != "all threads wait" || len(recorded()) > 0 {
			t.Errorf("while it is still being examined: detail %q, recorded %+v", d, recorded())
		}
		perform(r, reconcile.ActKill)
		advanceTime(5 * time.Second)
		if all := recorded(); len(all) != 1 || all[0].File != "2-of-42" || all[0].Why.String() != "all threads wait" ||
			all[0].Resource != "svc" {
			t.Errorf("recorded %+v", all)
		}
		for _, wait := range []time.Duration{time.Minute, examineInterval} {
			makeHealthy()
			perform(r, reconcile.ActStart)
			advanceTime(wait)
			if snap := r.Snapshot(); snap.Finding != "" {
				t.Errorf("a healthy service has the finding %q", snap.Finding)
			}
			remove(t, file)
			advanceTime(10 * time.Second)
		}
		if files, gone := x.results(); len(files) != 3 || len(gone) != 1 {
			t.Errorf("at most once in %v: %v, forgotten %v", examineInterval, files, gone)
		}
	})
}

// A starting service is examined only shortly before pending_timeout expires.
func TestSlowStartIsExaminedBeforeKill(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	withRunner(t, probedService(file), nil, func(t *testing.T, _ *fakeDriver, r *Runner) {
		x := &fakeExaminer{}
		withLock(r, func() { r.cfg.Examiner = x })
		perform(r, reconcile.ActStart)
		sendDefaultView(r)
		advanceTime(r.cfg.Resource.PendingTimeout - examineBeforeTimeout - time.Second)
		files, _ := x.results()
		if snap := wantState(t, r, cluster.StateOnlinePending); len(files) > 0 || snap.Health != cluster.HealthStarting {
			t.Errorf("examined %v, %+v", files, snap)
		}
		advanceTime(3 * time.Second)
		gather(r, reconcile.ClusterView{})
		if files, _ := x.results(); len(files) != 1 {
			t.Errorf("examined %v", files)
		}
	})
}

// The probes begin when the service runs, which may be before its start command returns.
func TestServiceIsNotExaminedBeforeGracePeriod(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	setup := func(m *fakeDriver) { m.start = hang(3*statusInterval, nil) }
	withRunner(t, probedService(file), setup, func(t *testing.T, m *fakeDriver, r *Runner) {
		x := &fakeExaminer{}
		withLock(r, func() { r.cfg.Examiner = x })
		perform(r, reconcile.ActStart)
		m.set(true, false)
		r.Refresh()

		advanceTime(2 * statusInterval)
		if files, _ := x.results(); len(files) > 0 {
			t.Errorf("examined %v while the start command was running", files)
		}
	})
}

// A transient problem, such as a long garbage collection, may be the first symptom of one that ends with a
// kill.
func TestHangIsExaminedSoonAfterTransientProblem(t *testing.T) {
	x, passed := &fakeExaminer{}, atomic.Int64{} // The Runner reads its clock concurrently.
	withRunner(t, service(), func(m *fakeDriver) { m.running = true }, func(t *testing.T, _ *fakeDriver, r *Runner) {
		withLock(r, func() {
			r.cfg.Examiner, r.cfg.Clock = x, func() time.Time { return time.Unix(1000, passed.Load()) }
		})
		sendResult := func(v health.Assessment, after time.Duration, want int) {
			t.Helper()
			passed.Add(int64(after))
			res := health.Result{Probe: "http", Outcome: health.Timeout}
			if v.AllPass() {
				res.Outcome = health.Pass
			}
			withLock(r, func() { r.updateExamination(res, v) })
			advanceTime(5 * time.Second)
			if files, _ := x.results(); len(files) != want {
				t.Errorf("%+v after %v: examined %d times, want %d", v, after, len(files), want)
			}
		}
		sendResult(seenSuspect, 0, 1)
		sendResult(seenHealthy, time.Second, 1)
		sendResult(seenSuspect, time.Second, 1)
		sendResult(seenHung, time.Second, 2) // The previous problem was transient.
		sendResult(seenHealthy, time.Second, 2)
		sendResult(seenHung, time.Second, 2)
		sendResult(seenFailing, urgentExamineInterval, 2)
		sendResult(seenHung, time.Second, 3)
		sendResult(seenHealthy, time.Second, 3)
		sendResult(seenFailing, examineInterval, 4)
	})
}

func TestFindingIsDroppedForNewProcess(t *testing.T) {
	x, pid := &fakeExaminer{}, atomic.Int64{}
	pid.Store(42)
	status := func(context.Context) (resources.Status, error) {
		return resources.Status{Running: true, PID: int(pid.Load())}, nil
	}
	withRunner(t, service(), func(m *fakeDriver) { m.running, m.status = true, status }, func(t *testing.T, _ *fakeDriver,
		r *Runner) {
		withLock(r, func() {
			r.cfg.Examiner, r.cfg.Resource.Probes = x, []health.Spec{{Name: "http", Kind: health.KindHTTP}}
		})
		finding := func() (found string) {
			withLock(r, func() {
				r.updateExamination(health.Result{Probe: "http", Outcome: health.Timeout}, seenStarting)
				found = r.examination.finding
			})
			return found
		}
		sendDefaultView(r)
		withLock(r, func() {
			r.updateExamination(health.Result{Probe: "http", Outcome: health.Timeout}, seenHung)
		})
		advanceTime(10 * time.Second)
		if got := finding(); got == "" {
			t.Error("nothing was found")
		}
		pid.Store(43)
		advanceTime(2 * statusInterval)
		if got := finding(); got != "" {
			t.Errorf("of the next process: %q", got)
		}
	})
}

// Reading the files of a hung service may hang too, for example on a network file system.
func TestHungExaminationDoesNotBlockClose(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	write(t, file, fmt.Sprint(os.Getpid()))
	res := probedService(file)
	withRunner(t, res, func(m *fakeDriver) { m.running = true }, func(t *testing.T, _ *fakeDriver, r *Runner) {
		x := stuckExaminer{fakeExaminer: &fakeExaminer{}, begun: make(chan struct{}, 9), end: make(chan struct{})}
		withLock(r, func() { r.cfg.Examiner = x })
		sendDefaultView(r)
		advanceTime(2 * time.Second)
		remove(t, file)
		<-x.begun
		before := time.Now()
		r.Close()
		if took := time.Since(before); took > 2*time.Second {
			t.Errorf("the end took %v", took)
		}
		close(x.end)
	})
}

// stuckExaminer ignores its context and blocks until end is closed.
type stuckExaminer struct {
	*fakeExaminer
	begun, end chan struct{}
}

func (x stuckExaminer) Examine(_ context.Context, _ resources.Spec, _ int, tell func(string)) string {
	x.begun <- struct{}{}
	<-x.end
	tell("too late")
	return "late"
}

// Tomcat closes its ports long before it exits. The history must not report that as failed probes during a
// switchover.
func TestStoppingServiceIsNotExamined(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	write(t, file, fmt.Sprint(os.Getpid()))
	withRunner(t, probedService(file), func(m *fakeDriver) { m.running = true }, func(t *testing.T, m *fakeDriver, r *Runner) {
		x := &fakeExaminer{}
		withLock(r, func() { r.cfg.Examiner = x })
		sendDefaultView(r)
		advanceTime(5 * time.Second)
		m.stop = hang(10*time.Second, nil)
		perform(r, reconcile.ActStop)
		remove(t, file)
		advanceTime(20 * time.Second)
		if files, _ := x.results(); len(files) > 0 {
			t.Errorf("examined %v", files)
		}
	})
}

// A service may log what its probes send, and its log is copied into diagnostics.
func TestSpecIncludesProbeSecrets(t *testing.T) {
	probe := health.Spec{Name: "page", Kind: health.KindHTTP, URL: "http://127.0.0.1/",
		Header: map[string]string{"X-Api": "k3y-of-probe"}}
	spec := (&Set{}).Spec("web", config.Resource{Probes: []health.Spec{probe}})
	if spec.ProbeSecrets["page.X-Api"] != "k3y-of-probe" {
		t.Errorf("got %q", spec.ProbeSecrets)
	}
}

func TestExcerptIsRenewedWhileProbeFails(t *testing.T) {
	withRunner(t, service(), nil, func(t *testing.T, _ *fakeDriver, r *Runner) {
		examiner := &fakeExaminer{}
		r.cfg.Examiner = examiner
		respond := func(body string, probes health.Assessment) {
			r.mu.Lock()
			r.updateExcerpt(health.Result{Probe: "page", Outcome: health.Wrong, Page: health.Page{Body: body}}, probes)
			r.mu.Unlock()
			synctest.Wait()
		}
		respond("during the start", seenStarting)
		respond("a single failure", seenSuspect)
		respond("first", seenFailing)
		respond("too soon", seenFailing)
		advanceTime(excerptInterval)
		respond("second", seenFailing)
		withLock(r, func() { r.updateExcerpt(health.Result{Probe: "page", Outcome: health.Pass}, seenHealthy) })
		respond("a new failure", seenFailing)
		if !slices.Equal(examiner.excerpts, []string{"first", "second", "a new failure"}) || !examiner.hasRecovered {
			t.Errorf("saved %q", examiner.excerpts)
		}
	})
}

// No probe runs while Tomcat deploys, so no failed probe can trigger the excerpt.
func TestExcerptIsSavedWhileStartIsOverdue(t *testing.T) {
	res := service()
	res.PendingTimeout = 3 * time.Minute
	status := func(context.Context) (resources.Status, error) { return resources.Status{Pending: true, PID: 42}, nil }
	withRunner(t, res, func(m *fakeDriver) { m.status = status }, func(t *testing.T, _ *fakeDriver, r *Runner) {
		examiner := &fakeExaminer{}
		withLock(r, func() { r.cfg.Examiner = examiner })
		for _, step := range []struct {
			wait time.Duration
			want int
		}{{80 * time.Second, 0}, {20 * time.Second, 1}, {excerptInterval, 2}} {
			advanceTime(step.wait)
			examiner.Lock()
			if len(examiner.excerpts) != step.want {
				t.Errorf("%d excerpts, want %d", len(examiner.excerpts), step.want)
			}
			examiner.Unlock()
		}
	})
}
