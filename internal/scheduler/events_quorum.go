package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// recordQuorumLoss records a past period without quorum. If any node knew a leader during that period, the
// cluster had quorum and the other nodes were only partitioned. The times come from several wall clocks, and
// no placement depends on them.
func (rec *eventRecorder) recordQuorumLoss() {
	if rec.snap.View.Term == 0 || len(rec.snap.Policy.Groups) == 0 {
		return
	}
	var loss cluster.QuorumLoss
	var evidence []string
	allRebooted := true
	voters := 0
	for _, name := range witnessesLast(rec.snap.State.Nodes) {
		// A report to this leader still counts after its sender is lost. A witness may be compromised, so its
		// report is used only if the members alone are not a majority.
		hasReported := rec.snap.IsReachable(name) || rec.snap.View.Nodes[name].LastSeen.After(rec.snap.View.LeaderSince)
		unneededWitness := rec.snap.State.Nodes[name].Role == cluster.RoleWitness && 2*voters > len(rec.snap.State.Voters.Names)
		if !hasReported || unneededWitness {
			continue
		}
		period := rec.snap.View.Nodes[name].Report.Leaderless
		if period.Since.IsZero() && rec.snap.View.Nodes[name].Report.DiskFailing {
			continue // Its Raft instance is blocked on the disk and still names the old leader.
		}
		if period.Since.IsZero() {
			return
		}
		if period.Since.After(loss.Since) {
			loss.Since = period.Since
		}
		if loss.Until.IsZero() || period.Until.Before(loss.Until) {
			loss.Until = period.Until
		}
		allRebooted = allRebooted && period.Rebooted
		if slices.Contains(rec.snap.State.Voters.Names, name) {
			voters++
		}
		evidence = append(evidence, fmt.Sprintf("%s: %s for %s",
			name, period.Why, timefmt.Duration(period.Until.Sub(period.Since))))
	}
	confirmedByMajority := 2*voters > len(rec.snap.State.Voters.Names)
	periodsOverlap := loss.Since.Before(loss.Until)
	isNew := loss.Since.After(rec.snap.State.QuorumLoss.Until)
	if !confirmedByMajority || !periodsOverlap || !isNew {
		return
	}
	loss.Why = "there was no majority of the nodes"
	if allRebooted {
		loss.Why = "the machines were off"
	}
	text := "no majority of the nodes " + formatTimeSpan(loss.Since, loss.Until)
	if allRebooted {
		text += ": " + loss.Why
	}
	rec.propose(cluster.Proposal{
		Command: cluster.RecordEvent{QuorumLoss: &loss},
		Reason:  cluster.Reason{Rule: cluster.RuleNoQuorum, Evidence: catalog.QuoteAll(evidence), Message: catalog.Quote(text)},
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
func (rec *eventRecorder) recordRecoveryFromQuorumLoss(g cluster.GroupPolicy, gs cluster.GroupState) {
	if gs.QuorumLoss == nil || gs.Phase != cluster.PhaseOwned || !rec.snap.IsReachable(gs.Owner) {
		return
	}
	from := gs.QuorumLoss.Since
	until := gs.QuorumLoss.Since
	var longest time.Duration
	slowest := ""
	for _, res := range g.Resources {
		if !g.IsWantedOnline(gs, res.Name) || g.IsOptional(res) {
			continue
		}
		r := rec.snap.Report(gs.Owner, g.Name).Resources[res.Name]
		//safeguard:dark-while-starting
		if r.State != cluster.StateOnline || r.Health == cluster.HealthHung || r.Health == cluster.HealthUnhealthy {
			return
		}
		if r.Since.After(until) { // Otherwise the resource stayed online throughout.
			until = r.Since
		}
		if r.StartDuration > longest && r.StartDuration < r.Since.Sub(from) {
			longest = r.StartDuration
			slowest = res.Name
		}
	}
	c := cluster.Proposal{Command: cluster.MarkAvailable{Group: g.Name, Node: gs.Owner, Epoch: gs.Epoch}}
	if until.After(from) {
		c.Took.Online = until.Sub(from)
		c.Reason = cluster.Reason{Rule: cluster.RuleNoQuorum, Cause: cluster.CauseOutage,
			Message:  catalog.Quote(fmt.Sprintf("group %s was not served %s: %s", g.Name, formatTimeSpan(from, until), gs.QuorumLoss.Why)),
			Evidence: []catalog.Message{catalog.Quote("there was a majority again at " + timefmt.Timestamp(gs.QuorumLoss.Until))}}
		if longest >= time.Second {
			c.Reason.Message = c.Reason.Message.With(catalog.Quote(fmt.Sprintf("%s needed %s to start", slowest, timefmt.Duration(longest))))
		}
	}
	rec.propose(c)
}
