package admin

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"

	"hacluster/internal/base/netutil"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/gossip"
	"hacluster/raft/votes"
)

// activeIncidents returns the recorded incidents together with the problems that no leader can record, the most severe
// first. The nodes, the quorum and the groups of s must be filled in.
func (r *StatusReader) activeIncidents(s api.Status, st cluster.State, reports map[string]cluster.Report) []incident.Description {
	leaderless := s.Stale && s.Leader == ""
	self := incident.Subject{Node: r.Node}
	var unrecorded []incident.Condition
	switch refusedBy := r.Raft.RefusedBy(); {
	case leaderless && refusedBy != "":
		// Everything else that this node knows is about a cluster to which it no longer belongs.
		return describeIncidents(s, incident.Log{}, incident.New(catalog.NodeRejected, self, "peer", refusedBy))
	case leaderless && st.ID == "" && r.LeaderMonitor.IsStarting():
		// Only a new node has no state. Any other node can name the missing voters.
		return describeIncidents(s, incident.Log{}, incident.New(catalog.AgentStarting, self))
	case leaderless && r.Raft.IsElectionHeld():
		unrecorded = append(unrecorded, incident.New(catalog.StartBlocked, self, "partner", votes.Partner(st, r.Node),
			"wait", votes.GuardWait))
	case leaderless:
		servers, _ := r.Raft.Servers()
		unrecorded = append(unrecorded, quorumLostCondition(s, connectivity{
			diskFailing:     reports[r.Node].DiskFailing,
			port:            r.Port,
			networkProblems: localNetworkProblems(r.IPs),
			otherVoters:     r.otherVotersAlive(servers),
			peers:           r.Directory.GossipMembers(),
			witnessRefusal:  witnessRefusal(reports[r.Node].Conditions),
		}))
	case s.Stale && s.Leader == s.Node:
		stalled := incident.New(catalog.LeaderStalled, self)
		if reports[r.Node].DiskFailing {
			stalled.Cause = catalog.New(catalog.QuorumDiskFailing, "node", r.Node)
		}
		unrecorded = append(unrecorded, stalled)
	case s.Stale:
		unrecorded = append(unrecorded, incident.New(catalog.LeaderUnreachable, self, "leader", s.Leader))
	case st.ConfigVersion == 0: // The leader records incidents only after the first configuration.
		unrecorded = slices.Clone(r.Controller.Conditions())
	default:
		return describeIncidents(s, st.Incidents)
	}
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		unrecorded = append(unrecorded, reports[node].Conditions...)
	}
	return describeIncidents(s, st.Incidents, unrecorded...)
}

// describeIncidents returns the active incidents of the log, and the conditions that are not among them. The most severe
// come first, and among those the unrecorded ones, because they are more recent.
func describeIncidents(s api.Status, log incident.Log, unrecorded ...incident.Condition) (described []incident.Description) {
	recorded := log.Active()
	var all []incident.Incident
	for _, c := range unrecorded {
		isSame := func(in incident.Incident) bool { return in.Key() == c.Key() }
		if !slices.ContainsFunc(recorded, isSame) && !slices.ContainsFunc(all, isSame) {
			all = append(all, incident.Incident{Condition: c})
		}
	}
	all = append(all, recorded...)
	described = incident.DescribeAll(all, s.At)
	for i, in := range all {
		current := in.LatestOutage()
		described[i].Start, described[i].Downtime = current.Since, current.Downtime.Total(s.At)
	}
	if s.Stale {
		for i := range described {
			described[i].Progress, described[i].Recovering = "", false // The start may have ended long ago.
		}
	}
	slices.SortStableFunc(described, func(a, b incident.Description) int {
		return cmp.Compare(b.Severity.Rank(), a.Severity.Rank())
	})
	return described
}

// connectivity is what a node without a leader can find out about its own network.
type connectivity struct {
	port            int               // the TCP port of the agents
	networkProblems []catalog.Message // see localNetworkProblems
	otherVoters     map[string]bool   // whether each other voter is alive
	peers           []gossip.Member
	diskFailing     bool
	witnessRefusal  catalog.Message // see witnessRefusal
}

