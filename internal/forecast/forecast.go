// Package forecast says what would follow if something happened to a cluster: what moves where, why, and for how long
// clients notice. It has no rules of its own. leader.Leader, reconcile.Node, resource.Machine and lease.Machine decide,
// as in an agent. Only what is around them is a model: the network, Raft, the operating systems and the services, each
// with the duration that is typical of it. It reads no clock and draws no random value, so equal questions get equal
// answers.
package forecast

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/lease"
	"hacluster/raft/votes"
)

// Cluster is what a forecast begins with.
type Cluster struct {
	State          cluster.State
	Groups         []config.Group // those of State, with their probes
	Timing         lease.Timing
	Leader         string                  // node that leads; empty: one is elected
	Nodes          map[string]api.NodeView // how they are; nil: nothing runs yet, and nothing fails
	Wall           time.Time
	StartDuration  time.Duration            // how long a service takes to start; 0: as Took
	ObservedStarts map[string]time.Duration // by group: how long it took lately
}

// Result is what would follow.
type Result struct {
	Steps  []Step    `json:"steps"`
	Groups []Outcome `json:"groups"`          // whose clients would notice something, or that would move
	Notes  []string  `json:"notes,omitempty"` // why something stays as it is then, with advice
}

// Step is one link of the chain. It has either Text or Event.
type Step struct {
	At    time.Duration  `json:"at_ns"` // since the first event
	Text  string         `json:"text,omitempty"`
	Why   string         `json:"why,omitempty"`
	Again int            `json:"again,omitempty"` // how often it happens again later
	Event *cluster.Event `json:"event,omitempty"` // as the history would have it
}

// Outcome is what would become of a group.
type Outcome struct {
	Group  string        `json:"group"`
	From   string        `json:"from,omitempty"`
	Owner  string        `json:"owner,omitempty"` // in the end; empty: none
	Outage time.Duration `json:"outage_ns"`       // in all
	Down   bool          `json:"down"`            // in the end
	// besides, clients wait for the start of a service, and it is not known how long that takes
	Starts bool `json:"starts,omitempty"`
}

const (
	settles = 15 * time.Second // for which nothing happens before the first event, and after the last step
	longest = 3 * time.Minute  // of what is shown after the last event
	fresh   = 10 * time.Minute // until a new cluster serves every group
)

// Play lets the events happen, and returns what follows.
func (c Cluster) Play(events []Event) Result {
	w := newWorld(c)
	w.run(settles)
	for w.now < fresh && c.Nodes == nil && !w.served() {
		w.run(w.now + time.Second)
	}
	if best := w.candidate(); c.Nodes == nil && best != nil { // one that owns nothing leads after a while
		w.lead(best)
		w.run(w.now + time.Second)
	}
	w.begin()
	last := longest
	for _, e := range events {
		w.run(w.now + e.After)
		w.happen(e)
	}
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			last = max(last, longest+r.HungTimeout)
		}
	}
	for end := w.now + last; w.now < end && !(w.calm() && w.now-w.newest >= settles+c.Timing.Longest); {
		w.run(w.now + time.Second)
	}
	return w.result()
}

// FromConfig is a new cluster with a configuration, in which all is well.
func FromConfig(c config.Cluster, wall time.Time) Cluster {
	members, witnesses := slices.Clone(c.Nodes), slices.Clone(c.Witnesses)
	for _, g := range c.Policy().Groups {
		for _, name := range slices.Concat(g.PreferredOwners, g.PossibleOwners) {
			if len(c.Nodes) == 0 && !slices.Contains(members, name) {
				members = append(members, name)
			}
		}
	}
	for i := 1; len(members) < 2; i++ {
		if name := "n" + string(rune('0'+i)); !slices.Contains(members, name) {
			members = append(members, name)
		}
	}
	if len(witnesses) == 0 && len(members)%2 == 0 {
		witnesses = []string{"witness"}
	}
	policy, st := c.Policy(), cluster.State{}
	do := func(cmd cluster.Proposal) {
		st.Index++
		cmd.At = wall.Add(-time.Hour)
		st, _ = st.Apply(cmd)
	}
	do(cluster.Proposal{Command: cluster.InitCluster{ID: "new", Cluster: cmp.Or(c.Name, "new")}})
	for i, name := range slices.Concat(members, witnesses) {
		role := cluster.RoleMember
		if i >= len(members) {
			role = cluster.RoleWitness
		}
		do(cluster.Proposal{Command: cluster.UpsertNode{Node: name, Info: &cluster.NodeState{ID: name, Role: role}}})
	}
	st = st.SetVoters(lease.Voters{Index: st.Index, Names: slices.Sorted(slices.Values(votes.FinalVoters(members, witnesses)))})
	do(cluster.Proposal{Command: cluster.ApplyConfig{Policy: &policy, KernelLease: string(c.Timing.Layer)}})
	return Cluster{State: st, Groups: c.Groups, Timing: c.Timing, Wall: wall}
}

// FromAPI is Living, with the configuration in force as the cluster keeps it.
func FromAPI(v api.View, f api.Config, history []cluster.Event) (Cluster, error) {
	if f.Version == 0 || f.Version != v.State.ConfigVersion {
		return Cluster{}, api.Errorf(api.CodeRefused, "apply one: hactl apply FILE; or simulate one: --file FILE",
			"no configuration is in force yet")
	}
	c, err := config.ParseCluster("cluster.toml", []byte(f.Text),
		config.Environment{KernelLease: config.AppliedLayer(v.State), AlreadyApplied: true, AllowHiddenSecrets: true})
	return FromView(v, c, history), err
}

// FromView is the cluster that a view shows, with its configuration and its history.
func FromView(v api.View, c config.Cluster, history []cluster.Event) Cluster {
	out := Cluster{State: v.State, Groups: c.Groups, Timing: v.Timing, Leader: v.Leader, Nodes: v.Nodes, Wall: v.At,
		ObservedStarts: map[string]time.Duration{}}
	for _, e := range history {
		if g, ok := v.State.Policy.Group(e.Group); ok && !g.HasHotStandby() && e.ChangesOwner() && e.Took.Acquired > 0 {
			out.ObservedStarts[e.Group] = e.Took.Acquired + e.Took.Online // its services start before its address is there
		}
	}
	return out
}

// starting says what the forecast takes for ready, and is not yet.
func (c Cluster) starting() (notes []string) {
	for _, node := range slices.Sorted(maps.Keys(c.Nodes)) {
		groups := c.Nodes[node].Report.Groups
		for _, group := range slices.Sorted(maps.Keys(groups)) {
			for _, name := range slices.Sorted(maps.Keys(groups[group].Resources)) {
				if r := groups[group].Resources[name]; r.Health == cluster.HealthStarting ||
					r.State == cluster.StateOnlinePending {
					notes = append(notes, name+" on "+node+" is still starting: this is the forecast for when it is ready")
				}
			}
		}
	}
	return notes
}

// starts is how long a service of a group takes to start; 0: not known.
func (c Cluster) starts(group string) time.Duration {
	return cmp.Or(c.StartDuration, c.ObservedStarts[group])
}
