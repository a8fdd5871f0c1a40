package reconcile

import (
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// externalFixture is a Reconciler on the owner of a cold service that needs a database and a directory server.
type externalFixture struct {
	*replacementFixture
	down     string         // the endpoint that refuses connections
	attempts map[string]int // by endpoint, without the routine ones
}

func newExternalFixture() *externalFixture {
	f := &externalFixture{replacementFixture: newReplacementFixture(), attempts: map[string]int{}}
	res := &f.in.State.Policy.Groups[0].Resources[0]
	res.ExternalDependencies = []string{"ldap:389", "db:5432"}
	res.RestartThreshold, res.RestartPeriod = 1, time.Hour
	f.in.Leased["web"] = f.now.Add(24 * time.Hour)
	f.in.DependencyResults = map[ExternalDependency]DependencyResult{}
	return f
}

func (f *externalFixture) becomeStandby() {
	f.in.State.Nodes = map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}}
	f.in.State.Groups["web"] = cluster.GroupState{Owner: "n2"}
}

func (f *externalFixture) request(check time.Time) {
	gs := f.in.State.Groups["web"]
	gs.Recovery.DependencyCheck = check
	f.in.State.Groups["web"] = gs
}

func (f *externalFixture) finish(attempts []DependencyAttempt) {
	for _, a := range attempts {
		if !a.IsRoutine {
			f.attempts[a.Endpoint]++
		}
		f.in.DependencyResults[a.ExternalDependency] = DependencyResult{ID: a.ID, Connected: a.Endpoint != f.down}
	}
}

// run makes a pass after each result and whenever a plan asks for one, and returns the last plan.
func (f *externalFixture) run(d time.Duration) Plan {
	for end := f.now.Add(d); ; {
		plan := f.reconcile().Plan
		f.finish(plan.DependencyAttempts)
		switch {
		case len(plan.DependencyAttempts) > 0:
		case plan.Wake.IsZero(), plan.Wake.After(end):
			f.now = end
			return plan
		default:
			f.now = plan.Wake
		}
	}
}

func TestOnlyUnreachableDependencyIsPolledOnStandby(t *testing.T) {
	f := newExternalFixture()
	f.becomeStandby()
	f.down = "db:5432"
	if f.run(time.Hour); len(f.attempts) > 0 {
		t.Fatalf("attempts without a request: %v", f.attempts)
	}

	check := f.now
	f.request(check)
	plan := f.run(time.Minute)
	got := plan.Report.Groups["web"].Dependencies
	if !got.Check.Equal(check) || !slices.Equal(got.Unreachable, []string{f.down}) {
		t.Errorf("report %+v", got)
	}

	f.request(time.Time{})
	f.down = ""
	got = f.run(time.Hour).Report.Groups["web"].Dependencies
	if len(got.Unreachable) > 0 || f.attempts["db:5432"] != 14 || f.attempts["ldap:389"] != 1 {
		t.Errorf("report %+v, attempts %v", got, f.attempts)
	}
}

func TestDependencyRequestNeedsNewerAttemptsForAllDependencies(t *testing.T) {
	f := newExternalFixture()
	f.request(f.now)
	older := f.reconcile().Plan.DependencyAttempts
	check := f.now.Add(-time.Hour) // A new leader has another clock.
	f.request(check)
	f.finish(older)
	newer := f.reconcile().Plan.DependencyAttempts

	for finished := range 3 {
		f.finish(newer[:finished])
		if got := f.reconcile().Plan.Report.Groups["web"].Dependencies; got.Check.Equal(check) != (finished == 2) {
			t.Errorf("after %d of 2 attempts: %+v", finished, got)
		}
	}
}

func TestOwnerChecksDependenciesWithoutRequest(t *testing.T) {
	f := newExternalFixture()
	f.run(time.Hour)
	f.down = "db:5432"
	plan := f.run(routineCheckInterval)
	if got := plan.Report.Groups["web"].Dependencies; !slices.Equal(got.Unreachable, []string{f.down}) || len(plan.Actions) > 0 {
		t.Errorf("report %+v, actions %v", got, plan.Actions)
	}
}

