package admin

import (
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

// witnessStatus summarizes what the responding members report about the witness store. It returns nil if the cluster
// has none.
func (r *StatusReader) witnessStatus(st cluster.State, nodes []api.NodeStatus, reports map[string]cluster.Report) *api.WitnessStatus {
	if st.WitnessStore == nil {
		return nil
	}
	// A member that has restarted without a leader knows the voters only from Raft's configuration.
	status := &api.WitnessStatus{Location: st.WitnessStore.Location.String(), Voter: r.voters()[st.WitnessStore.Voter()]}
	for _, n := range nodes {
		if !n.Responds() && n.Name != r.Node {
			continue
		}
		report := reports[n.Name].Witness
		if report.Reachable {
			status.ReachableBy = append(status.ReachableBy, n.Name)
		}
		if report.Usable {
			status.UsableBy = append(status.UsableBy, n.Name)
		}
		// A member knows at once that it holds the vote or has released it. The other one finds out with its next read.
		holderResponds := slices.ContainsFunc(nodes, func(o api.NodeStatus) bool { return o.Name == report.Holder && o.Responds() })
		if report.Holder == n.Name || report.Holder != "" && !holderResponds && status.Holder == "" {
			status.Holder = report.Holder
		}
	}
	return status
}

// witnessVoteWait returns the other member, and true if a member without a leader will shortly regain quorum with the
// witness vote. That is a step of every failover, and needs no administrator.
func witnessVoteWait(s api.Status) (other string, isWaiting bool) {
	witness := s.Quorum.Witness
	if witness == nil || !witness.Voter || !slices.Contains(witness.UsableBy, s.Node) {
		return "", false
	}
	for _, n := range s.Nodes {
		if n.Name != s.Node {
			other = n.Name
		}
	}
	isOverdue := s.At.Sub(s.Quorum.LeaderlessSince) > 2*s.Timing.Longest+s.Timing.WitnessTimeout()
	return other, other != "" && witness.Holder != other && !isOverdue
}

// witnessRefusal returns why the record in the witness store excludes a member with these conditions, or the zero value.
// The cluster may then have continued on the other member, so the usual advice to force quorum would be dangerous.
func witnessRefusal(conditions []incident.Condition) catalog.Message {
	for _, c := range conditions {
		if c.Cause.Code == catalog.WitnessRecordForeign || c.Cause.Code == catalog.WitnessLogTooOld {
			return c.Cause
		}
	}
	return catalog.Message{}
}

// witnessQuorumCause explains why a member of a cluster with a witness store has no quorum without the other member.
func witnessQuorumCause(s api.Status, other string) catalog.Message {
	witness := s.Quorum.Witness
	switch {
	case witness.Holder == other:
		return catalog.New(catalog.QuorumWitnessVoteHeld, "node", s.Node, "other", other)
	case slices.Contains(witness.UsableBy, s.Node):
		return catalog.New(catalog.QuorumWitnessVotePending, "node", s.Node, "other", other, "duration", s.Timing.Longest)
	}
	return catalog.New(catalog.QuorumWitnessStoreMissing, "node", s.Node, "other", other)
}
