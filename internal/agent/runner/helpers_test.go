package runner

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/reconcile"
	"hacluster/resources"
)

// Of package resource.
const (
	killRetry = time.Second
	quietFor  = 10 * time.Minute
)

// machine is a small operating system with one service on it. Its hooks make the service behave badly; without a hook
// an operation succeeds at once. It is used in synctest bubbles: time is the bubble's.
type machine struct {
	mu      sync.Mutex
	running bool
	failed  bool
	calls   []string // what was asked of it and when, without the questions for the status
	since   time.Time
	changed func()       // of the watch
	asked   atomic.Int64 // for the status

	start, stop, kill func(ctx context.Context) error // optional; called without the lock
	status            func(ctx context.Context) (resources.Status, error)
	watch             func(ctx context.Context) error // optional: how a stream of events ends
}

func newMachine() *machine { return &machine{since: time.Now()} }

func (m *machine) note(what string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls = append(m.calls, fmt.Sprintf("%v %s", time.Since(m.since), what))
}

// log is what was asked of the machine, one "time call" for each.
func (m *machine) log() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Join(m.calls, ", ")
}

// set changes what runs and raises an event.
func (m *machine) set(running, failed bool) {
	m.mu.Lock()
	m.running, m.failed = running, failed
	changed := m.changed
	m.mu.Unlock()
	if changed != nil {
		changed()
	}
}

func (m *machine) isRunning() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.running
}

func (m *machine) Start(ctx context.Context, epoch uint64) error {
	m.note(fmt.Sprintf("start %d", epoch))
	if m.start != nil {
		if err := m.start(ctx); err != nil {
			m.note("start ends")
			return err
		}
	}
	m.set(true, false)
	return nil
}

func (m *machine) Stop(ctx context.Context, epoch uint64) error {
	m.note(fmt.Sprintf("stop %d", epoch))
	if m.stop != nil {
		if err := m.stop(ctx); err != nil {
			return err
		}
	}
	m.set(false, false)
	return nil
}

func (m *machine) Kill(ctx context.Context) error {
	m.note("kill")
	if m.kill != nil {
		if err := m.kill(ctx); err != nil {
			return err
		}
	}
	m.set(false, false)
	return nil
}

func (m *machine) Status(ctx context.Context) (resources.Status, error) {
	m.asked.Add(1)
	m.mu.Lock()
	status := m.status
	st := resources.Status{Running: m.running, Failed: m.failed}
	m.mu.Unlock()
	if status != nil {
		return status(ctx)
	}
	return st, nil
}

// answer changes how the machine answers questions for the status; nil: truthfully.
func (m *machine) answer(status func(context.Context) (resources.Status, error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.status = status
}

func (m *machine) Watch(ctx context.Context, wake func()) error {
	m.note("watch")
	if m.watch != nil {
		return m.watch(ctx)
	}
	m.mu.Lock()
	m.changed = wake
	m.mu.Unlock()
	<-ctx.Done()
	return ctx.Err()
}

// hang ignores its context and ends after d.
func hang(d time.Duration, err error) func(context.Context) error {
	return func(context.Context) error {
		time.Sleep(d) // of the bubble: no time passes outside
		return err
	}
}

// untilCancelled ends with its context.
func untilCancelled(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// service is the settings that most of the tests use.
func service() config.Resource {
	var r config.Resource
	r.Name, r.RunOn, r.Exclusive = "svc", cluster.RunOnOwner, true
	r.PendingTimeout, r.StopBudget = time.Minute, 2*time.Second
	return r
}

// observe makes a Runner over a driver.
func observe(res config.Resource, drv resources.Driver, log *slog.Logger, wake func()) *Runner {
	return New(Config{Group: "web", Resource: res, Driver: drv, PossibleOwner: true, Log: log, Clock: time.Now, Wake: wake,
		HoldsLease: func() bool { return true }})
}

// inBubble runs a test in a bubble with a Runner over a machine. That nothing of the Runner is left behind is
// synctest's to say.
func inBubble(t *testing.T, res config.Resource, setup func(*machine),
	test func(t *testing.T, m *machine, r *Runner)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m := newMachine()
		if setup != nil {
			setup(m)
		}
		r := observe(res, m, slog.New(slog.NewTextHandler(testLog{t}, nil)), func() {})
		defer r.Close()
		synctest.Wait()
		m.mu.Lock()
		m.calls = nil
		m.mu.Unlock()
		test(t, m, r)
	})
}

// steps are what a Runner has told the cluster's history.
type steps struct {
	mu  sync.Mutex
	all []cluster.Step
}

func (s *steps) record(one cluster.Step) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, one)
}

func (s *steps) told() []cluster.Step {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.all)
}

// do performs an action and returns when all that can happen without time passing has.
func do(r *Runner, kind reconcile.ActionKind) {
	r.Perform(reconcile.Action{Kind: kind, Group: "web", Resource: r.Resource.Name, Epoch: 7, Reason: "test"})
	synctest.Wait()
}

// look is a round of the act loop, in a cluster where every probe of the resource has passed once.
func look(r *Runner) { tell(r, reconcile.ClusterView{}) }

// tell is a round with news of the cluster.
func tell(r *Runner, t reconcile.ClusterView) {
	for _, p := range r.Resource.Probes {
		t.Proven = append(t.Proven, p.Fingerprint())
	}
	r.applyView(t)
	r.observeForPass()
}

// locked changes the surroundings of a Runner that is at work.
func locked(r *Runner, f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// settle lets time pass, and then all that it caused happen.
func settle(d time.Duration) {
	time.Sleep(d) // of the bubble
	synctest.Wait()
}

func wantState(t *testing.T, r *Runner, want cluster.ResourceState) reconcile.Resource {
	t.Helper()
	lr := r.Snapshot()
	if lr.State != want {
		t.Errorf("state is %s (failure %q, detail %q, doing %q), want %s", lr.State, lr.Failure, lr.Detail, lr.Action, want)
	}
	return lr
}

func wantLog(t *testing.T, m *machine, want string) {
	t.Helper()
	if got := m.log(); got != want {
		t.Errorf("the machine was asked %q, want %q", got, want)
	}
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func remove(t *testing.T, file string) {
	t.Helper()
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
}

// testLog writes to the test's log, and to nowhere once the test has ended.
type testLog struct{ t testing.TB }

func (l testLog) Write(b []byte) (int, error) {
	if l.t.Context().Err() == nil || os.Getenv("HAD_TEST_LOG") != "" {
		l.t.Log(strings.TrimSuffix(string(b), "\n"))
	}
	return len(b), nil
}

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

// gather does for one Runner what Set.Observe does. It returns the snapshot and the time of the next health change.
func gather(r *Runner, view reconcile.ClusterView) (reconcile.Resource, time.Time) {
	r.applyView(view)
	observation := r.observeForPass()
	return observation.Resource, observation.NextHealthChange
}
