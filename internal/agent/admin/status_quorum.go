package admin

import (
	"fmt"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/gossip"
	"hacluster/raft"
)

// otherVotersAlive maps each other voter to whether gossip considers it alive.
func (r *StatusReader) otherVotersAlive(servers []raft.Server) map[string]bool {
	out := map[string]bool{}
	for _, s := range servers {
		if s.Voter && s.Name != r.Node && !s.IsWitnessStore() {
			out[s.Name] = slices.ContainsFunc(r.Directory.GossipMembers(),
				func(m gossip.Member) bool { return m.Name == s.Name && m.Alive })
		}
	}
	return out
}

// quorumStatus counts the voters and describes how many more of them may fail.
func (r *StatusReader) quorumStatus(heartbeatAges map[string]time.Duration, reports map[string]cluster.Report,
	witness *api.WitnessStatus, leading bool) api.Quorum {
	q := api.Quorum{Witness: witness}
	servers, _ := r.Raft.Servers()
	fenced := r.Controller.FenceFlags()
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		q.Voters++
		alive := s.Name == r.Node // Only the leader knows about the other voters.
		if leading {
			age, seen := heartbeatAges[s.Name]
			alive = seen && age <= r.Timing().Suspect
		}
		if s.IsWitnessStore() {
			alive = witness != nil && witness.Voter && len(witness.UsableBy) > 0
		}
		if alive {
			q.Alive++
			// Unreliable lists the voters that are alive but cannot be relied on if another voter fails.
			if r.Controller.IsUnreachableByQuorum(s.Name) || reports[s.Name].DiskFailing || fenced[s.Name] == api.FlagBeingFenced {
				q.Unreliable = append(q.Unreliable, s.Name)
			}
		}
	}
	q.Needed = q.Voters/2 + 1
	switch spare := q.FailureTolerance(); {
	case !leading && r.Raft.Leader() == "":
		q.LeaderlessSince = time.Now().Add(-r.LeaderMonitor.LeaderlessFor())
		q.Description = "no quorum"
	case !leading && reports[r.Raft.Leader()].DiskFailing:
		q.Description = "the leader cannot write to its disk"
	case !leading:
		q.Description = "the leader does not respond"
	case spare < 0:
		q.Description = "no quorum"
	case spare == 0 && len(servers) <= 2 && witness == nil: // Non-voters count, because a third node may be about to get its vote.
		q.Description = "no voter may fail without a witness"
	case spare == 0:
		q.Description = "no further voter may fail"
	case spare == 1:
		q.Description = "one more voter may fail"
	default:
		q.Description = fmt.Sprintf("%d more voters may fail", spare)
	}
	return q
}
