package forecast

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// timeline collects the steps and the downtime that a forecast reports. Its times are simulated times.
type timeline struct {
	start      time.Duration // 0 during the warm-up
	lastStepAt time.Duration
	steps      []Step
	// dirty means that the availability of any group may have changed since trackDowntime last ran. dirtyGroup says so about
	// one group, because a check of all groups after each step of a resource would take quadratic time.
	dirty      bool
	dirtyGroup string
	groups     []*groupDowntime
	byName     map[string]*groupDowntime
}

// groupDowntime accumulates the downtime of one group.
type groupDowntime struct {
	policy        cluster.GroupPolicy
	initialOwner  string
	downSince     time.Duration // 0 while the group is available
	total         time.Duration
	includesStart bool // a service was started while the group was down
}

// downtimeOf returns the record of the named group. It returns nil during the warm-up.
func (sim *simulation) downtimeOf(name string) *groupDowntime { return sim.timeline.byName[name] }

// startTimeline ends the warm-up. Steps and downtime are recorded from now on.
func (sim *simulation) startTimeline() {
	sim.timeline.start = sim.now
	sim.timeline.lastStepAt = sim.now
	sim.timeline.byName = map[string]*groupDowntime{}
	for _, g := range sim.committed.Policy.Groups {
		downtime := &groupDowntime{policy: g, initialOwner: sim.committed.Groups[g.Name].Owner}
		sim.timeline.groups, sim.timeline.byName[g.Name] = append(sim.timeline.groups, downtime), downtime
	}
	sim.timeline.dirty = true
}

// addStep adds a step to the timeline, except during the warm-up.
func (sim *simulation) addStep(what, why catalog.Message) {
	if sim.timeline.start > 0 {
		sim.timeline.steps = append(sim.timeline.steps, Step{At: sim.now - sim.timeline.start, Message: what, Why: why})
		sim.timeline.lastStepAt = sim.now
	}
}

// addEvent adds an event from the cluster's history to the timeline.
func (sim *simulation) addEvent(e cluster.Event) {
	if sim.timeline.start > 0 {
		sim.timeline.steps = append(sim.timeline.steps, Step{At: sim.now - sim.timeline.start, Event: &e})
		sim.timeline.lastStepAt = sim.now
	}
}

// markDirty notes that the availability of a group may have changed.
func (t *timeline) markDirty(group string) {
	t.dirty = t.dirty || t.dirtyGroup != "" && t.dirtyGroup != group
	t.dirtyGroup = group
}

// trackDowntime notes which groups have gone down or have recovered.
func (sim *simulation) trackDowntime() {
	var groups []*groupDowntime
	if sim.timeline.dirty {
		groups = sim.timeline.groups
	} else if g := sim.downtimeOf(sim.timeline.dirtyGroup); g != nil {
		groups = append(groups, g)
	}
	sim.timeline.dirty, sim.timeline.dirtyGroup = false, ""

	for _, g := range groups {
		switch node := sim.availableOn(g.policy); {
		case node == "" && g.downSince == 0:
			g.downSince = sim.now
		case node != "" && g.downSince > 0:
			if lasted := sim.now - g.downSince; lasted > 0 {
				g.total += lasted
				sim.addStep(catalog.New(catalog.ForecastAvailable, "group", g.policy.Name, "node", node,
					"duration", lasted), catalog.Message{})
			}
			g.downSince = 0
		}
	}
}

// availableOn returns the node on which clients can use the group, or "" if the group is down. A group that
// was taken offline does not count as down.
func (sim *simulation) availableOn(g cluster.GroupPolicy) string {
	gs := sim.committed.Groups[g.Name]
	if gs.Offline {
		return "no node"
	}
	for _, name := range sim.nodeNames {
		if sim.nodes[name].isGroupAvailable(g, gs) {
			return name
		}
	}
	return ""
}

// isGroupAvailable reports whether all resources that the group's clients need are available on the node.
func (n *node) isGroupAvailable(g cluster.GroupPolicy, gs cluster.GroupState) bool {
	if g.Announce.IsSet() && gs.Owner != n.name {
		return false // The clients are directed to the owner, even if the service also runs here.
	}
	for _, policy := range g.Resources {
		r := n.byKey[key{g.Name, policy.Name}]
		if r == nil {
			return false
		}
		if g.IsWantedOnline(gs, policy.Name) && !g.IsOptional(policy) && !r.isAvailable() {
			return false
		}
	}
	return len(g.Resources) > 0
}

func (sim *simulation) allGroupsAvailable() bool {
	isDown := func(g cluster.GroupPolicy) bool { return sim.availableOn(g) == "" }
	return !slices.ContainsFunc(sim.committed.Policy.Groups, isDown)
}

// isQuiescent reports whether no failure remains that could still cause a restart, a failover or an election.
func (sim *simulation) isQuiescent() bool {
	for _, name := range sim.nodeNames {
		for _, r := range sim.nodes[name].resources {
			if r.actual.hangs || r.actual.broken || len(r.calls) > 0 {
				return false
			}
		}
	}
	return sim.allGroupsAvailable() && (sim.leader != nil || !sim.hasQuorum())
}

// result summarizes the timeline.
func (sim *simulation) result() Result {
	out := Result{
		Steps:  condense(sim.timeline.steps),
		Groups: []Outcome{},
		Notes:  sim.initial.caveats(),
	}
	for _, note := range sim.notes {
		out.Notes = append(out.Notes, note.Message)
	}
	for _, g := range sim.timeline.groups {
		owner := sim.committed.Groups[g.policy.Name].Owner
		if g.downSince > 0 {
			g.total += sim.now - g.downSince
		}
		if g.total > 0 || owner != g.initialOwner {
			out.Groups = append(out.Groups, Outcome{Group: g.policy.Name, From: g.initialOwner, Owner: owner, Outage: g.total,
				Down: g.downSince > 0, Starts: g.includesStart && sim.initial.startDuration(g.policy.Name) == 0})
		}
	}
	for _, g := range sim.committed.Policy.Groups {
		if g.RunsEverywhere() && len(out.Steps) > 0 {
			out.Notes = append(out.Notes, catalog.New(catalog.ForecastBehindBalancer, "group", g.Name))
		}
	}
	if sim.leader == nil {
		out.Notes = append(out.Notes, catalog.New(catalog.ForecastNoQuorum))
	}
	out.Notes = append(out.Notes, sim.witnessVoteNotes()...)
	return out
}

// condense counts repeated steps instead of listing them, and shows each change of owner as a single step.
func condense(steps []Step) []Step {
	condensed := []Step{}
	for i, step := range steps {
		if step.Event != nil {
			if !isReleaseBeforeMove(*step.Event, steps[i+1:]) {
				condensed = append(condensed, step)
			}
			continue
		}
		first := slices.IndexFunc(condensed, func(s Step) bool { return s.Message.Equal(step.Message) && s.Why.Equal(step.Why) })
		if first >= 0 {
			condensed[first].Repeats++
		} else {
			condensed = append(condensed, step)
		}
	}
	return condensed
}

// isReleaseBeforeMove reports whether e is only the first half of a change of owner that a later step shows.
func isReleaseBeforeMove(e cluster.Event, later []Step) bool {
	return e.Kind == string(cluster.CmdRelease) && slices.ContainsFunc(later, func(s Step) bool {
		return s.Event != nil && s.Event.Group == e.Group && s.Event.ChangesOwner()
	})
}
