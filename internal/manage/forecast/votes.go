package forecast

import (
	"slices"

	"hacluster/internal/core/lease"
	"hacluster/internal/core/scheduler"
	"hacluster/raft/votes"
)

// moveVote models dynamic quorum: the only vote follows the owner, with an intermediate step in which both
// nodes vote.
func (sim *simulation) moveVote() {
	voter, owner := sim.committed.OnlyVoter(), sim.nodes[votes.MainOwner(sim.committed)]
	if voter == "" || !sim.committed.UsesDynamicQuorum() {
		return
	}
	if !owner.isConnected() || owner.name == voter {
		return
	}
	sim.setVoters(voter, owner.name)
	var finish func()
	finish = func() {
		next := sim.nodes[votes.MainOwner(sim.committed)]
		if sim.leader == nil || next == nil {
			sim.after(sim.initial.Timing.Longest, finish)
			return
		}
		sim.setVoters(next.name)
		if sim.leader != next {
			sim.leader.agent.scheduler.Step(scheduler.Leading{}, sim.clock())
			sim.makeLeader(next)
		}
	}
	sim.after(sim.initial.Timing.Longest, finish)
}

// isVoteMoving reports whether dynamic quorum is between two only voters.
func (sim *simulation) isVoteMoving() bool {
	return sim.committed.UsesDynamicQuorum() && len(sim.committed.Voters.Names) == 2
}

func (sim *simulation) setVoters(names ...string) {
	slices.Sort(names)
	sim.committed.Index++
	sim.committed = sim.committed.SetVoters(lease.Voters{Index: sim.committed.Index, Names: names})
	sim.replicate()
}
