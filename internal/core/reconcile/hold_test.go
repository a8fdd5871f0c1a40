package reconcile

import (
	"fmt"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

var addressKey = Key{"web", "ip"}

// holdFixture is a finishFixture in which the clients of Apache's port 443 can wait.
type holdFixture struct{ *finishFixture }

func newHoldFixture() holdFixture {
	f := holdFixture{newFinishFixture()}
	f.reconciler.findActive(Key{"web", "apache"}).HeldPorts = []uint16{443}
	f.in.Holds = map[Key]HoldState{addressKey: {}}
	f.set(working, "tomcat", "apache", "ip")
	return f
}

// newArrivalFixture returns a node to which the group has just moved.
func newArrivalFixture() holdFixture {
	f := newHoldFixture()
	f.set(stoppedService, "tomcat", "apache", "ip")
	return f
}

var (
	working        = Resource{State: cluster.StateOnline, Running: true, HasWorked: true}
	beingStarted   = Resource{State: cluster.StateOnlinePending, Running: true, Action: ActStart}
	awaitingProbes = Resource{State: cluster.StateOnlinePending, Running: true}
)

func (f holdFixture) set(snap Resource, names ...string) {
	for _, name := range names {
		*f.snapshots[name] = snap
	}
}

// expectHold reconciles once and carries out the hold. want is "ACTIONS | HOLD", where "closed" stands for an arriving address.
func (f holdFixture) expectHold(t *testing.T, when, want string) {
	t.Helper()
	for _, inst := range f.reconciler.Instances() {
		inst.Observed.Resource = *f.snapshots[inst.Key.Resource]
	}
	plan := f.reconciler.Reconcile(f.in, f.now).Plan
	hold := plan.Holds[addressKey]
	if f.in.Holds != nil {
		f.in.Holds[addressKey] = HoldState{IsArriving: hold.IsArriving, Held: hold.Held}
	}

	got := formatActions(plan) + " |"
	if hold.IsArriving {
		got += " closed"
	}
	if len(hold.Held) > 0 {
		got += fmt.Sprint(" held ", hold.Held)
	}
	if len(hold.Open) > 0 {
		got += fmt.Sprint(" open ", hold.Open)
	}
	if got != want {
		t.Fatalf("%s: plan %q, want %q", when, got, want)
	}
}

// arrive brings an arrival fixture to where the address is online and Tomcat is starting.
func (f holdFixture) arrive(t *testing.T) {
	t.Helper()
	f.expectHold(t, "before the address is closed", "start tomcat | closed held [443]")
	f.set(beingStarted, "tomcat")
	f.expectHold(t, "when the address is closed", "start ip | closed held [443]")
	f.set(working, "ip")
	f.set(awaitingProbes, "tomcat")
	f.expectHold(t, "while Tomcat starts", " | closed held [443]")
}

func TestAddressArrivesClosedAndOpensWithItsServices(t *testing.T) {
	f := newArrivalFixture()
	f.arrive(t)
	f.set(working, "tomcat")
	f.expectHold(t, "after Tomcat", "start apache | closed held [443]")
	f.set(awaitingProbes, "apache")
	f.expectHold(t, "while Apache starts", " | closed held [443]")
	f.set(working, "apache")
	f.expectHold(t, "after Apache", " | open [443]")
}

func TestAddressWaitsForItsServicesIfNothingCanBeHeld(t *testing.T) {
	for name, change := range map[string]func(holdFixture){
		"no support":          func(f holdFixture) { f.in.Holds = nil },
		"turned off":          func(f holdFixture) { f.reconciler.findActive(Key{"web", "apache"}).HeldPorts = nil },
		"explicit depends_on": func(f holdFixture) { f.reconciler.findActive(addressKey).StaysWithGroup = false },
		"announce":            func(f holdFixture) { f.in.State.Policy.Groups[0].Announce.Timeout = time.Minute },
		"no lease":            func(f holdFixture) { f.in.Leased = nil },
		"previous owner":      func(f holdFixture) { f.editGroup(func(gs *cluster.GroupState) { gs.TakeoverIndex = 7 }) },
		"another owner":       func(f holdFixture) { f.editGroup(func(gs *cluster.GroupState) { gs.Owner = "n2" }) },
		"started by hand":     func(f holdFixture) { f.set(awaitingProbes, "tomcat") },
	} {
		f := newArrivalFixture()
		change(f)
		for _, inst := range f.reconciler.Instances() {
			inst.Observed.Resource = *f.snapshots[inst.Key.Resource]
		}
		plan := f.reconciler.Reconcile(f.in, f.now).Plan
		if actions := formatActions(plan); plan.Holds[addressKey].IsArriving || actions != "" && actions != "start tomcat" {
			t.Errorf("%s: actions %q, hold %+v", name, actions, plan.Holds[addressKey])
		}
	}
}

func TestArrivingAddressStillNeedsTheLease(t *testing.T) {
	f := newArrivalFixture()
	f.expectHold(t, "with the lease", "start tomcat | closed held [443]")
	f.now = f.now.Add(2 * time.Hour)
	f.expectHold(t, "without the lease", " | held [443]")

	f = newArrivalFixture()
	f.arrive(t)
	f.now = f.now.Add(2 * time.Hour)
	f.expectHold(t, "during the hold", "kill tomcat, kill ip | closed held [443]")
}

func TestOnlyTheFirstAttemptIsHeld(t *testing.T) {
	f := newArrivalFixture()
	f.arrive(t)
	f.set(Resource{State: cluster.StateFailed, Running: true, FailedAt: f.now}, "tomcat")
	f.expectHold(t, "after the failure", "kill tomcat | closed")
	f.set(beingStarted, "tomcat")
	f.expectHold(t, "in the second attempt", " | closed")
	f.set(working, "tomcat", "apache")
	f.expectHold(t, "when the group is up", " | open [443]")

	f.set(Resource{State: cluster.StateFailed, Running: true, FailedAt: f.now, HasWorked: true}, "tomcat")
	f.expectHold(t, "after a later crash", "kill tomcat, stop apache | held [443]")
}

func TestRestartInPlaceHoldsUntilTheServerIsOnline(t *testing.T) {
	f := newHoldFixture()
	f.expectHold(t, "before the restart", " | open [443]")
	f.editGroup(func(gs *cluster.GroupState) {
		gs.ManualRestart = cluster.ManualRestart{Resource: "tomcat", Node: "n1", Step: cluster.RestartStopping}
	})
	f.expectHold(t, "while requests finish", " | held [443]")

	// The stop may be quicker than the holder's start.
	f.set(stoppedService, "apache", "tomcat")
	f.in.Finishes = map[Key]FinishState{{"web", "apache"}: FinishDone}
	f.in.Holds[addressKey] = HoldState{Held: []uint16{443}, IsPending: true}
	f.expect(t, "before the hold is in place", "| apache")
	f.in.Holds[addressKey] = HoldState{Held: []uint16{443}}
	f.expect(t, "afterwards", "|")

	f.editGroup(func(gs *cluster.GroupState) { gs.ManualRestart = cluster.ManualRestart{} })
	f.set(awaitingProbes, "tomcat")
	f.expectHold(t, "while Tomcat starts", " | held [443]")
	f.set(working, "tomcat", "apache")
	f.expectHold(t, "after the restart", " | open [443]")
}

// A browser at once repeats the request that a crash has cut. It must get an error, because the request may have been executed.
func TestHoldBeginsOnlyWhenTheRequestsOfACrashHaveBeenRepeated(t *testing.T) {
	f := newHoldFixture()
	crashedAt := f.now
	f.set(Resource{State: cluster.StateFailed, FailedAt: crashedAt, CutAt: crashedAt, HasWorked: true}, "tomcat")
	f.expectHold(t, "at the crash", "stop apache | held [443]")
	f.set(stoppedService, "apache")
	f.set(Resource{State: cluster.StateOnlinePending, Running: true, FailedAt: crashedAt, CutAt: crashedAt}, "tomcat")
	f.expectHold(t, "while Tomcat starts", " | held [443]")

	plan := f.reconciler.Reconcile(f.in, f.now).Plan
	if plan.Holds[addressKey].IsDue || plan.Wake != crashedAt.Add(time.Second) {
		t.Fatalf("at the crash, the hold is %+v, and the next pass is after %s", plan.Holds[addressKey], plan.Wake.Sub(crashedAt))
	}
	if hold := f.reconciler.Reconcile(f.in, plan.Wake).Plan.Holds[addressKey]; !hold.IsDue || len(hold.Held) == 0 {
		t.Errorf("a second later, the hold is %+v", hold)
	}
}

func TestNothingIsHeldUnlessTheClusterRestartsTheService(t *testing.T) {
	for name, change := range map[string]func(holdFixture){
		"stop by hand":    func(f holdFixture) { f.snapshots["tomcat"].StoppedManually = true },
		"restart by hand": func(f holdFixture) { f.snapshots["tomcat"].RestartedExternally = true },
		"maintenance mode": func(f holdFixture) {
			f.in.State.Maintenance = cluster.Maintenances{{Scope: cluster.Scope{Group: "web"}}}
		},
		"taken offline": func(f holdFixture) {
			f.editGroup(func(gs *cluster.GroupState) { gs.OfflineResources = map[string]bool{"tomcat": true} })
		},
		"group offline": func(f holdFixture) { f.editGroup(func(gs *cluster.GroupState) { gs.Offline = true }) },
		"group leaves":  func(f holdFixture) { f.release(cluster.TriggerFailover) },
		"no restart left": func(f holdFixture) {
			f.in.State.Policy.Groups[0].Resources[0].RestartThreshold = 0
			f.set(Resource{State: cluster.StateFailed, HasWorked: true}, "tomcat")
		},
	} {
		for _, current := range []HoldState{{}, {Held: []uint16{443}}} {
			f := newHoldFixture()
			f.in.Holds[addressKey] = current
			f.set(stoppedService, "tomcat", "apache")
			change(f)
			for _, inst := range f.reconciler.Instances() {
				inst.Observed.Resource = *f.snapshots[inst.Key.Resource]
			}
			if hold := f.reconciler.Reconcile(f.in, f.now).Plan.Holds[addressKey]; len(hold.Held)+len(hold.Open) > 0 {
				t.Errorf("%s, after %+v: %+v", name, current, hold)
			}
		}
	}
}

func TestRestartedAgentContinuesTheHoldThatItFinds(t *testing.T) {
	for found, want := range map[*HoldState]string{
		{IsArriving: true, Held: []uint16{443}}: " | closed held [443]",
		{IsArriving: true}:                      " | closed",
		{Held: []uint16{443}}:                   " | held [443]",
		{}:                                      " | open [443]",
	} {
		f := newHoldFixture()
		f.in.Holds[addressKey] = *found
		f.in.Leased, f.in.InheritedLease = nil, f.now.Add(time.Second)
		f.set(Resource{State: cluster.StateInitializing, Running: true}, "tomcat", "apache", "ip")
		f.expectHold(t, "before the first status", want)

		f.in.Leased, f.in.InheritedLease = map[string]time.Time{"web": f.now.Add(time.Hour)}, time.Time{}
		f.set(working, "tomcat", "ip")
		f.set(Resource{State: cluster.StateUnknown, Running: true}, "apache")
		f.expectHold(t, "before the first probe", want)
		f.set(working, "apache")
		f.expectHold(t, "afterwards", " | open [443]")
	}
}
