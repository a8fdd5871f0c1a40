package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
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
		if s.Leader == "" && q.OnlyVoter != "" && q.OnlyVoter != s.Node {
			q.Description = "no quorum: the only voter, " + q.OnlyVoter + ", is unreachable"
		}
		return
	}
	switch plan := r.Controller.Members.Pending(); {
	case plan.Promote != "":
		q.Pending = plan.Promote + " is waiting for its vote"
	case q.Dynamic && (q.Voters == 2 || !slices.Equal(st.Voters.Names, voterNames(*s))):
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
		return "The cluster survives a crash or shutdown of any one node."
	}
	var sentences []string
	add := func(format string, nodes []string) {
		if len(nodes) > 0 {
			sentences = append(sentences, fmt.Sprintf(format, strings.Join(nodes, " or ")))
		}
	}
	add("The cluster survives a crash or shutdown of %s.", crash)
	add("The cluster survives a graceful shutdown of %s, but not a crash.", shutdownOnly)
	add("The cluster does not survive a crash or shutdown of %s.", fatal)
	return strings.Join(sentences, " ")
}

// bootGuardWarnings explains why an only voter starts nothing after a boot.
func (r *StatusReader) bootGuardWarnings(st cluster.State) []string {
	if !r.Leases.IsStartBlocked() {
		return nil
	}
	return []string{fmt.Sprintf("%s starts nothing yet, because the cluster may have continued on %s. It starts its "+
		"groups when %[2]s has confirmed the state, or has been unreachable for %s while no machine answers for a "+
		"virtual IP. Check the network between the members, and run `hactl status` on %[2]s. If had is stopped there, "+
		"start it. If %[2]s was reinstalled, it cannot confirm: stop had there, and join it again after the groups have "+
		"started. If the cluster continued on %[2]s, run `hactl token --rejoin %[1]s` there, and rejoin %[1]s.",
		r.Node, votes.Partner(st, r.Node), votes.GuardWait)}
}

// isSettledPair reports whether the cluster has two members, no witness, and the one voter that is normal for it.
func isSettledPair(s api.Status) bool {
	return s.Quorum.Dynamic && len(s.Nodes) == 2 && s.Quorum.OnlyVoter != "" && s.Quorum.Pending == ""
}
