// This file decides what is recorded although no group changes its owner: a node or a standby is lost or back,
// an outage begins or ends, a maintenance has prevented something. People are woken by these events.
//
// The history itself is the memory of what has been told, so the next leader goes on where this one ends. The package
// is pure (package placement).

package scheduler

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// Omission is what the leader has not done for a group.
type Omission struct {
	Group       string
	Why         string
	Evidence    []string
	Maintenance *cluster.Maintenance // that prevented it; nil: no node can take the group
}

// Record returns the commands that bring the history up to date, and when to call it again by the leader's clock (zero:
// only on events).
func Record(k *Cluster, groups []cluster.GroupPolicy, omitted []Omission) ([]cluster.Proposal, time.Time) {
	h := &history{Cluster: k}
	h.maintained(groups, omitted)
	h.nodes()
	h.standbys(groups)
	h.outages(groups, omitted)
	h.leaderless()
	h.escalations()
	h.everywhere(groups)
	for _, g := range groups {
		h.served(g, k.State.Groups[g.Name])
	}
	return h.commands, h.wake
}

// history collects the result of one call.
type history struct {
	*Cluster
	commands []cluster.Proposal
	wake     time.Time
}

// propose adds a command that may be about one node of a group that is served by all of them.
func (h *history) propose(c cluster.Proposal) {
	c.Reason.Everywhere = c.Group() != "" && h.Policy.RunsEverywhere(c.Group())
	h.add(c)
}

func (h *history) add(c cluster.Proposal) {
	c.At, c.By = h.View.Wall, h.View.Self
	h.commands = append(h.commands, c)
}

func (h *history) wakeAt(at time.Time) {
	if h.wake.IsZero() || at.Before(h.wake) {
		h.wake = at
	}
}

// member is a node that may own groups, with what it says of them.
type member struct {
	name    string
	reports map[string]cluster.GroupReport
}

// members are those that speak, by name.
func (h *history) members() (out []member) {
	for _, name := range slices.Sorted(maps.Keys(h.State.Nodes)) {
		if h.State.Nodes[name].Role != cluster.RoleWitness && h.Speaking(name) {
			out = append(out, member{name, h.View.Nodes[name].Report.Groups})
		}
	}
	return out
}
