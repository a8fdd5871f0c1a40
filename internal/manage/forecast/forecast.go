// Package forecast predicts how a cluster would react to events such as the loss of a node: which groups move
// where, why, and with how much downtime.
//
// The package has no rules of its own. It runs the agent's decision code from the packages scheduler,
// reconcile, lease and votes in simulated time. Only the environment is a model: the network, Raft, the operating
// systems and the services, each with its typical delay. A forecast reads no clock and uses no randomness, so
// the same input always gives the same result.
package forecast

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"hacluster/health"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/reconcile"
	"hacluster/internal/manage/api"
	"hacluster/raft/votes"
)

// Cluster is the starting point of a forecast.
type Cluster struct {
	State          cluster.State
	Groups         []config.Group // the groups of State, including their probes
	Timing         lease.Timing
	Leader         string                  // if empty, a leader is elected
	Nodes          map[string]api.NodeView // nil for a new cluster in which nothing runs yet
	Wall           time.Time
	StartDuration  time.Duration            // how long each service takes to start; 0 selects ObservedStarts
	StopDuration   time.Duration            // how long each service takes to stop gracefully
	ObservedStarts map[string]time.Duration // the duration of the latest start, by group
	Assumptions    []catalog.Message        // what the configuration does not say, for Result.Notes
}

// Result is the outcome of a forecast.
type Result struct {
	Steps  []Step            `json:"steps"`
	Groups []Outcome         `json:"groups"`          // the groups that have downtime or move
	Notes  []catalog.Message `json:"notes,omitempty"` // caveats, and why problems remain
}

// Step is one entry of the predicted timeline. Either Message or Event is set.
type Step struct {
	At      time.Duration   `json:"at_ns"`             // time since the start of the forecast
	Message catalog.Message `json:"message,omitzero"`  // what happens
	Why     catalog.Message `json:"why,omitzero"`      // why it happens
	Repeats int             `json:"repeats,omitempty"` // how often the step is repeated later
	Event   *cluster.Event  `json:"event,omitempty"`   // the event that the history would record
}

// Outcome describes the effect on one group.
type Outcome struct {
	Group  string        `json:"group"`
	From   string        `json:"from,omitempty"`
	Owner  string        `json:"owner,omitempty"` // the final owner, if any
	Outage time.Duration `json:"outage_ns"`       // total downtime
	Down   bool          `json:"down"`            // the group is still down at the end
	// Starts is true if clients also wait for a service start of unknown duration, which Outage does not
	// include.
	Starts bool `json:"starts,omitempty"`
}

const (
	settleTime      = 15 * time.Second // idle time before the first event and after the last step
	maxFollowUpTime = 3 * time.Minute  // limits the simulated time after the last event
	maxStartupTime  = 10 * time.Minute // limits the wait for a new cluster to come online
)

// Simulate applies the events in order, and simulates the cluster until it has settled or a time limit is reached.
func (c Cluster) Simulate(events []Event) Result {
	sim := c.warmUp()
	sim.startTimeline()
	for _, e := range events {
		sim.runUntil(sim.now + e.After)
		sim.inject(e)
	}
	end := sim.now + maxFollowUpTime + c.longestHungTimeout() + sim.longestFailingTimeout() + c.longestRestart()
	for sim.now < end {
		if sim.isQuiescent() && sim.now-sim.timeline.lastStepAt >= settleTime+c.Timing.Longest {
			break
		}
		sim.runUntil(sim.now + time.Second)
	}
	return sim.result()
}

// warmUp returns a simulation that is ready for the first event.
func (c Cluster) warmUp() *simulation {
	sim := newSimulation(c)
	sim.runUntil(settleTime)
	if c.Nodes == nil {
		sim.bringOnline()
	}
	return sim
}

// longestRestart returns how long it can take to stop and start the resources of a group one at a time.
func (c Cluster) longestRestart() (longest time.Duration) {
	for _, g := range c.Groups {
		longest = max(longest, time.Duration(len(g.Resources))*(c.StopDuration+c.startDuration(g.Name)))
	}
	return min(longest, maxTotalDelay)
}

// bringOnline runs a new cluster until its groups are available, and then moves leadership away from their owners, as
// a real cluster does after a while.
func (sim *simulation) bringOnline() {
	for sim.now < maxStartupTime && !sim.allGroupsAvailable() {
		sim.runUntil(sim.now + time.Second)
	}
	for sim.now < maxStartupTime && sim.isVoteMoving() {
		sim.runUntil(sim.now + time.Second)
	}
	if leader := sim.pickLeader(); leader != nil {
		sim.makeLeader(leader)
		sim.runUntil(sim.now + time.Second)
	}
}

// longestHungTimeout ignores the timeouts that no forecast waits for.
func (c Cluster) longestHungTimeout() (timeout time.Duration) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.HungTimeout <= maxTotalDelay {
				timeout = max(timeout, r.HungTimeout)
			}
		}
	}
	return timeout
}

// longestFailingTimeout returns the time until the first move or restart of the groups that fail their probes.
func (sim *simulation) longestFailingTimeout() (longest time.Duration) {
	for _, g := range sim.committed.Policy.Groups {
		hasErrors := slices.ContainsFunc(sim.nodeNames, func(name string) bool {
			return slices.ContainsFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
				r := sim.nodes[name].byKey[key{g.Name, res.Name}]
				return r != nil && (r.actual.wrongResponses || r.actual.hangs && slices.ContainsFunc(r.cfg.Probes, health.Spec.DetectsHang))
			})
		})
		if hasErrors {
			longest = max(longest, cmp.Or(g.FailingTimeout, reconcile.WaitWithoutFailingTimeout))
		}
	}
	return min(longest, maxTotalDelay)
}

