// This file decides about one resource on one node: whether it runs, whether it has failed, and which call of
// its driver comes next. Package placement decides what is to be done with it. It has no goroutine, lock, driver or
// clock: internal/agent/runner carries events in and effects out, and so does the simulator.

package reconcile

import (
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/resources"
)

// MachineConfig is what decisions about a resource depend on.
type MachineConfig struct {
	cluster.ResourcePolicy
	Probes      []health.Spec
	HungTimeout time.Duration // hung_timeout
	ResumeHint  string        // how an administrator takes it back after a stop by hand
	LogHint     string        // where an administrator of this node reads what it has written; empty: nowhere
	Outage      Outage        // of the previous Machine, to be continued
	// Needed reports that it has served the clients of this node, and no decision has ended that. Step changes it, and the
	// next agent is to begin with it.
	Needed bool
}

// Machine is what a node knows about a resource, and what it is doing to it. It does no I/O and never blocks: Step
// takes an event and returns what is to be done. Not safe for concurrent use. Instants are the node's own boot-time
// clock.
type Machine struct {
	MachineConfig
	moment
	action
	sight
	failing
	probing
	hand
	outage  Outage
	rescued bool // as ClusterView
	launch
	Blind Blind // to be read only

	last  cluster.ResourceState // as reported last
	since time.Time             // when that began
}

// moment belongs to the present Step.
type moment struct {
	now    time.Time
	leased bool
	missed bool // the event is a check that has failed
	out    Effects
}

// sight is the answer of the operating system.
type sight struct {
	status   resources.Status
	known    bool      // it has answered
	asked    uint64    // number of the newest question
	believed uint64    // the newest question whose answer counts, or which an action made obsolete
	trouble  string    // why there was no answer
	pending  time.Time // since when it starts or stops without an action of this Machine; zero: it does not
	used     bool      // what runs may have clients: somebody else has started it, or it has been online

	frozenSince time.Time // of the latest freeze
}

// failing holds what led, or may lead, to a failure.
type failing struct {
	expected bool      // it was seen running here and was not stopped
	sign     time.Time // the first sign of a possible failure; zero: there is none
	failure  string
	words    string // by which the resource explained it; empty: by none
	failedAt time.Time
	forgiven bool // the OS still reports the former failure, which no longer counts
	restarts []time.Time
	blocked  string // why a kill could not be proven
	staged   uint64 // event of the newest staged failure
	test     bool   // failure is that one
}

// launch is the newest start.
type launch struct {
	begun time.Time     // zero: not known
	took  time.Duration // until its probes passed; 0: they have not
}

// hand holds the orders of administrators for a resource that was stopped by hand.
type hand struct {
	orders *uint64 // number of orders to bring it online, at the last check; nil: not checked yet
	heeded bool    // an order came after it was stopped by hand
}

// Event is what has happened: exactly one of the types below.
type Event interface{ event() }

type (
	// ActionRequested is an action that reconcile.Node wants. It is ignored if the same or a stronger one is in progress.
	ActionRequested struct{ Action Action }
	// CallReturned is the end of a call of the driver, also of a cancelled one. Every call must end.
	CallReturned struct {
		Call uint64
		Err  error // nil: the operating system has confirmed the goal
	}
	// StatusReceived is the answer of the operating system to a question.
	StatusReceived struct {
		Query  uint64
		Status resources.Status
		Err    error // why there is none
	}
	// StatusChanged is an event of the operating system: something may have changed.
	StatusChanged struct{}
	// ProbeCompleted is the result of a probe.
	ProbeCompleted struct{ Result health.Result }
	// ClusterView is the cluster's part of what is known about the resource.
	ClusterView struct {
		NewRound       bool     // a new round of the group's restarts has begun
		NotOwner       bool     // its group is on another node, or on none
		Unwanted       bool     // the group is known to be away, or the resource is ordered offline
		CauseResolved  bool     // what made it fail is gone, as its driver reports
		OnlineRequests uint64   // number of orders to bring it online
		FailedOver     bool     // its group has come here without a plan
		Proven         []string // marks of the probes that have passed on some node
		TestFailure    cluster.InjectedFailure
		QuorumOutage   bool // the group has not been served since there was no majority: that will have an event
		InMaintenance  bool // a maintenance covers it
	}
	// TenureStarted reports that this process holds a lease for a new epoch of the group: it serves the clients from now on.
	TenureStarted struct{}
	// LogCollected is what the resource wrote before it failed.
	LogCollected struct{ Lines string }
	// Tick reports that the time of Effects.Wake has come.
	Tick struct{}
)

func (ActionRequested) event() {}
func (CallReturned) event()    {}
func (StatusReceived) event()  {}
func (StatusChanged) event()   {}
func (ProbeCompleted) event()  {}
func (ClusterView) event()     {}
func (TenureStarted) event()   {}
func (LogCollected) event()    {}
func (Tick) event()            {}

// Effects is what is to be done now, in this order.
type Effects struct {
	Cancel bool      // the calls in progress
	Call   Call      // to be made; Number 0: none
	Query  uint64    // to be asked at once, whatever other question is in progress; 0: none
	Wake   time.Time // of the next Tick; zero: none is needed

	Accepted   bool           // the action that was asked for has begun
	Reconcile  bool           // the next round of the act loop is due: an action has ended, or is blocked
	Finished   ActionKind     // the action that has ended; empty: none
	Err        error          // of that action
	Failure    string         // why the resource has just failed; empty: it has not
	ReadyStart time.Time      // Outage.Up, for the next agent; zero: it has not changed
	Steps      []cluster.Step // for the cluster's history, without names and time
}

