package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/raft/votes"
)

// describeVotes adds the details of dynamic quorum to s.Quorum. s.Nodes must be filled in.
func (r *StatusReader) describeVotes(s *api.Status, st cluster.State) {
	q := &s.Quorum
	q.Dynamic = st.UsesDynamicQuorum()
	if q.Voters == 1 && len(s.Nodes) > 1 {
		for _, n := range s.Nodes {
			if n.Voter {
				q.OnlyVoter = n.Name
			}
		}
	}
	if s.Stale {
		return
	}
	committed := slices.DeleteFunc(slices.Clone(st.Voters.Names), lease.IsWitnessStore)
	// The leader may have promoted the owner since s was filled in, and then its plan no longer shows that step.
	owner, err := s.FindNode(votes.MainOwner(st))
	ownerLacksVote := err == nil && owner.Responds() && !owner.Voter
	switch plan := r.Controller.Members.Pending(); {
	case plan.Promote != "":
		q.Pending = lease.DescribeVoter(plan.Promote) + " is waiting for its vote"
	case lease.IsWitnessStore(plan.Demote):
		q.Pending = "a previous or unavailable witness store is being removed from the voters"
	case q.Voters == 3 && q.Witness != nil && len(q.Witness.ReachableBy) == 2 && len(q.Witness.UsableBy) < 2 && !isAnyLeaving(*s):
		q.Pending = "the witness vote is being released"
	case q.Dynamic && (q.Voters == 2 || ownerLacksVote || !slices.Equal(committed, voterNames(*s))):
		q.Pending = fmt.Sprintf("the voters are changing; this finishes by itself, usually within %.0f seconds",
			(2*s.Timing.Longest + 5*time.Second).Seconds()) // up to two changes and a leadership transfer
	}
	if q.OnlyVoter != "" {
		q.Description = q.OnlyVoter + " is the only voter"
	}
	if q.Pending != "" && q.Voters == 2 {
		q.Description = "no voter may fail"
	}
	q.FaultTolerance = describeFaultTolerance(*s)
}

func isAnyLeaving(s api.Status) bool {
	return slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return slices.Contains(n.Flags, api.FlagLeaving) })
}

func voterNames(s api.Status) (names []string) {
	for _, n := range s.Nodes {
		if n.Voter {
			names = append(names, n.Name)
		}
	}
	slices.Sort(names)
	return names
}

// describeFaultTolerance states which failures leave the cluster with quorum and a running member.
func describeFaultTolerance(s api.Status) string {
	var crash, shutdownOnly, fatal []string
	for _, n := range s.Nodes {
		switch {
		case !n.Responds():
		case !s.HasOtherMember(n.Name), s.ShutdownLosesQuorum(n.Name):
			fatal = append(fatal, n.Name)
		case s.CrashLosesQuorum(n.Name):
			shutdownOnly = append(shutdownOnly, n.Name)
		default:
			crash = append(crash, n.Name)
		}
	}
	if len(shutdownOnly)+len(fatal) == 0 {
		return "Quorum survives a crash or shutdown of any one node."
	}
	var sentences []string
	add := func(format string, nodes []string) {
		if len(nodes) > 0 {
			sentences = append(sentences, fmt.Sprintf(format, strings.Join(nodes, " or ")))
		}
	}
	add("Quorum survives a crash or shutdown of %s.", crash)
	add("Quorum survives a graceful shutdown of %s, but not a crash.", shutdownOnly)
	add("Quorum does not survive a crash or shutdown of %s.", fatal)
	return strings.Join(sentences, " ")
}
