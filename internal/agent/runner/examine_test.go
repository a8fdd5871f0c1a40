package runner

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/reconcile"
	"hacluster/resources"
)

func (x *examiner) Words(_ context.Context, _ resources.Spec, failure string) string {
	if x.words == nil {
		return ""
	}
	return x.words(failure)
}

// examiner needs five seconds, and finds something in the first one.
type examiner struct {
	sync.Mutex
	files, forgotten []string
	words            func(failure string) string // optional
}

func (x *examiner) Examine(ctx context.Context, _ resources.Spec, pid int, tell func(string)) string {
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

func (x *examiner) Forget(file string) {
	x.Lock()
	defer x.Unlock()
	x.forgotten = append(x.forgotten, file)
}

// did returns the files so far, and those that were forgotten.
func (x *examiner) did() (files, forgotten []string) {
	x.Lock()
	defer x.Unlock()
	return slices.Clone(x.files), slices.Clone(x.forgotten)
}

// What a service did while it did not answer is known beside the decision, and delays nothing.
func TestAServiceThatDoesNotAnswerIsExaminedBesideEverythingElse(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	well := func() { write(t, file, fmt.Sprint(os.Getpid())) }
	well()
	res := probed(file)
	res.Probes[0].Fall = 3
	status := func(context.Context) (resources.Status, error) { return resources.Status{Running: true, PID: 42}, nil }
	inBubble(t, res, func(m *machine) { m.running, m.status = true, status }, func(t *testing.T, m *machine, r *Runner) {
		x, history := &examiner{}, steps{}
		locked(r, func() { r.Examiner, r.Record = x, history.record })
		told := func() []cluster.Step {
			return slices.DeleteFunc(history.told(), func(s cluster.Step) bool { return s.Kind != cluster.StepHangDiagnostics })
		}
		look(r)
		settle(2 * time.Second)
		remove(t, file) // for a moment: nothing follows
		settle(time.Second)
		well()
		settle(10 * time.Second)
		if files, gone := x.did(); !slices.Equal(files, []string{"1-of-42"}) || !slices.Equal(gone, files) ||
			len(told()) > 0 {
			t.Errorf("a passing trouble: %v, forgotten %v, told %+v", files, gone, told())
		}
		settle(examineSoon)
		remove(t, file)
		for r.Snapshot().State != cluster.StateFailed {
			settle(100 * time.Millisecond)
		}
		if d := r.Snapshot().Detail; !strings.HasSuffix(d, cluster.Meanwhile+"all threads wait") || len(told()) > 0 {
			t.Errorf("while it is still being examined: detail %q, told %+v", d, told())
		}
		do(r, reconcile.ActKill)
		settle(5 * time.Second)
		if all := told(); len(all) != 1 || all[0].File != "2-of-42" || all[0].Why != "all threads wait" ||
			all[0].Resource != "svc" {
			t.Errorf("told %+v", all)
		}
		for _, wait := range []time.Duration{time.Minute, examineAgain} {
			well()
			do(r, reconcile.ActStart)
			settle(wait)
			if lr := r.Snapshot(); strings.Contains(lr.Detail, "threads") {
				t.Errorf("of a service that is well: %q", lr.Detail)
			}
			remove(t, file)
			settle(10 * time.Second)
		}
		if files, gone := x.did(); len(files) != 3 || len(gone) != 1 {
			t.Errorf("at most once in %v: %v, forgotten %v", examineAgain, files, gone)
		}
	})
}

// Until shortly before the end of its time, a service that is starting only needs more of it.
func TestAServiceThatDoesNotBecomeReadyIsExaminedBeforeItIsKilled(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	inBubble(t, probed(file), nil, func(t *testing.T, _ *machine, r *Runner) {
		x := &examiner{}
		locked(r, func() { r.Examiner = x })
		do(r, reconcile.ActStart)
		look(r)
		settle(r.Resource.PendingTimeout - lastMoment - time.Second)
		files, _ := x.did()
		if lr := wantState(t, r, cluster.StateOnlinePending); len(files) > 0 || lr.Health != string(health.Starting) {
			t.Errorf("examined %v, %+v", files, lr)
		}
		settle(3 * time.Second)
		gather(r, reconcile.ClusterView{})
		if files, _ := x.did(); len(files) != 1 {
			t.Errorf("examined %v", files)
		}
	})
}

// A passing trouble, such as a long collection of garbage, may be the first sign of one that ends with a kill.
func TestAHangIsExaminedSoonAfterAPassingTrouble(t *testing.T) {
	x, passed := &examiner{}, atomic.Int64{} // the runner reads its clock in goroutines of its own
	inBubble(t, service(), func(m *machine) { m.running = true }, func(t *testing.T, _ *machine, r *Runner) {
		locked(r, func() {
			r.Examiner, r.Clock = x, func() time.Time { return time.Unix(1000, passed.Load()) }
		})
		hears := func(v health.Status, after time.Duration, want int) {
			t.Helper()
			passed.Add(int64(after))
			res := health.Result{Probe: "http", Outcome: health.Timeout}
			if v == health.Healthy {
				res.Outcome = health.Pass
			}
			locked(r, func() { r.examination.heard(r, res, v) })
			settle(5 * time.Second)
			if files, _ := x.did(); len(files) != want {
				t.Errorf("%s after %v: examined %d times, want %d", v, after, len(files), want)
			}
		}
		hears(health.Failing, 0, 1)
		hears(health.Healthy, time.Second, 1)
		hears(health.Failing, time.Second, 1)
		hears(health.Hung, time.Second, 2) // nothing followed from the one before
		hears(health.Healthy, time.Second, 2)
		hears(health.Hung, time.Second, 2)
		hears(health.Unhealthy, examineSoon, 2)
		hears(health.Hung, time.Second, 3)
		hears(health.Healthy, time.Second, 3)
		hears(health.Unhealthy, examineAgain, 4)
	})
}

// What the former process did says nothing about the new one.
func TestANewProcessHasNoOldStory(t *testing.T) {
	x, pid := &examiner{}, atomic.Int64{}
	pid.Store(42)
	status := func(context.Context) (resources.Status, error) {
		return resources.Status{Running: true, PID: int(pid.Load())}, nil
	}
	inBubble(t, service(), func(m *machine) { m.running, m.status = true, status }, func(t *testing.T, _ *machine,
		r *Runner) {
		locked(r, func() {
			r.Examiner, r.Resource.Probes = x, []health.Spec{{Name: "http", Kind: health.KindHTTP}}
		})
		story := func() (found string) {
			locked(r, func() {
				r.examination.heard(r, health.Result{Probe: "http", Outcome: health.Timeout}, health.Starting)
				found = r.examination.found
			})
			return found
		}
		look(r)
		locked(r, func() {
			r.examination.heard(r, health.Result{Probe: "http", Outcome: health.Timeout}, health.Hung)
		})
		settle(10 * time.Second)
		if got := story(); got == "" {
			t.Error("nothing was found")
		}
		pid.Store(43)
		settle(2 * statusEvery)
		if got := story(); got != "" {
			t.Errorf("of the next process: %q", got)
		}
	})
}

// To read what belongs to a service that hangs may hang, too, for example in a network file system.
func TestAnExaminationThatHangsDoesNotKeepTheAgentFromEnding(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	write(t, file, fmt.Sprint(os.Getpid()))
	res := probed(file)
	inBubble(t, res, func(m *machine) { m.running = true }, func(t *testing.T, _ *machine, r *Runner) {
		x := stuck{examiner: &examiner{}, begun: make(chan struct{}, 9), end: make(chan struct{})}
		locked(r, func() { r.Examiner = x })
		look(r)
		settle(2 * time.Second)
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

// stuck never ends on its own.
type stuck struct {
	*examiner
	begun, end chan struct{}
}

func (x stuck) Examine(_ context.Context, _ resources.Spec, _ int, tell func(string)) string {
	x.begun <- struct{}{}
	<-x.end
	tell("too late")
	return "late"
}

// A Tomcat closes its ports long before it ends. The history must not say of a planned move that it failed its probes.
func TestAServiceThatIsBeingStoppedIsNotExamined(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	write(t, file, fmt.Sprint(os.Getpid()))
	inBubble(t, probed(file), func(m *machine) { m.running = true }, func(t *testing.T, m *machine, r *Runner) {
		x := &examiner{}
		locked(r, func() { r.Examiner = x })
		look(r)
		settle(5 * time.Second)
		m.stop = hang(10*time.Second, nil)
		do(r, reconcile.ActStop)
		remove(t, file)
		settle(20 * time.Second)
		if files, _ := x.did(); len(files) > 0 {
			t.Errorf("examined %v", files)
		}
	})
}

// A service may log what its probes send, and its log becomes evidence.
func TestASpecKnowsTheSecretsOfItsProbes(t *testing.T) {
	probe := health.Spec{Name: "page", Kind: health.KindHTTP, URL: "http://127.0.0.1/",
		Header: map[string]string{"X-Api": "k3y-of-probe"}}
	spec := (&Set{}).Spec("web", config.Resource{Probes: []health.Spec{probe}})
	if spec.ProbeSecrets["page.X-Api"] != "k3y-of-probe" {
		t.Errorf("got %q", spec.ProbeSecrets)
	}
}
