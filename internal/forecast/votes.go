package forecast

import (
	"slices"

	"hacluster/internal/lease"
	"hacluster/internal/scheduler"
	"hacluster/raft/votes"
)

// moveVote lets the only vote follow the owner, by way of two voters, as dynamic quorum does.
func (w *world) moveVote() {
	voter, owner := w.truth.OnlyVoter(), w.nodes[votes.MainOwner(w.truth)]
	if voter == "" || owner == nil || owner.name == voter || !owner.linked() || !w.truth.UsesDynamicQuorum() {
		return
	}
	w.setVoters(voter, owner.name)
	var finish func()
	finish = func() {
		next := w.nodes[votes.MainOwner(w.truth)]
		if w.leader == nil || next == nil {
			w.after(w.Timing.Longest, finish)
			return
		}
		w.setVoters(next.name)
		if w.leader != next {
			w.leader.lead.Step(scheduler.Leading{}, w.clock())
			w.lead(next)
		}
	}
	w.after(w.Timing.Longest, finish)
}

func (w *world) setVoters(names ...string) {
	slices.Sort(names)
	w.truth.Index++
	w.truth = w.truth.SetVoters(lease.Voters{Index: w.truth.Index, Names: names})
	for _, name := range w.names {
		if n := w.nodes[name]; n.linked() {
			n.know(w.truth)
		}
	}
}