func TestStandbyThatSkipsAttemptAgreesWithOwner(t *testing.T) {
	f := newExternalFixture()
	f.becomeStandby()
	lacked := []string{"db:5432"}
	f.in.State.Groups["web"] = cluster.GroupState{Owner: "n2", Recovery: cluster.Recovery{DependencyCheck: f.now, Unreachable: lacked}}
	for _, a := range f.reconcile().Plan.DependencyAttempts {
		f.in.DependencyResults[a.ExternalDependency] = DependencyResult{ID: a.ID, Skipped: true}
	}
	if got := f.reconcile().Plan.Report.Groups["web"].Dependencies; !slices.Equal(got.Unreachable, lacked) {
		t.Errorf("got %+v", got)
	}
}

// A new firewall rule may reach the standby later than the owner.
func TestStandbyKeepsCheckingWhatOwnerLacks(t *testing.T) {
	f := newExternalFixture()
	f.becomeStandby()
	lacked := []string{"db:5432"}
	f.in.State.Groups["web"] = cluster.GroupState{Owner: "n2", Recovery: cluster.Recovery{DependencyCheck: f.now, Unreachable: lacked}}
	f.run(time.Hour)

	f.now = f.now.Add(routineCheckInterval)
	for _, a := range f.reconcile().Plan.DependencyAttempts {
		f.in.DependencyResults[a.ExternalDependency] = DependencyResult{ID: a.ID, Skipped: true}
	}
	if got := f.run(0).Report.Groups["web"].Dependencies; len(got.Unreachable) > 0 {
		t.Errorf("after a skipped attempt: %+v", got)
	}

	f.down = "db:5432"
	if got := f.run(routineCheckInterval).Report.Groups["web"].Dependencies; !slices.Equal(got.Unreachable, lacked) {
		t.Errorf("after the loss: %+v", got)
	}
}

func TestOnlySuccessfulStartCountsAsLogin(t *testing.T) {
	f := newExternalFixture()
	f.running.Policy.ExternalDependencies = []string{"db:5432"}
	starting, working := Resource{State: cluster.StateOnlinePending}, Resource{State: cluster.StateOnline, Health: cluster.HealthHealthy}
	for i, snap := range []Resource{working, starting, {State: cluster.StateFailed}, starting, working, working} {
		f.running.Observed.Resource, f.now = snap, f.now.Add(routineCheckInterval)
		attempts := f.reconcile().Plan.DependencyAttempts
		f.finish(attempts)
		if attempts[0].HasLoggedIn != (i == 4) {
			t.Errorf("step %d: %+v", i, attempts[0])
		}
	}
}

func TestPossibleOwnersCheckDependencies(t *testing.T) {
	for role, want := range map[cluster.Role]int{cluster.RoleMember: 2, cluster.RoleWitness: 0} {
		f := newExternalFixture()
		f.in.State.Nodes = map[string]cluster.NodeState{"n1": {Role: role}}
		f.in.State.Groups["web"] = cluster.GroupState{Owner: "n2"}
		f.request(f.now)
		if got := f.reconcile().Plan.DependencyAttempts; len(got) != want {
			t.Errorf("%s: %v", role, got)
		}
	}
}

func TestUnreachableDependencyHoldsBackOnlyFailedDeployment(t *testing.T) {
	f := newExternalFixture()
	expect := func(when string, plan Plan, status cluster.RestartStatus, starts int) {
		t.Helper()
		if got := plan.Report.Groups["web"].Resources["app"].Restart; got != status || len(plan.Actions) != starts {
			t.Errorf("%s: status %q, actions %v", when, got, plan.Actions)
		}
	}
	notDeployed := Resource{State: cluster.StateFailed, Symptom: cluster.SymptomNotDeployed, FailedAt: f.now}
	f.running.Observed.Resource = notDeployed
	expect("before the check", f.run(time.Second), cluster.RestartPending, 0)
	expect("no check is requested", f.run(maxDependencyWait), cluster.RestartPending, 1)
	f.down = "db:5432"
	f.request(f.now)
	expect("the database is down", f.run(time.Minute), cluster.RestartExhausted, 0)

	f.running.Observed.Resource = Resource{State: cluster.StateFailed}
	expect("a crash", f.run(0), cluster.RestartPending, 1)
	f.running.Observed.Resource = Resource{State: cluster.StateOffline}
	expect("a first start", f.run(0), "", 1)

	f.running.Observed.Resource = notDeployed
	f.down = ""
	expect("the database is back", f.run(dependencyRetryInterval), cluster.RestartPending, 1)
}

