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

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// These constants mirror unexported ones in package reconcile.
const (
	killRetryDelay      = time.Second
	shortOutageInterval = 10 * time.Minute
)

// fakeDriver models one service for tests in a synctest bubble. Without a hook, each operation succeeds
// immediately.
type fakeDriver struct {
	mu          sync.Mutex
	running     bool
	failed      bool
	calls       []string // all calls except Status, with their times
	since       time.Time
	changed     func()       // the callback of Watch
	statusCalls atomic.Int64 // number of Status calls

	start, stop, kill func(ctx context.Context) error // optional; called without the lock
	status            func(ctx context.Context) (resources.Status, error)
	watch             func(ctx context.Context) error // optional; replaces Watch
}

func newFakeDriver() *fakeDriver { return &fakeDriver{since: time.Now()} }

func (m *fakeDriver) logCall(what string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls = append(m.calls, fmt.Sprintf("%v %s", time.Since(m.since), what))
}

// log lists the calls so far as "TIME CALL".
func (m *fakeDriver) log() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Join(m.calls, ", ")
}

// set changes the state of the service and sends an event.
func (m *fakeDriver) set(running, failed bool) {
	m.mu.Lock()
	m.running, m.failed = running, failed
	changed := m.changed
	m.mu.Unlock()
	if changed != nil {
		changed()
	}
}

func (m *fakeDriver) isRunning() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.running
}

func (m *fakeDriver) Start(ctx context.Context, epoch uint64) error {
	m.logCall(fmt.Sprintf("start %d", epoch))
	if m.start != nil {
		if err := m.start(ctx); err != nil {
			m.logCall("start ends")
			return err
		}
	}
	m.set(true, false)
	return nil
}

func (m *fakeDriver) Stop(ctx context.Context, epoch uint64) error {
	m.logCall(fmt.Sprintf("stop %d", epoch))
	if m.stop != nil {
		if err := m.stop(ctx); err != nil {
			return err
		}
	}
	m.set(false, false)
	return nil
}

func (m *fakeDriver) Kill(ctx context.Context) error {
	m.logCall("kill")
	if m.kill != nil {
		if err := m.kill(ctx); err != nil {
			return err
		}
	}
	m.set(false, false)
	return nil
}

func (m *fakeDriver) Status(ctx context.Context) (resources.Status, error) {
	m.statusCalls.Add(1)
	m.mu.Lock()
	status := m.status
	st := resources.Status{Running: m.running, Failed: m.failed}
	m.mu.Unlock()
	if status != nil {
		return status(ctx)
	}
	return st, nil
}

// setStatusHook replaces the implementation of Status. nil restores the default.
func (m *fakeDriver) setStatusHook(status func(context.Context) (resources.Status, error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.status = status
}

func (m *fakeDriver) Watch(ctx context.Context, wake func()) error {
	m.logCall("watch")
	if m.watch != nil {
		return m.watch(ctx)
	}
	m.mu.Lock()
	m.changed = wake
	m.mu.Unlock()
	<-ctx.Done()
	return ctx.Err()
}

// hang returns a hook that ignores its context and returns err after d.
func hang(d time.Duration, err error) func(context.Context) error {
	return func(context.Context) error {
		time.Sleep(d)
		return err
	}
}

// untilCancelled is a hook that blocks until its context is canceled.
func untilCancelled(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// service returns the exclusive service that most tests use.
func service() config.Resource {
	var r config.Resource
	r.Name, r.RunOn, r.Exclusive = "svc", cluster.RunOnOwner, true
	r.PendingTimeout, r.KillTimeout = time.Minute, 2*time.Second
	return r
}

// leasedIf implements Leases. The node holds a lease for every group while the function returns true.
type leasedIf func() bool

func (isLeased leasedIf) Expiry(string) (time.Time, bool) {
	return time.Now().Add(time.Minute), isLeased()
}

// fixedVIPFactory returns the same driver for every virtual IP.
type fixedVIPFactory struct{ driver resources.Driver }

func (f fixedVIPFactory) NewDriver(string, Address) resources.Driver { return f.driver }

// newTestRunner returns a Runner on a node that always holds the lease.
func newTestRunner(res config.Resource, drv resources.Driver, log *slog.Logger, wake func()) *Runner {
	return New(Config{Group: "web", Resource: res, Driver: drv, PossibleOwner: true, Log: log, Clock: time.Now, Wake: wake,
		Leases: leasedIf(func() bool { return true })})
}

// withRunner runs a test with a Runner and a fakeDriver in a synctest bubble, which also detects leaked
// goroutines.
func withRunner(t *testing.T, res config.Resource, setup func(*fakeDriver),
	test func(t *testing.T, m *fakeDriver, r *Runner)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m := newFakeDriver()
		if setup != nil {
			setup(m)
		}
		r := newTestRunner(res, m, slog.New(slog.NewTextHandler(testLog{t}, nil)), func() {})
		defer r.Close()
		synctest.Wait()
		m.mu.Lock()
		m.calls = nil
		m.mu.Unlock()
		test(t, m, r)
	})
}

// stepRecorder collects what a Runner writes to the cluster's history.
type stepRecorder struct {
	mu  sync.Mutex
	all []cluster.Step
}

func (s *stepRecorder) record(one cluster.Step) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, one)
}

func (s *stepRecorder) recorded() []cluster.Step {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.all)
}

// perform starts an action and waits until all goroutines are blocked.
func perform(r *Runner, kind reconcile.ActionKind) {
	r.Perform(reconcile.Action{Kind: kind, Group: "web", Resource: r.cfg.Resource.Name, Epoch: 7, Reason: catalog.Quote("test")})
	synctest.Wait()
}

// sendDefaultView is sendView with an empty view.
func sendDefaultView(r *Runner) { sendView(r, reconcile.ClusterView{}) }

// sendView does the Runner's part of a reconcile pass, in a cluster where all of its probes are proven.
func sendView(r *Runner, t reconcile.ClusterView) {
	for _, p := range r.cfg.Resource.Probes {
		t.Proven = append(t.Proven, p.Fingerprint())
	}
	r.applyView(t)
	r.observeForPass()
}

// withLock runs f under the Runner's lock, so that f can change its configuration.
func withLock(r *Runner, f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// advanceTime advances the fake clock and waits until all goroutines are blocked.
func advanceTime(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func wantState(t *testing.T, r *Runner, want cluster.ResourceState) reconcile.Resource {
	t.Helper()
	snap := r.Snapshot()
	if snap.State != want {
		t.Errorf("state is %s (failure %q, detail %q, doing %q), want %s", snap.State, snap.Failure, snap.Detail, snap.Action, want)
	}
	return snap
}

func wantCalls(t *testing.T, m *fakeDriver, want string) {
	t.Helper()
	if got := m.log(); got != want {
		t.Errorf("the driver calls are %q, want %q", got, want)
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

// testLog writes to the test's log, and discards output once the test has finished.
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
