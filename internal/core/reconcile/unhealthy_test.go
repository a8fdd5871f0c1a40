package reconcile

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/resources"
)

// erringService is a hot standby service on n2 whose planned actions complete immediately.
type erringService struct {
	now     time.Time
	state   cluster.State
	machine *Machine
	report  cluster.ResourceReport
	order   uint64
	awaits  bool // see ClusterView.AwaitsDependency
	actions []ActionKind

	threadsAwait      string                               // the result of each inspection
	inspect           func(number uint64) ThreadsInspected // replaces threadsAwait
	hasNewApplication bool
	failingTimeout    time.Duration
}

func newErringService(t *testing.T) *erringService {
	res := clustertest.Resource("app")
	res.RunOn, res.PendingTimeout = cluster.RunOnEveryNode, 3*time.Minute
	s := &erringService{now: clustertest.Boot, state: clustertest.State(t), failingTimeout: testFailingTimeout}
	s.state.Policy.Groups = []cluster.GroupPolicy{clustertest.Group("web", res)}
	s.state.Groups = map[string]cluster.GroupState{"web": {Phase: cluster.PhaseOwned, Owner: "n1", Epoch: 1}}
	s.machine = NewMachine(MachineConfig{Policy: res, HungTimeout: time.Hour,
		Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 1, Rise: 1}}})
	s.step(StatusReceived{Query: s.machine.NextQuery(), Status: resources.Status{Running: true}})
	s.step(ClusterView{})
	return s
}

func (s *erringService) step(e Event) Effects {
	effects := s.machine.Step(e, s.now, false)
	if effects.InspectThreads != 0 {
		result := ThreadsInspected{AwaitedDependency: s.threadsAwait}
		if s.inspect != nil {
			result = s.inspect(effects.InspectThreads)
		}
		result.Inspection = effects.InspectThreads
		s.step(result)
	}
	return effects
}

// run probes once per second.
func (s *erringService) run(outcome health.Outcome, d time.Duration) {
	for end := s.now.Add(d); s.now.Before(end); s.now = s.now.Add(time.Second) {
		s.step(ProbeCompleted{health.Result{Probe: "web", Outcome: outcome, At: s.now}})
		s.pass()
	}
}

func (s *erringService) pass() {
	s.step(ClusterView{RestartOrder: s.order, AwaitsDependency: s.awaits, FailingTimeout: s.failingTimeout,
		HasNewApplication: s.hasNewApplication})
	local := Local{Node: "n2", Resources: map[string]map[string]Resource{"web": {"app": s.machine.TakeSnapshot(s.now)}}}
	plan := PlanGroups(s.state.Policy, s.state, local, s.now)
	s.report = plan.Report.Groups["web"].Resources["app"]
	for _, action := range plan.Actions {
		s.actions = append(s.actions, action.Kind)
		query := s.step(CallReturned{Call: s.step(ActionRequested{action}).Call.Number}).Query
		s.step(StatusReceived{Query: query, Status: resources.Status{Running: action.Kind == ActStart}})
	}
}

func TestOrderedRestartHappensOnce(t *testing.T) {
	s := newErringService(t)
	s.run(health.Pass, time.Second)
	s.run(health.Wrong, time.Hour)
	if len(s.actions) > 0 || !s.report.HasWorked {
		t.Fatalf("without an order: %v, %+v", s.actions, s.report)
	}

	// The restart does not help. The service is online long before pending_timeout, so that it gets the virtual IP.
	s.order++
	s.run(health.Wrong, 5*time.Second)
	if s.report.State != cluster.StateOnlinePending {
		t.Errorf("while it may be warming up: %+v", s.report)
	}
	s.run(health.Wrong, 7*time.Second)
	if r := s.report; r.State != cluster.StateOnline || r.Health != cluster.HealthFailing || r.HasWorked || r.Restarts != 0 {
		t.Errorf("after the restart: %+v", r)
	}

	s.run(health.Wrong, time.Hour)
	s.run(health.Pass, time.Second)
	if !slices.Equal(s.actions, []ActionKind{ActStop, ActStart}) || !s.report.HasWorked {
		t.Errorf("%v, %+v", s.actions, s.report)
	}
}

func TestRestartOrderIsIgnored(t *testing.T) {
	for name, prepare := range map[string]func(*erringService){
		"the service has recovered":      func(s *erringService) { s.run(health.Pass, time.Second) },
		"maintenance mode":               func(s *erringService) { s.state.Maintenance = cluster.Maintenances{{}} },
		"monitor only":                   func(s *erringService) { s.state.Policy.Groups[0].Resources[0].MonitorOnly = true },
		"the previous agent has seen it": func(s *erringService) { s.machine.hasView = false },
	} {
		s := newErringService(t)
		s.run(health.Pass, time.Second)
		s.run(health.Wrong, time.Minute)
		s.order++
		prepare(s)
		s.run(health.Wrong, time.Minute)
		if len(s.actions) > 0 {
			t.Errorf("%s: %v", name, s.actions)
		}
	}
}

