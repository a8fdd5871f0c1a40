package reporting

import (
	"maps"
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/scheduler"
)

// inspectQuorumLoss records a past period without quorum. It is not notified: the nodes have sent their own alerts,
// and any downtime is an incident of its group.
func (ins *inspector) inspectQuorumLoss() {
	loss, allRebooted, found := findQuorumLoss(ins.snap)
	if !found {
		return
	}
	cause := catalog.New(catalog.CauseVotersUnreachable)
	if allRebooted {
		cause = catalog.New(catalog.CauseAllMachinesOff)
	}
	f := newFinding(incident.Key{Code: catalog.QuorumLost}, cause)
	f.Since, f.End = loss.Since, loss.Until
	ins.add(f)
	ins.update.QuorumLoss = &loss
}

// findQuorumLoss returns a period without quorum that the nodes report and the state does not have yet. If any node
// knew a leader during that period, the cluster had quorum and the other nodes were only partitioned.
func findQuorumLoss(s *scheduler.Situation) (loss cluster.QuorumLoss, allRebooted, found bool) {
	if s.View.Term == 0 || len(s.Policy.Groups) == 0 {
		return loss, false, false
	}
	allRebooted = true
	voters := 0
	for _, name := range witnessesLast(s.State.Nodes) {
		// A report to this leader still counts after its sender is lost. A witness may be compromised, so its
		// report is used only if the members alone are not a majority.
		hasReported := s.IsReachable(name) || s.View.Nodes[name].LastSeen.After(s.View.LeaderSince)
		unneededWitness := s.State.Nodes[name].Role == cluster.RoleWitness && 2*voters > len(s.State.Voters.Names)
		if !hasReported || unneededWitness {
			continue
		}
		period := s.View.Nodes[name].Report.Leaderless
		if period.Since.IsZero() && s.View.Nodes[name].Report.DiskFailing {
			continue // Its Raft instance is blocked on the disk and still names the old leader.
		}
		if period.Since.IsZero() {
			return loss, false, false
		}
		if period.Since.After(loss.Since) {
			loss.Since = period.Since
		}
		if loss.Until.IsZero() || period.Until.Before(loss.Until) {
			loss.Until = period.Until
		}
		allRebooted = allRebooted && period.Rebooted
		if slices.Contains(s.State.Voters.Names, name) {
			voters++
		}
	}
	confirmedByMajority := 2*voters > len(s.State.Voters.Names)
	periodsOverlap := loss.Since.Before(loss.Until)
	isNew := loss.Since.After(s.State.QuorumLoss.Until)
	return loss, allRebooted, confirmedByMajority && periodsOverlap && isNew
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
