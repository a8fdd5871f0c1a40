package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// recordQuorumLoss records a past period without quorum. If any node knew a leader during that period, the
// cluster had quorum and the other nodes were only partitioned. The times come from several wall clocks, and
// no placement depends on them.
func (h *eventRecorder) recordQuorumLoss() {
	if h.View.Term == 0 || len(h.Policy.Groups) == 0 {
		return
	}
	var dark cluster.QuorumLoss
	var evidence []string
	off, voters := true, 0
	for _, name := range witnessesLast(h.State.Nodes) {
		// A report to this leader still counts after its sender is lost. A witness may be compromised, so its
		// report is used only if the members alone are not a majority.
		if !h.IsReachable(name) && !h.View.Nodes[name].LastSeen.After(h.View.LeaderSince) ||
			h.State.Nodes[name].Role == cluster.RoleWitness && 2*voters > len(h.State.Voters.Names) {
			continue
		}
		u := h.View.Nodes[name].Report.Leaderless
		if u.Since.IsZero() && h.View.Nodes[name].Report.DiskFailing {
			continue // Its Raft instance is blocked on the disk and still names the old leader.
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

// witnessesLast returns the sorted names of the members, followed by the sorted names of the witnesses.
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

// recordRecoveryFromQuorumLoss records that a group is available again after a loss of quorum, and how long
// it was down, including the start of its services (E1).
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
		if r.Since.After(until) { // Otherwise the resource stayed online throughout.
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