// quorumLostCondition describes the loss of quorum on the responding node.
func quorumLostCondition(s api.Status, c connectivity) incident.Condition {
	var missing, stopped []string
	for _, name := range slices.Sorted(maps.Keys(c.otherVoters)) {
		if !c.otherVoters[name] {
			missing = append(missing, name)
		}
	}
	for _, g := range s.Groups {
		if g.Owner == s.Node && g.Availability == cluster.Down {
			stopped = append(stopped, g.Name)
		}
	}
	if other, isWaiting := witnessVoteWait(s); isWaiting && !c.diskFailing && len(stopped) == 0 && len(c.networkProblems) == 0 {
		waiting := incident.New(catalog.WitnessVotePending, incident.Subject{Node: s.Node}, "other", other, "duration", s.Timing.Longest)
		waiting.Since = s.Quorum.LeaderlessSince
		return waiting
	}
	condition := incident.New(catalog.QuorumLost, incident.Subject{Node: s.Node}, "missing", missing, "groups", stopped)
	condition.Since = s.Quorum.LeaderlessSince

	self, _ := s.FindNode(s.Node)
	// A single node that changes its address reconnects by itself. If all nodes do so at the same time, each knows only
	// the previous addresses of the others.
	addressChanged := slices.ContainsFunc(c.peers, func(m gossip.Member) bool {
		return m.Name == self.Name && len(m.Addresses) > 0 && !slices.Equal(m.Addresses, self.Addresses)
	})
	reachable := len(c.otherVoters) - len(missing)
	if self.Voter {
		reachable++
	}
	switch voter := s.Quorum.OnlyVoter; {
	case len(c.networkProblems) > 0 && c.networkProblems[0].Code == catalog.AddressNotConfigured:
		condition.Cause = catalog.New(catalog.QuorumAddressGone, "node", s.Node, "previous", c.networkProblems[0].Args["address"])
	case len(c.networkProblems) > 0:
		condition.Cause = catalog.New(catalog.QuorumNodeDisconnected, "node", s.Node).With(c.networkProblems...)
	case c.diskFailing && len(missing) == 0:
		condition.Cause = catalog.New(catalog.QuorumDiskFailing, "node", s.Node)
	case addressChanged:
		condition.Cause = catalog.New(catalog.QuorumAddressChanged, "node", s.Node, "previous", self.Addresses)
	case voter != "" && voter != s.Node:
		condition.Cause = catalog.New(catalog.QuorumOnlyVoterMissing, "node", s.Node, "voter", voter, "survivor", survivingMember(s))
	case c.witnessRefusal.Code != "":
		condition.Cause = c.witnessRefusal
	case s.Quorum.Witness != nil && s.Quorum.Witness.Voter && len(missing) == 1:
		condition.Cause = witnessQuorumCause(s, missing[0])
	case len(missing) == 0 || reachable >= s.Quorum.Needed:
		condition.Cause = catalog.New(catalog.QuorumNoLeader, "node", s.Node, "port", c.port)
	case len(missing) == len(c.otherVoters):
		condition.Cause = catalog.New(catalog.QuorumNodeAlone, "node", s.Node, "missing", missing)
	default:
		condition.Cause = catalog.New(catalog.QuorumVotersMissing, "node", s.Node, "missing", missing,
			"count", s.Quorum.Needed-reachable)
	}
	return condition
}

// survivingMember returns the member on which quorum could be forced if the only voter is lost. The responding node
// may be the witness, which cannot force quorum.
func survivingMember(s api.Status) string {
	survivor := "a surviving member"
	for _, n := range s.Nodes {
		if n.Name != s.Quorum.OnlyVoter && n.Role == cluster.RoleMember && survivor != s.Node {
			survivor = n.Name
		}
	}
	return survivor
}

// localNetworkProblems explains why none of this node's own addresses is usable: its interface has no carrier, or no
// interface has the address. It returns nil if an address is usable.
func localNetworkProblems(own []netip.Addr) (problems []catalog.Message) {
	links, err := net.Interfaces()
	if err != nil {
		return nil
	}
	for _, link := range links {
		addresses, _ := link.Addrs()
		hasOwnAddress := slices.ContainsFunc(addresses, func(a net.Addr) bool {
			p, err := netip.ParsePrefix(a.String())
			return err == nil && slices.Contains(own, p.Addr().Unmap().WithZone(""))
		})
		switch {
		case hasOwnAddress && link.Flags&net.FlagRunning != 0:
			return nil
		case hasOwnAddress:
			problems = append(problems, catalog.New(catalog.InterfaceHasNoCarrier, "interface", link.Name))
		}
	}
	if lost := netutil.MissingAddresses(own); len(lost) > 0 {
		problems = append(problems, catalog.New(catalog.AddressNotConfigured, "address", lost[0]))
	}
	return problems
}

// addNodeNotes explains the states of the nodes that no incident covers. The incidents of s must be filled in.
func addNodeNotes(s *api.Status, st cluster.State) {
	for i, n := range s.Nodes {
		isRecordedAsDown := slices.ContainsFunc(s.Incidents, func(in incident.Description) bool {
			return in.Code == catalog.NodeDown && in.Subject.Node == n.Name
		})
		add := func(code catalog.Code) {
			s.Nodes[i].Notes = append(s.Nodes[i].Notes, catalog.New(code, "node", n.Name))
		}
		switch {
		case slices.Contains(n.Flags, api.FlagMustRejoin):
			add(catalog.NoteMustRejoin)
		case n.State == api.NodeDown && st.Rolling.ExpectsRebootOf(n.Name):
		case n.State == api.NodePaused && st.Rolling.IsWorkingOn(n.Name): // The run resumes the node.
		case n.State == api.NodeDown && !isRecordedAsDown && slices.Contains(n.Flags, api.FlagLeaving):
			add(catalog.NodeHasShutDown)
		case n.State == api.NodeDown && !isRecordedAsDown:
			add(catalog.NodeIsUnreachable)
		case n.State == api.NodeJoining: // The note lists the ports, because Windows Firewall blocks them by default.
			s.Nodes[i].Notes = append(s.Nodes[i].Notes, catalog.New(catalog.NoteJoining, "node", n.Name,
				"addresses", n.Addresses, "gossip", st.Nodes[n.Name].Gossip))
		case n.State == api.NodePaused && slices.ContainsFunc(n.Flags, api.IsDrainFlag):
			add(catalog.NodeIsDrained)
		case n.State == api.NodePaused:
			add(catalog.NodeIsPaused)
		}
		if n.Responds() && slices.Contains(n.Flags, api.FlagNoRequests) {
			add(catalog.NoteOutOfRotation)
		}
	}
}

// lastOutages returns the latest outage of each group that has ended.
func lastOutages(st cluster.State) map[string]incident.Incident {
	log := st.Incidents
	outages := map[string]incident.Incident{}
	for _, in := range slices.Concat(log.Recent, log.Open) {
		if !log.IsOutage(in) {
			continue
		}
		group := in.Subject.Group
		if ended, exists := in.LatestEndedOutage(st.Groups[group].History); exists && !ended.End.Before(outages[group].End) {
			outages[group] = ended
		}
	}
	return outages
}
