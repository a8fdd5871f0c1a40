package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/gossip"
	"hacluster/raft"
)

// otherVotersAlive maps each other voter to whether gossip considers it alive.
func (r *StatusReader) otherVotersAlive(servers []raft.Server) map[string]bool {
	out := map[string]bool{}
	for _, s := range servers {
		if s.Voter && s.Name != r.Node {
			out[s.Name] = slices.ContainsFunc(r.Directory.GossipMembers(),
				func(m gossip.Member) bool { return m.Name == s.Name && m.Alive })
		}
	}
	return out
}

// describeMissingVoters names the voters that must return to restore quorum. needed is the size of the quorum
// including this node, others maps each other voter to whether it is alive, and port is the TCP port of the
// agents.
func describeMissingVoters(port, needed int, others map[string]bool) string {
	var away []string
	for _, name := range slices.Sorted(maps.Keys(others)) {
		if !others[name] {
			away = append(away, name)
		}
	}
	missing := needed - 1 - (len(others) - len(away))
	switch {
	case missing <= 0 || len(away) == 0:
		return fmt.Sprintf("this node hears no leader; if this lasts, look at its network, and see that TCP port %d is "+
			"open between the nodes", port)
	case missing == len(away):
		return strings.Join(away, " and ") + " must come back"
	case missing == 1:
		return strings.Join(away, " or ") + " must come back"
	}
	return fmt.Sprintf("%d more of %s must come back", missing, strings.Join(away, ", "))
}

// quorumStatus counts the voters and describes how many more of them may fail.
func (r *StatusReader) quorumStatus(heartbeatAges map[string]time.Duration, reports map[string]cluster.Report,
	leading bool) api.Quorum {
	var q api.Quorum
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
		if alive {
			q.Alive++
			// Closed lists the voters that are alive but cannot be relied on if another voter fails.
			if r.Controller.IsUnreachableByQuorum(s.Name) || reports[s.Name].DiskFailing || fenced[s.Name] == api.FlagBeingFenced {
				q.Unreliable = append(q.Unreliable, s.Name)
			}
		}
	}
	q.Needed = q.Voters/2 + 1
	switch spare := q.FailureTolerance(); {
	case !leading && r.Raft.Leader() == "":
		q.LeaderlessSince = time.Now().Add(-r.LeaderMonitor.LeaderlessFor())
		others := r.otherVotersAlive(servers)
		q.Description = describeNoQuorum(describeIsolation(localNetworkProblem(r.IPs), others),
			describeMissingVoters(r.Port, q.Needed, others))
	case !leading:
		q.Description = "the leader does not answer"
	case spare < 0:
		q.Description = "no quorum"
	case spare == 0 && len(servers) <= 2: // Non-voters count, because a third node may be about to get its vote.
		q.Description = "no voter may fail: add a witness"
	case spare == 0:
		q.Description = "no further voter may fail"
	case spare == 1:
		q.Description = "one more voter may fail"
	default:
		q.Description = fmt.Sprintf("%d more voters may fail", spare)
	}
	return q
}
