package reconcile

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// recordedSteps sends one event per second, and returns the recorded steps as "second: kind".
func recordedSteps(m *Machine, leased bool, seconds int, event func(second int, now time.Time) Event) string {
	var out []string
	for s := range seconds {
		now := time.Unix(1_000_000+int64(s), 0)
		for _, step := range m.Step(event(s, now), now, leased).Steps {
			out = append(out, fmt.Sprintf("%d: %s", s, step.Kind))
		}
	}
	return strings.Join(out, ", ")
}

// startOwned makes the node the owner of a stopped resource, and starts the resource.
func startOwned(m *Machine, view ClusterView, now time.Time) {
	m.Step(StatusReceived{Query: m.NextQuery()}, now, true)
	m.Step(view, now, true)
	call := m.Step(ActionRequested{Action{Kind: ActStart}}, now, true).Call
	m.Step(StatusReceived{Query: m.NextQuery()}, now, true)
	query := m.Step(CallReturned{Call: call.Number}, now, true).Query
	m.Step(StatusReceived{Query: query, Status: resources.Status{Running: true}}, now, true)
}

// An event for each attempt would push everything else out of the history within half an hour.
func TestBlockedStopIsRecordedOnce(t *testing.T) {
	m, refused := NewMachine(MachineConfig{}), errors.New("target is busy")
	got := recordedSteps(m, true, 12, func(s int, _ time.Time) Event {
		switch s % 5 {
		case 0:
			return ActionRequested{Action{Kind: ActStop}}
		case 3: // The retry delay has passed.
			return Tick{}
		case 4:
			return StatusReceived{Query: m.NextQuery(), Status: resources.Status{Running: true}}
		}
		return CallReturned{Call: m.op.awaitedCall, Err: refused}
	})
	if got != "1: kill, 2: blocked" {
		t.Errorf("got %q", got)
	}
}

// ownerFixture runs a Reconciler and the Machine of a probed service on its owner, in steps of one second. It does not
// carry out the planned actions.
type ownerFixture struct {
	reconciler *Reconciler
	instance   *Instance
	machine    *Machine
	in         Input
	now        time.Time
	report     cluster.GroupReport
}

var fixtureStart = time.Unix(1_000_000, 0)

// newOwnerFixture returns a node that has just been given the group for the given reason.
func newOwnerFixture(rule cluster.Rule, proven bool) *ownerFixture {
	f := &ownerFixture{now: fixtureStart}
	policy := cluster.ResourcePolicy{Name: "app", RunOn: cluster.RunOnOwner, PendingTimeout: time.Minute,
		RestartAction: cluster.RestartThenFailover}
	f.in.State.Policy.Groups = []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{policy}}}
	f.in.State.Groups = map[string]cluster.GroupState{"web": {}}
	f.in.Leased = map[string]time.Time{"web": f.now.Add(time.Hour)}
	f.startAgent(false)
	f.pass()
	gs := cluster.GroupState{Owner: "n1", Epoch: 3, Phase: cluster.PhaseOwned, Why: cluster.Reason{Rule: rule}}
	if proven {
		gs.Proven = map[string][]string{"app": {f.machine.cfg.Probes[0].Fingerprint()}}
	}
	f.in.State.Groups["web"] = gs
	f.start()
	return f
}

func (f *ownerFixture) startAgent(needed bool) {
	policy := f.in.State.Policy.Groups[0].Resources[0]
	f.reconciler = NewReconciler("n1")
	f.instance = f.reconciler.Restore(Definition{Key: Key{"web", "app"}, Policy: policy, Settings: testSettings{}})
	f.machine = NewMachine(MachineConfig{Policy: policy, Needed: needed, HungTimeout: time.Hour,
		Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, Fall: 3, Rise: 2}}})
}

func (f *ownerFixture) pass() {
	if view, ok := f.reconciler.View(f.instance, &f.in.State, false); ok {
		f.machine.Step(view, f.now, true)
	}
	f.instance.Observed = f.machine.Observe(f.now)
	f.in.Wall = f.now
	f.report = f.reconciler.Reconcile(f.in, f.now).Plan.Report.Groups["web"]
}

func (f *ownerFixture) start() {
	view, _ := f.reconciler.View(f.instance, &f.in.State, false)
	startOwned(f.machine, view, f.now)
	f.pass()
}

func (f *ownerFixture) setStatus(st resources.Status) {
	f.machine.Step(StatusReceived{Query: f.machine.NextQuery(), Status: st}, f.now, true)
	f.pass()
}

func (f *ownerFixture) stop() {
	call := f.machine.Step(ActionRequested{Action{Kind: ActStop}}, f.now, true).Call
	f.pass()
	f.machine.Step(StatusReceived{Query: f.machine.Step(CallReturned{Call: call.Number}, f.now, true).Query}, f.now, true)
	f.pass()
}

