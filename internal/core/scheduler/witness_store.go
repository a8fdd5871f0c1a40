package scheduler

import (
	"slices"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

// expiredVoters returns the voters that have no unexpired promise to a node. A witness store has the opinion of the
// member that casts its vote.
func (s *Snapshot) expiredVoters(node string) (voters []string) {
	reporters := s.View.Expired[node]
	castsWitnessVote := func(member string) bool { return s.View.Nodes[member].Report.Witness.InUse }
	for _, voter := range s.State.Voters.Names {
		hasExpired := slices.Contains(reporters, voter)
		if lease.IsWitnessStore(voter) {
			hasExpired = slices.ContainsFunc(reporters, castsWitnessVote)
		}
		if hasExpired {
			voters = append(voters, voter)
		}
	}
	return voters
}

// isWitnessVoteUsableWithout reports whether a voter is a witness store whose vote the other member could cast if a
// node failed now.
func (s *Snapshot) isWitnessVoteUsableWithout(voter, node string) bool {
	other := s.State.OtherMember(node)
	return lease.IsWitnessStore(voter) && s.IsReachable(other) && s.View.Nodes[other].Report.Witness.Usable
}

// proposeWitnessBarrier commits the entry for which a member waits before it releases the witness vote.
func (d *decider) proposeWitnessBarrier() {
	if d.snap.State.WitnessStore == nil {
		return
	}
	snap := d.snap.withDefaultTiming()
	for _, member := range snap.State.Members() {
		barrier := snap.View.Nodes[member].Report.Witness.Barrier
		if snap.IsReachable(member) && barrier >= snap.State.Index {
			d.propose(cluster.Proposal{Command: cluster.WitnessBarrier{}})
			return
		}
	}
}