// The leader requests no check for a standby, whose service must not be killed either.
func TestFileServerIsCheckedWhileProbesFail(t *testing.T) {
	const dir = "/srv/uploads"
	f := newExternalFixture()
	f.in.State.Policy.Groups[0].SharedData = []string{dir}
	if f.run(time.Hour); len(f.attempts) > 0 {
		t.Fatalf("attempts for a healthy service: %v", f.attempts)
	}

	f.running.Observed.Resource.SuspectProbes = []string{"web"}
	for _, f.down = range []string{"", dir, ""} {
		report := f.run(2 * dependencyRetryInterval).Report.Groups["web"].Dependencies
		view, _ := f.reconciler.View(f.running, &f.in.State, false)
		if want := f.down == dir; view.AwaitsDependency != want || slices.Contains(report.Unreachable, dir) != want {
			t.Errorf("%q is down: %+v, %+v", f.down, view, report)
		}
	}
	if len(f.attempts) != 1 {
		t.Errorf("other dependencies were polled: %v", f.attempts)
	}
}

func TestSilentProxyWaitsOnlyForFailingBackend(t *testing.T) {
	f := newExternalFixture()
	def := f.running.Definition
	def.Key.Resource, def.Policy.Name = "proxy", "proxy"
	proxy, backend := f.reconciler.Restore(def), f.running
	proxy.Observed.Resource = Resource{State: cluster.StateOnline, Health: cluster.HealthDead, Symptom: cluster.SymptomHung}
	backend.Policy.ExternalDependencies = []string{"db:5432"}

	for _, health := range []cluster.Health{cluster.HealthHealthy, cluster.HealthImpaired, cluster.HealthFailing, cluster.HealthDead} {
		backend.Observed.Resource.Health = health
		if view, _ := f.reconciler.View(proxy, &f.in.State, false); view.AwaitsDependency != (health == cluster.HealthFailing) {
			t.Errorf("the backend is %s: %+v", health, view)
		}
		if view, _ := f.reconciler.View(backend, &f.in.State, false); view.AwaitsDependency {
			t.Errorf("a backend that is %s excuses itself", health)
		}
	}
}

func TestProxyKnowsTheStateOfItsBackend(t *testing.T) {
	f := newExternalFixture()
	def := f.running.Definition
	def.Key.Resource, def.Policy.Name, def.Backends = "proxy", "proxy", []string{def.Key.Resource}
	backend := f.running
	backend.Policy.ExternalDependencies = nil
	proxy := f.reconciler.Restore(def)
	proxy.Observed.Resource = Resource{State: cluster.StateOnline, Health: cluster.HealthDead, Symptom: cluster.SymptomHung}

	for name, c := range map[string]struct {
		backend   Resource
		want      BackendState
		isExcused bool
	}{
		"healthy":       {Resource{State: cluster.StateOnline, Health: cluster.HealthHealthy}, BackendsHealthy, false},
		"without probe": {Resource{State: cluster.StateOnline}, "", false},
		"busy":          {Resource{State: cluster.StateOnline, Health: cluster.HealthImpaired, IsBusy: true}, BackendIsBusy, false},
		"failing":       {Resource{State: cluster.StateOnline, Health: cluster.HealthFailing}, "", true},
		"starting":      {Resource{State: cluster.StateOnlinePending}, "", false},
		"migrating":     {Resource{State: cluster.StateOnlinePending, HasNewApplication: true}, "", true},
	} {
		backend.Observed.Resource = c.backend
		if view, _ := f.reconciler.View(proxy, &f.in.State, false); view.Backends != c.want || view.AwaitsDependency != c.isExcused {
			t.Errorf("%s: %+v", name, view)
		}
	}
}