func (f *ownerFixture) editGroup(edit func(*cluster.GroupState)) {
	gs := f.in.State.Groups["web"]
	edit(&gs)
	f.in.State.Groups["web"] = gs
	f.pass()
}

// probe sends one probe result per second. An empty outcome stands for a probe that cannot run.
func (f *ownerFixture) probe(outcome health.Outcome, seconds int) {
	for range seconds {
		result := health.Result{Probe: "web", Outcome: outcome, At: f.now}
		if outcome == "" {
			result.Outcome, result.Broken = health.Skip, true
		}
		f.machine.Step(ProbeCompleted{result}, f.now, true)
		f.pass()
		f.now = f.now.Add(time.Second)
	}
}

// outages lists the reported periods in seconds since the start of the fixture.
func (f *ownerFixture) outages() string {
	var periods []string
	for _, o := range f.report.Outages {
		period := fmt.Sprint(o.From.Sub(fixtureStart).Seconds(), "-")
		if !o.IsOngoing() {
			period += fmt.Sprint(o.To.Sub(fixtureStart).Seconds())
		}
		periods = append(periods, period)
	}
	return strings.Join(periods, " ")
}

func TestOutagesAfterTheGroupArrives(t *testing.T) {
	for name, c := range map[string]struct {
		rule     cluster.Rule
		unproven bool
		errors   int // seconds of error responses at the end of a start of 20 seconds
		want     string
	}{
		"a start after a failover":             {cluster.RuleNodeLost, false, 0, "0-20"},
		"a start after a switchover":           {cluster.RuleMove, false, 0, ""},
		"an application that warms up":         {cluster.RuleMove, false, 5, ""},
		"a switchover to a broken application": {cluster.RuleMove, false, 15, "13-20"},
		"a probe with a wrong path":            {cluster.RuleMove, true, 15, ""},
	} {
		f := newOwnerFixture(c.rule, !c.unproven)
		f.probe(health.Fail, 20-c.errors)
		f.probe(health.Wrong, c.errors)
		f.probe(health.Pass, 5)
		if got := f.outages(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// In each row the service has been available for the first 10 seconds.
func TestOutagesOfRunningService(t *testing.T) {
	slowStart := func(f *ownerFixture) {
		f.start()
		f.probe(health.Fail, 20)
	}
	restartAgent := func(f *ownerFixture, needed bool) {
		f.startAgent(needed)
		f.pass()
		f.setStatus(resources.Status{Running: true, Since: f.now.Add(-time.Second)})
	}
	for name, c := range map[string]struct {
		stage func(f *ownerFixture)
		want  string
	}{
		"a probe warns":                  {func(f *ownerFixture) { f.probe(health.Warn, 20) }, ""},
		"a pause that stays below fall":  {func(f *ownerFixture) { f.probe(health.Timeout, 2) }, ""},
		"a hang counts from its start":   {func(f *ownerFixture) { f.probe(health.Timeout, 20) }, "10-30"},
		"the service responds with 500s": {func(f *ownerFixture) { f.probe(health.Wrong, 20) }, "10-30"},
		"the probe breaks":               {func(f *ownerFixture) { f.probe("", 20) }, ""},
		"the probe breaks during an outage": {func(f *ownerFixture) {
			f.probe(health.Wrong, 10)
			f.probe("", 10)
		}, "10-30"},
		"intermittent errors": {func(f *ownerFixture) {
			f.probe(health.Wrong, 4)
			f.probe(health.Pass, 6)
			f.probe(health.Wrong, 4)
		}, "10-14 20-24"},
		"a crash and a restart": {func(f *ownerFixture) {
			f.setStatus(resources.Status{Failed: true})
			slowStart(f)
		}, "10-30"},
		"a hang during a shutdown that the cluster has not requested": {func(f *ownerFixture) {
			f.setStatus(resources.Status{Pending: true})
			f.now = f.now.Add(20 * time.Second)
			f.setStatus(resources.Status{Running: true})
		}, "10-30"},
		"a restart after the lease has expired, or for new settings": {func(f *ownerFixture) {
			f.stop()
			slowStart(f)
		}, "10-30"},
		"the resource is taken offline and online": {func(f *ownerFixture) {
			f.editGroup(func(gs *cluster.GroupState) { gs.OfflineResources = map[string]bool{"app": true} })
			f.stop()
			f.editGroup(func(gs *cluster.GroupState) { gs.OfflineResources = nil })
			slowStart(f)
		}, ""},
		"the group leaves in a switchover and returns": {func(f *ownerFixture) {
			f.editGroup(func(gs *cluster.GroupState) { gs.Phase = cluster.PhaseReleasing })
			f.stop()
			f.now = f.now.Add(time.Minute)
			f.editGroup(func(gs *cluster.GroupState) { gs.Phase, gs.Epoch = cluster.PhaseOwned, 5 })
			slowStart(f)
		}, ""},
		"new settings arrive during an outage": {func(f *ownerFixture) {
			f.setStatus(resources.Status{Failed: true})
			f.now = f.now.Add(5 * time.Second)
			f.machine = NewMachine(f.machine.cfg)
			f.pass()
			slowStart(f)
		}, "10-35"},
		"the service had failed as a standby before the group arrived": {func(f *ownerFixture) {
			f.editGroup(func(gs *cluster.GroupState) { gs.Owner, gs.Epoch = "n2", 4 })
			f.probe(health.Wrong, 20)
			f.editGroup(func(gs *cluster.GroupState) { gs.Owner, gs.Epoch = "n1", 5 })
			f.probe(health.Wrong, 5)
		}, "30-35"},
		"a manual stop and start": {func(f *ownerFixture) {
			f.setStatus(resources.Status{ManualStop: true})
			f.now = f.now.Add(time.Minute)
			f.setStatus(resources.Status{Running: true, Since: f.now})
			f.probe(health.Fail, 20)
		}, "10-90"},
		"the resource is restarted on request": {func(f *ownerFixture) {
			f.editGroup(func(gs *cluster.GroupState) { gs.OfflineResources = map[string]bool{"app@n1": true} })
			f.stop()
			f.editGroup(func(gs *cluster.GroupState) { gs.OfflineResources = nil })
			slowStart(f)
		}, ""},
		"the agent restarts": {func(f *ownerFixture) { restartAgent(f, true) }, ""},
		"the agent restarts during a planned start": {func(f *ownerFixture) {
			restartAgent(f, false)
			f.probe(health.Fail, 20)
		}, ""},
		"the service crashes while the agent restarts": {func(f *ownerFixture) {
			restartAgent(f, true)
			f.probe(health.Fail, 20)
		}, "12-30"},
		"the machine reboots": {func(f *ownerFixture) {
			f.startAgent(false)
			slowStart(f)
		}, "10-30"},
	} {
		f := newOwnerFixture(cluster.RuleStart, true)
		f.probe(health.Pass, 10)
		c.stage(f)
		f.probe(health.Pass, 5)
		if got := f.outages(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// A probe that has never passed may only have a wrong path.
func TestUnprovenProbeCausesNoOutage(t *testing.T) {
	f := newOwnerFixture(cluster.RuleStart, false)
	f.startAgent(true)
	f.setStatus(resources.Status{Running: true})
	f.probe(health.Wrong, 20)
	if got := f.outages(); got != "" || f.report.Resources["app"].Symptom != cluster.SymptomUnproven {
		t.Errorf("got %q and %+v", got, f.report.Resources["app"])
	}
}

// The script of the only probe is missing on a cold standby. The virtual IP must not wait for pending_timeout, but the
// time that it does wait is downtime.
func TestStartDoesNotWaitForBrokenProbe(t *testing.T) {
	f := newOwnerFixture(cluster.RuleNodeLost, true)
	f.probe("", 25)
	if got := f.outages(); got != "0-10" || f.report.Resources["app"].State != cluster.StateOnline {
		t.Errorf("got %q and %+v", got, f.report.Resources["app"])
	}
	// The script runs now, and shows that the service is not up yet. It has clients, but keeps its time to start.
	f.probe(health.Fail, 30)
	if got := f.report.Resources["app"]; got.Health != cluster.HealthFailing || got.State != cluster.StateUnknown {
		t.Errorf("the service is %+v", got)
	}
}

// The application was broken during its previous run. It has been repaired, and starts slowly after a switchover.
func TestWrongResponsesOfPreviousRunAreIgnored(t *testing.T) {
	f := newOwnerFixture(cluster.RuleMove, true)
	f.probe(health.Wrong, 1)
	f.stop()
	f.start()
	f.probe(health.Fail, 20)
	if got := f.outages(); got != "" {
		t.Errorf("got %q", got)
	}
}

func TestExternalRestartIsReportedUntilTheServiceWorks(t *testing.T) {
	for name, stop := range map[string][]resources.Status{
		"systemctl restart":    {{Pending: true, ManualStop: true, Restarting: true}},
		"package upgrade":      {{Pending: true, ManualStop: true}, {ManualStop: true}},
		"the stop is not seen": nil,
	} {
		f := newOwnerFixture(cluster.RuleMove, true)
		expect := func(when string, want bool) {
			if r := f.report.Resources["app"]; r.RestartedExternally != want {
				t.Errorf("%s, %s: %+v", name, when, r)
			}
		}
		f.setStatus(resources.Status{Running: true, Since: f.now})
		expect("during the agent's own start", false)
		f.probe(health.Pass, 20)

		for _, st := range stop {
			f.setStatus(st)
			expect("during the stop", st.Restarting)
		}
		f.setStatus(resources.Status{Running: true, Since: f.now})
		f.probe(health.Fail, 15)
		expect("during the start", true)
		f.probe(health.Pass, 5)
		expect("afterwards", false)
	}
}