func TestRestartOrderStartsServiceThatWasStoppedManually(t *testing.T) {
	s := newErringService(t)
	s.step(StatusReceived{Query: s.machine.NextQuery(), Status: resources.Status{ManualStop: true}})
	for _, want := range [][]ActionKind{nil, {ActStart}} {
		s.pass()
		if !slices.Equal(s.actions, want) {
			t.Errorf("order %d: %v", s.order, s.actions)
		}
		s.order++
	}
}

// The leader decides by the symptom and records the detail, so both must outlive the process.
func TestFailedDeploymentFailsStart(t *testing.T) {
	const exception = "java.net.ConnectException"
	s := newErringService(t)
	s.step(StatusReceived{Query: s.machine.NextQuery(), Status: resources.Status{Running: true, Since: s.now,
		FailedDeployments: []resources.FailedDeployment{{Application: "ROOT", Cause: exception}}}})
	s.run(health.Wrong, time.Second)
	snap := s.machine.TakeSnapshot(s.now)
	if snap.State != cluster.StateFailed || snap.Running || snap.Symptom != cluster.SymptomNotDeployed ||
		!strings.Contains(snap.Detail.String(), exception) {
		t.Errorf("after %v: %+v", s.actions, snap)
	}
}

// In maintenance mode a hung service is not killed. It must not be killed later if it responds by then.
func TestWrongResponseEndsHang(t *testing.T) {
	s := newErringService(t)
	s.state.Maintenance = cluster.Maintenances{{}}
	s.run(health.Pass, time.Second)
	s.run(health.Timeout, 61*time.Minute)
	if s.report.State != cluster.StateFailed {
		t.Fatalf("%+v", s.report)
	}
	s.state.Maintenance = nil
	s.run(health.Wrong, time.Minute)
	if len(s.actions) > 0 || s.report.State != cluster.StateOnline {
		t.Errorf("%v, %+v", s.actions, s.report)
	}
}

func TestFailureBeforeFirstStatusCountsOnlyIfServiceHadClients(t *testing.T) {
	for needed, want := range map[bool]cluster.ResourceState{false: cluster.StateOffline, true: cluster.StateFailed} {
		m := NewMachine(MachineConfig{Needed: needed})
		for range 2 {
			m.Step(StatusReceived{Query: m.NextQuery(), Status: resources.Status{Failed: true}}, clustertest.Boot, true)
			if got := m.TakeSnapshot(clustertest.Boot).State; got != want {
				t.Errorf("needed %t: the resource is %s, want %s", needed, got, want)
			}
		}
	}
}

// Downtime counts from the first symptom.
func TestFirstSymptomLastsUntilRecovery(t *testing.T) {
	for _, outcome := range []health.Outcome{health.Timeout, health.Wrong} {
		s := newErringService(t)
		s.run(health.Pass, time.Second)
		begun := s.now
		s.run(outcome, time.Minute)
		during := s.machine.TakeSnapshot(s.now).FirstSymptom
		s.run(health.Pass, time.Second)
		if after := s.machine.TakeSnapshot(s.now).FirstSymptom; !during.Equal(begun) || !after.IsZero() {
			t.Errorf("%s from %v: the first symptom is %v, and later %v", outcome, begun, during, after)
		}
	}
}

func TestWaitingForDependencyIsNotHanging(t *testing.T) {
	s := newErringService(t)
	s.machine.cfg.HungTimeout = 30 * time.Second
	expect := func(when string, want cluster.Health) {
		t.Helper()
		if s.report.Health != want || len(s.actions) > 0 {
			t.Fatalf("%s: %v, %+v", when, s.actions, s.report)
		}
	}
	s.run(health.Pass, time.Second)
	s.run(health.Timeout, 20*time.Second)
	expect("without evidence", cluster.HealthDead)

	s.awaits = true
	s.run(health.Timeout, time.Hour)
	expect("with evidence", cluster.HealthFailing)

	s.awaits = false
	s.run(health.Timeout, resumeTimeout)
	expect("after the dependency has returned", cluster.HealthFailing)

	s.run(health.Timeout, 2*time.Second)
	if !slices.Contains(s.actions, ActKill) {
		t.Errorf("a service that does not resume is not killed: %+v", s.report)
	}
}