// Call is a call of the driver.
type Call struct {
	Number          uint64
	Kind            ActionKind
	Epoch           uint64
	AfterFailedStop bool // a kill after a stop that did not succeed: a script has only the stop budget left

	LeaseEnd time.Time // as in reconcile.Action
}

// NewMachine returns the Machine of a resource about which nothing is known yet.
func NewMachine(c MachineConfig) *Machine {
	m := &Machine{MachineConfig: c, outage: c.Outage, Blind: Blind{}}
	m.fold, m.marks = health.NewTracker(c.Probes, c.PendingTimeout), make(map[string]string, len(c.Probes))
	for _, p := range c.Probes {
		m.marks[p.Name] = p.Fingerprint()
	}
	return m
}

// Step takes an event that happened at now; leased reports that this node holds a lease for the group at that moment.
func (m *Machine) Step(e Event, now time.Time, leased bool) Effects {
	m.moment = moment{now: now, leased: leased}
	switch e := e.(type) {
	case ActionRequested:
		m.begin(e.Action)
	case CallReturned:
		m.ended(e)
	case StatusReceived:
		m.answered(e)
	case StatusChanged:
		m.suspect(now)
	case ProbeCompleted:
		if m.isFrozen() {
			break
		}
		m.out.Steps = m.Blind.note(e.Result, now, !m.outage.spared.IsZero())
		m.missed = e.Result.Outcome.Failed()
		m.heard(e.Result)
		m.judge()
	case ClusterView:
		m.follow(e)
	case TenureStarted:
		m.outage.owned = now
		m.outage.retell()
	case LogCollected:
		if m.words = e.Lines; m.words != "" {
			m.out.Steps = append(m.out.Steps, cluster.Step{Kind: cluster.StepLastOutput, Why: m.words})
		}
	case Tick:
		m.proceed()
	}
	if !watched(m) { // nothing is probed, so no repair would be seen
		clear(m.Blind)
	}
	return m.out
}

// NextQuery numbers a question to the operating system that begins now. A late answer may be outdated.
func (m *Machine) NextQuery() uint64 {
	m.asked++
	return m.asked
}

// answered evaluates an answer.
func (m *Machine) answered(a StatusReceived) {
	if m.confirms(a) {
		m.finish(a)
		return
	}
	switch {
	case a.Err != nil:
		// No answer is no evidence: the former state stays, and the status shows the trouble.
		m.trouble = "status unknown: " + a.Err.Error()
		// What served under the former agent counts as running, if probes can show that it does not.
		if m.believed == 0 && !m.known && m.Needed && len(m.Probes) > 0 && m.doing == "" {
			m.saw(resources.Status{Running: true})
			m.fold = m.fold.WithStartCompleted()
		}
		if watched(m) && m.doing == "" { // a status may wait for a stop
			m.out.Steps = append(m.out.Steps, m.Blind.note(health.Result{Probe: statusProbe, Outcome: health.Skip,
				Detail: a.Err.Error()}, m.now, !m.outage.spared.IsZero())...)
		}
	//safeguard:old-status-believed 2 lines
	case a.Query > m.believed:
		m.believed = a.Query
		m.saw(a.Status)
		m.trouble = ""
		delete(m.Blind, statusProbe)
	}
	m.judge()
}

// follow applies the cluster's part of what is known.
func (m *Machine) follow(t ClusterView) {
	switch o := &m.outage; {
	case t.InMaintenance:
		o.spared = m.now
	case !o.spared.IsZero() && m.now.Sub(o.spared) >= lasting:
		o.spared = time.Time{}
		o.retell()
	}
	if m.outage.dark && !t.QuorumOutage { // its event has said that all is served
		m.outage.retell()
	}
	m.outage.dark = t.QuorumOutage
	m.Needed = m.Needed && !t.Unwanted
	if m.ordered(t.TestFailure, m.orders == nil) && m.IsSettled() && m.status.Running && m.failure == "" {
		m.fail(t.TestFailure.Why)
		m.test = true
		m.account()
	}
	//safeguard:standby-outage-inherited
	if t.NotOwner { // the next lease may be there before the event Owned
		m.outage.owned = m.now
	}
	idle := t.NotOwner && m.RunOn != cluster.RunOnEveryNode // a failure here no longer counts
	if t.NewRound || idle {
		m.forget(t.NewRound)
	}
	if idle {
		m.outage.end()
		m.account() // the group may be back before the next answer
	}
	// Orders from before this process's first check are older than what it finds.
	if m.orders != nil && *m.orders != t.OnlineRequests {
		m.heeded = true
	}
	m.orders, m.rescued = &t.OnlineRequests, t.FailedOver
	m.trust(t.Proven)
	if t.CauseResolved && m.IsSettled() { // it starts again without a penalty
		m.failure, m.restarts, m.status.Failed = "", nil, false
	}
	if !m.NextHealthChange().IsZero() {
		m.judge()
	}
	m.recordOpenOutage() // nothing else happens to a service that is stopped
}
