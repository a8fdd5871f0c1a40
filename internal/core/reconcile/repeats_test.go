package reconcile

import (
	"slices"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// A repeatFixture is a holdFixture in which a Machine provides the state of Tomcat.
type repeatFixture struct {
	holdFixture
	tomcat *erringService
}

func newRepeatFixture(t *testing.T) repeatFixture {
	f := repeatFixture{newHoldFixture(), newErringService(t)}
	f.in.Leased["web"] = f.tomcat.now.Add(time.Hour)
	f.tomcat.run(health.Pass, time.Second)
	f.set(stoppedService, "apache")
	return f
}

// planAfter lets time pass, and reconciles once.
func (f repeatFixture) planAfter(d time.Duration) Plan {
	f.tomcat.now = f.tomcat.now.Add(d)
	f.set(f.tomcat.machine.TakeSnapshot(f.tomcat.now), "tomcat")
	for _, inst := range f.reconciler.Instances() {
		inst.Observed.Resource = *f.snapshots[inst.Key.Resource]
	}
	return f.reconciler.Reconcile(f.in, f.tomcat.now).Plan
}

// beginStop carries out the first action of the plan, which must stop or kill Tomcat.
func (f repeatFixture) beginStop(t *testing.T) (end func()) {
	t.Helper()
	plan := f.planAfter(0)
	if len(plan.Actions) == 0 || plan.Actions[0].Resource != "tomcat" {
		t.Fatalf("the plan is %q", formatActions(plan))
	}
	call := f.tomcat.step(ActionRequested{plan.Actions[0]}).Call.Number
	return func() { f.tomcat.step(StatusReceived{Query: f.tomcat.step(CallReturned{Call: call}).Query}) }
}

// A browser repeats a request when its connection closes, which for a failing service is only at the end of the stop. Until a
// second after that, the address must neither hold connections nor leave for a node that would.
func TestRepeatedRequestsAreRefusedAfterASlowStop(t *testing.T) {
	fail := func(f repeatFixture) { f.tomcat.run(health.Wrong, 10*time.Second) }
	for name, prepare := range map[string]func(repeatFixture){
		"ordered restart": func(f repeatFixture) {
			fail(f)
			f.tomcat.step(ClusterView{RestartOrder: 1})
		},
		"kill": func(f repeatFixture) {
			f.tomcat.step(StatusReceived{Query: f.tomcat.machine.NextQuery(), Status: resources.Status{Running: true, Escaped: true}})
		},
		"failover": func(f repeatFixture) { f.release(cluster.TriggerFailover) },
		"switchover of a failing service": func(f repeatFixture) {
			fail(f)
			f.release(cluster.TriggerMove)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newRepeatFixture(t)
			prepare(f)
			refuses := func(plan Plan) bool {
				return !plan.Holds[addressKey].IsDue && !slices.ContainsFunc(plan.Actions, func(a Action) bool { return a.Resource == "ip" })
			}

			endStop := f.beginStop(t)
			if !refuses(f.planAfter(5 * time.Second)) {
				t.Error("clients are not refused during the stop")
			}

			endStop()
			if plan := f.planAfter(900 * time.Millisecond); !refuses(plan) || plan.Wake.Sub(f.tomcat.now) != 100*time.Millisecond {
				t.Errorf("after the stop, clients are refused: %t, and the next pass is after %s", refuses(plan), plan.Wake.Sub(f.tomcat.now))
			}
			if refuses(f.planAfter(100 * time.Millisecond)) {
				t.Error("clients are still refused a second after the stop")
			}
		})
	}
}

func TestAddressRefusesRepeatedRequestsBeforeItLeavesACrashedService(t *testing.T) {
	f := newRepeatFixture(t)
	f.tomcat.step(StatusReceived{Query: f.tomcat.machine.NextQuery(), Status: resources.Status{Failed: true}})
	f.release(cluster.TriggerFailover)
	if atOnce, later := formatActions(f.planAfter(0)), formatActions(f.planAfter(time.Second)); atOnce != "" || later != "stop ip" {
		t.Errorf("the plan is %q at once, and %q a second later", atOnce, later)
	}
}

func TestAddressLeavesAtOnceAfterTheRequestsHaveFinished(t *testing.T) {
	f := newRepeatFixture(t)
	f.release(cluster.TriggerMove)
	f.in.Finishes = map[Key]FinishState{{"web", "tomcat"}: FinishDone}
	endStop := f.beginStop(t)
	endStop()
	if got := formatActions(f.planAfter(0)); got != "stop ip" {
		t.Errorf("after the stop, the plan is %q", got)
	}
}
