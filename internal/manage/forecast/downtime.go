package forecast

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/lease"
	"hacluster/resources"
)

// TimingReport is the output of `hactl timing`: the values derived from the profile and their effect on clients.
type TimingReport struct {
	Timing         lease.Timing      `json:"timing"`
	TakeoverWait   time.Duration     `json:"takeover_wait_ns"`   // for a group without exclusive resources
	PauseTolerance time.Duration     `json:"pause_tolerance_ns"` // the longest pause without a failover or restart
	Outages        []Outage          `json:"outages"`
	Notes          []catalog.Message `json:"notes,omitempty"`
	// Slower holds the takeover wait of each node that has a longer lease because it lacks the nftables filter.
	Slower map[string]time.Duration `json:"node_takeover_wait_ns,omitempty"`
}

// A Scenario is a kind of event for which a TimingReport predicts the downtime.
type Scenario string

const (
	NodeLoss     Scenario = "node-loss"     // the owner loses power
	ProcessDeath Scenario = "process-death" // a service crashes on the owner
	Hang         Scenario = "hang"          // the whole process of a service stops responding on the owner
	Stall        Scenario = "stall"         // all request threads of a Tomcat wait on the owner
	Switchover   Scenario = "switchover"    // an administrator moves the group
)

// Outage is the predicted downtime of one group in one scenario.
type Outage struct {
	Group    string        `json:"group"`
	Scenario Scenario      `json:"scenario"`
	Typical  time.Duration `json:"typical_ns,omitempty"`
	Worst    time.Duration `json:"worst_ns,omitempty"`
	Down     bool          `json:"down"`             // the group stays down, so there are no durations
	Starts   bool          `json:"starts,omitempty"` // see Outcome.Starts
}

// PredictTiming simulates each scenario for each group. For a group with several services, it reports the service whose
// failure costs most. It leaves out a scenario that has no effect or is not possible now.
func (c Cluster) PredictTiming() TimingReport {
	report := TimingReport{Timing: c.Timing, TakeoverWait: c.Timing.TakeoverWait(0), PauseTolerance: c.Timing.PauseTolerance(),
		Outages: []Outage{}, Notes: c.caveats()}

	// One simulation covers an event in every group, so that their number does not grow with the number of groups.
	state := c.warmUp().committed
	owners := map[string]bool{}
	runs := map[Scenario][][]Event{}
	addEvent := func(s Scenario, run int, e Event) {
		if run == len(runs[s]) {
			runs[s] = append(runs[s], nil)
		}
		runs[s][run] = append(runs[s][run], e)
	}
	for _, g := range c.Groups {
		if policy, _ := state.Policy.Group(g.Name); policy.RunsEverywhere() {
			report.Notes = append(report.Notes, catalog.New(catalog.ForecastBehindBalancer, "group", g.Name))
			continue
		}
		if owner := state.Groups[g.Name].Owner; owner != "" {
			owners[owner] = true
		}
		addEvent(Switchover, 0, Event{Kind: eventMoves, Group: g.Name})
		services := slices.DeleteFunc(g.EssentialResources(), func(r config.Resource) bool { return r.ResourcePolicy.Address })
		for i, r := range services {
			addEvent(ProcessDeath, i, Event{Kind: EventDies, Group: g.Name, Resource: r.Name})
			addEvent(Hang, i, Event{Kind: EventHangs, Group: g.Name, Resource: r.Name})
		}
		for i, r := range slices.DeleteFunc(services, func(r config.Resource) bool { return r.Spec.Kind != resources.KindTomcat }) {
			addEvent(Stall, i, Event{Kind: EventStalls, Group: g.Name, Resource: r.Name})
		}
	}
	for i, owner := range slices.Sorted(maps.Keys(owners)) {
		addEvent(NodeLoss, i, Event{Kind: EventDies, Node: owner})
	}

	scenarios := []Scenario{NodeLoss, ProcessDeath, Hang, Stall, Switchover}
	longest := map[Scenario]map[string]Outcome{}
	for _, s := range scenarios {
		longest[s] = map[string]Outcome{}
		for _, events := range runs[s] {
			for _, o := range c.Simulate(events).Groups {
				if previous := longest[s][o.Group]; o.Down || !previous.Down && o.Outage >= previous.Outage {
					longest[s][o.Group] = o
				}
			}
		}
	}

	for _, g := range c.Groups {
		for _, s := range scenarios {
			switch o := longest[s][g.Name]; {
			case o.Down:
				report.Outages = append(report.Outages, Outage{Group: g.Name, Scenario: s, Down: true})
			case o.Outage > 0:
				report.Outages = append(report.Outages, Outage{Group: g.Name, Scenario: s, Starts: o.Starts,
					Typical: o.Outage, Worst: o.Outage + c.allowance(s, g)})
			}
		}
	}
	return report
}

// allowance returns how much longer than simulated an outage lasts if it begins at the worst moment on a loaded machine.
func (c Cluster) allowance(s Scenario, g config.Group) time.Duration {
	const load = 125 * time.Millisecond
	var late time.Duration
	switch s {
	case NodeLoss: // The owner has just renewed its lease, and was also the leader.
		late = c.Timing.Heartbeat + c.Timing.Election()
	case ProcessDeath: // Only the next heartbeat reports the exit.
		late = c.Timing.Heartbeat
	case Hang, Stall: // The simulation waits half an interval for the next check.
		for _, r := range g.EssentialResources() {
			for _, p := range r.Probes {
				if p.DetectsHang() {
					late = max(late, p.Interval/2)
				}
			}
		}
	}
	return late + load
}
