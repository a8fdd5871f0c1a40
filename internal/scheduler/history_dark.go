package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// recordQuorumLoss records that there was no majority for a while, as soon as there is one again. If any node knew a leader
// meanwhile, there was a majority, and the others were only partitioned from it. The instants are of several clocks,
// and for people: no decision depends on them.
func (h *eventRecorder) recordQuorumLoss() {
	if h.View.Term == 0 || len(h.Policy.Groups) == 0 {
		return
	}
	var dark cluster.QuorumLoss
	var evidence []string
	off, voters := true, 0
	for _, name := range witnessesLast(h.State.Nodes) {
		// What a node has told this leader still counts when that node is lost. A witness never leads, and may be stolen:
		// it is asked only if the members are too few.
		if !h.IsReachable(name) && !h.View.Nodes[name].LastSeen.After(h.View.LeaderSince) ||
			h.State.Nodes[name].Role == cluster.RoleWitness && 2*voters > len(h.State.Voters.Names) {
			continue
		}
		u := h.View.Nodes[name].Report.Leaderless
		if u.Since.IsZero() && h.View.Nodes[name].Report.DiskFailing {
			continue // its Raft waits for the disk, and still names the leader of that moment
		}
		if u.Since.IsZero() {
			return
		}
		if u.Since.After(dark.Since) {
			dark.Since = u.Since
		}
		if dark.Until.IsZero() || u.Until.Before(dark.Until) {
			dark.Until = u.Until
		}
		if off = off && u.Rebooted; slices.Contains(h.State.Voters.Names, name) {
			voters++
		}
		evidence = append(evidence, fmt.Sprintf("%s: %s for %s", name, u.Why, timefmt.Duration(u.Until.Sub(u.Since))))
	}
	if 2*voters <= len(h.State.Voters.Names) || !dark.Since.Before(dark.Until) || !dark.Since.After(h.State.QuorumLoss.Until) {
		return
	}
	if dark.Why = "there was no majority of the nodes"; off {
		dark.Why = "the machines were off"
	}
	text := "no majority of the nodes " + formatTimeSpan(dark.Since, dark.Until)
	if off {
		text += ": " + dark.Why
	}
	h.propose(cluster.Proposal{
		Command: cluster.RecordEvent{QuorumLoss: &dark},
		Reason:  cluster.Reason{Rule: cluster.RuleNoQuorum, Evidence: evidence, Text: text},
	})
}

// witnessesLast are the names of the members and then of the witnesses, each sorted.
func witnessesLast(nodes map[string]cluster.NodeState) []string {
	var members, witnesses []string
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		if nodes[name].Role == cluster.RoleWitness {
			witnesses = append(witnesses, name)
		} else {
			members = append(members, name)
		}
	}
	return append(members, witnesses...)
}

// recordRecoveryFromQuorumLoss records that a group is served again after a time without a majority, and for how long it was not (E1): the
// start of its services is a part of that.
func (h *eventRecorder) recordRecoveryFromQuorumLoss(g cluster.GroupPolicy, gs cluster.GroupState) {
	if gs.QuorumLoss == nil || gs.Phase != cluster.PhaseOwned || !h.IsReachable(gs.Owner) {
		return
	}
	from, until := gs.QuorumLoss.Since, gs.QuorumLoss.Since
	var longest time.Duration
	slowest := ""
	for _, res := range g.Resources {
		if !g.IsWantedOnline(gs, res.Name) || g.IsOptional(res) {
			continue
		}
		r := h.Report(gs.Owner, g.Name).Resources[res.Name]
		//safeguard:dark-while-starting
		if r.State != cluster.StateOnline || r.Health == cluster.HealthHung || r.Health == cluster.HealthUnhealthy {
			return
		}
		if r.Since.After(until) { // else it went on all the time
			until = r.Since
		}
		if r.StartDuration > longest && r.StartDuration < r.Since.Sub(from) {
			longest, slowest = r.StartDuration, res.Name
		}
	}
	c := cluster.Proposal{Command: cluster.MarkAvailable{Group: g.Name, Node: gs.Owner, Epoch: gs.Epoch}}
	if until.After(from) {
		c.Took.Online = until.Sub(from)
		c.Reason = cluster.Reason{Rule: cluster.RuleNoQuorum, Cause: cluster.CauseOutage,
			Text:     fmt.Sprintf("group %s was not served %s: %s", g.Name, formatTimeSpan(from, until), gs.QuorumLoss.Why),
			Evidence: []string{"there was a majority again at " + timefmt.Timestamp(gs.QuorumLoss.Until)}}
		if longest >= time.Second {
			c.Reason.Text += fmt.Sprintf("; %s needed %s to start", slowest, timefmt.Duration(longest))
		}
	}
	h.propose(c)
}