// FromConfig returns a new, healthy cluster with the given configuration at the given wall-clock time.
func FromConfig(c config.Cluster, wall time.Time) Cluster {
	members, witnesses := assumedNodes(c)
	policy := c.Policy()
	var st cluster.State
	apply := func(cmd cluster.Proposal) {
		st.Index++
		cmd.At = wall.Add(-time.Hour)
		st, _ = st.Apply(cmd)
	}
	apply(cluster.Proposal{Command: cluster.InitCluster{ID: "new", Cluster: cmp.Or(c.Name, "new")}})
	for i, name := range slices.Concat(members, witnesses) {
		role := cluster.RoleMember
		if i >= len(members) {
			role = cluster.RoleWitness
		}
		apply(cluster.Proposal{Command: cluster.UpsertNode{Node: name, Info: &cluster.NodeState{ID: name, Role: role}}})
	}
	voters := votes.FinalVoters(members, witnesses)
	if len(voters) == 2 && !policy.StaticQuorum {
		voters = members[:1] // The vote then follows the owner.
	}
	st = st.SetVoters(lease.Voters{Index: st.Index, Names: slices.Sorted(slices.Values(voters))})
	apply(cluster.Proposal{Command: cluster.ApplyConfig{Policy: &policy, LeaseEnforcement: string(c.Timing.Layer)}})
	out := Cluster{State: st, Groups: c.Groups, Timing: c.Timing, Wall: wall}
	switch {
	case len(witnesses) > len(c.Witnesses):
		out.Assumptions = []catalog.Message{catalog.New(catalog.ForecastAssumesWitness)}
	case len(witnesses) == 0 && len(members) == 2:
		out.Assumptions = []catalog.Message{catalog.New(catalog.ForecastAssumesNoWitness)}
	}
	return out
}

// assumedNodes returns the nodes that a configuration names. It invents further nodes as needed for two members. If the
// configuration lists neither members nor witnesses, it also invents a witness for an odd number of voters.
func assumedNodes(c config.Cluster) (members, witnesses []string) {
	members, witnesses = slices.Clone(c.Nodes), slices.Clone(c.Witnesses)
	for _, g := range c.Policy().Groups {
		for _, name := range slices.Concat(g.PreferredOwners, g.PossibleOwners) {
			if len(c.Nodes) == 0 && !slices.Contains(members, name) {
				members = append(members, name)
			}
		}
	}
	for i := 1; len(members) < 2; i++ {
		if name := "n" + strconv.Itoa(i); !slices.Contains(members, name) {
			members = append(members, name)
		}
	}
	if len(c.Nodes) == 0 && len(witnesses) == 0 && len(members)%2 == 0 {
		witnesses = []string{"witness"}
	}
	return members, witnesses
}

// FromAPI is like FromView, but parses the configuration that the API has returned. It returns an *api.Error
// if the cluster has no configuration or if the versions of the view and the configuration differ.
func FromAPI(v api.View, applied api.Config, history []cluster.Event) (Cluster, error) {
	if applied.Version == 0 || applied.Version != v.State.ConfigVersion {
		return Cluster{}, api.Errorf(api.CodeRefused,
			"apply a configuration with `hactl config apply FILE`, or simulate one with --file FILE",
			"the cluster has no configuration yet")
	}
	c, err := config.ParseCluster("cluster.toml", []byte(applied.Text),
		config.Environment{LeaseEnforcement: config.AppliedLayer(v.State), AlreadyApplied: true, AllowHiddenSecrets: true})
	return FromView(v, c, history), err
}

// FromView returns a running cluster as the view shows it. The history supplies the start durations of its
// services.
func FromView(v api.View, c config.Cluster, history []cluster.Event) Cluster {
	out := Cluster{State: v.State, Groups: c.Groups, Timing: v.Timing, Leader: v.Leader, Nodes: v.Nodes, Wall: v.At,
		ObservedStarts: map[string]time.Duration{}}
	for _, e := range history {
		g, exists := v.State.Policy.Group(e.Group)
		isMeasuredMove := e.ChangesOwner() && e.Took.Start > 0
		if exists && isMeasuredMove && !g.HasHotStandby() {
			out.ObservedStarts[e.Group] = e.Took.Start
		}
	}
	return out
}

// caveats returns the notes that apply to every forecast of the cluster.
func (c Cluster) caveats() []catalog.Message {
	notes := slices.Concat(c.Assumptions, c.startingNotes())
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.HungTimeout > maxTotalDelay {
				notes = append(notes, catalog.New(catalog.ForecastLongTimeout, "resource", r.Name, "group", g.Name))
			}
		}
	}
	return notes
}

// startingNotes returns a note for each resource that is still starting, because the forecast treats it as
// ready.
func (c Cluster) startingNotes() (notes []catalog.Message) {
	for _, node := range slices.Sorted(maps.Keys(c.Nodes)) {
		groups := c.Nodes[node].Report.Groups
		for _, group := range slices.Sorted(maps.Keys(groups)) {
			for _, name := range slices.Sorted(maps.Keys(groups[group].Resources)) {
				if r := groups[group].Resources[name]; r.Health == cluster.HealthStarting ||
					r.State == cluster.StateOnlinePending {
					notes = append(notes, catalog.New(catalog.ForecastStillStarting, "resource", name, "node", node))
				}
			}
		}
	}
	return notes
}

// startDuration returns how long a service of the group takes to start, or 0 if that is unknown.
func (c Cluster) startDuration(group string) time.Duration {
	return cmp.Or(c.StartDuration, c.ObservedStarts[group])
}
