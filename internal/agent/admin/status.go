package admin

import (
	"net/netip"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/members"
	"hacluster/internal/base/clock"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/raft"
)

// StatusReader assembles the status of the cluster on one node. It never changes the cluster. All exported
// fields are required.
type StatusReader struct {
	Node        string // name of this node
	Cluster     string // name from the node's certificate; the state may not have it yet
	Port        int    // TCP port of the agents
	IPs         []netip.Addr
	Enforcement string // describes the mechanisms that enforce lease expiry on this node

	Clock         clock.Clock
	Timing        func() lease.Timing // returns the current timing settings
	Raft          RaftStatus
	Controller    *controller.Controller
	Leases        *heartbeat.Keeper
	Directory     *members.Directory
	LeaderMonitor *controller.LeaderMonitor

	// LatestState returns the latest replicated state that this node knows. After a restart, it is unconfirmed until a
	// leader has reported which entries of the stored log are committed.
	LatestState func() (st cluster.State, unconfirmed bool)

	cachedConfig atomic.Pointer[parsedConfig]
}

// parsedConfig caches the parsed configuration, because monitoring queries the status often and the
// configuration rarely changes.
type parsedConfig struct {
	text, layer string
	config      config.Cluster
}

// currentConfig returns the parsed configuration of st, from the cache if possible.
func (r *StatusReader) currentConfig(st cluster.State) *parsedConfig {
	if p := r.cachedConfig.Load(); p != nil && p.text == st.ConfigText && p.layer == st.LeaseEnforcement {
		return p
	}
	c, _ := config.ParseApplied(st) // The agent reports a configuration that it cannot read.
	p := &parsedConfig{text: st.ConfigText, layer: st.LeaseEnforcement, config: c}
	r.cachedConfig.Store(p)
	return p
}

// RaftStatus is the part of this node's Raft instance that StatusReader uses.
type RaftStatus interface {
	Leader() string // empty if no leader is known
	Servers() ([]raft.Server, error)
	Position() raft.Position
	RefusedBy() string // a node that rejects this node's connections, or ""
	IsElectionHeld() bool
}

// Status returns the status of the cluster. Only the leader has the reports of all nodes. On any other node,
// the status is built from the local state and marked as stale.
func (r *StatusReader) Status() api.Status {
	st, unconfirmed := r.LatestState()
	if unconfirmed {
		st = withoutDecisions(st)
	}
	heartbeatAges, reports, notes, leading := r.Controller.NodeReports()
	s := api.Status{Cluster: st.Cluster, Timing: r.Timing(), Leader: r.Raft.Leader(), Node: r.Node, Stale: !leading,
		At: time.Now(), Config: st.ConfigVersion}
	s.Profile = s.Timing.Profile
	s.Maintenance = st.Maintenance
	s.MinVersion = st.PersistentFormat().IntroducedIn()
	if !leading && s.Leader == "" {
		at := r.Raft.Position()
		s.Log = &api.LogPosition{Term: at.Term, Index: at.Index, Applied: at.Applied}
	}
	if !leading {
		heartbeatAges = map[string]time.Duration{}
		reports = map[string]cluster.Report{r.Node: r.Leases.Reports.Get(r.Node).Content()}
	}
	// A voter with a failed disk cannot lead, but it still receives heartbeats. They show that the groups keep running.
	if !leading && reports[r.Node].DiskFailing {
		for name := range st.Nodes { // order-free: fills other maps
			latest := r.Leases.Reports.Get(name)
			if age := r.Clock().Sub(latest.At); age <= s.Timing.Suspect {
				heartbeatAges[name], reports[name] = age, latest.Content()
			}
		}
	}
	if st.Rolling != nil {
		s.Rolling = &api.RollingStatus{RollingRun: *st.Rolling}
		if d := st.RunningDeployment(); d != nil {
			s.Rolling.Deployment = &api.HideChecksums(*d)[0]
		}
		for _, n := range notes {
			if n.RollingNode != "" {
				s.Rolling.WaitingFor = describeWait(n.Message, n.IsLoss)
				if n.IsLoss {
					s.Rolling.OlderFiles = n.Message
				}
			}
		}
	}
	s.Nodes = r.nodeStatuses(st, heartbeatAges, reports, leading)
	for i, n := range s.Nodes {
		// Between two turns the scheduler has no note, but a witness must still see that a member waits.
		if n.Responds() && reports[n.Name].Patch.IsWaiting() && st.Rolling.PatchedNode() != n.Name {
			s.Nodes[i].PatchWaitsFor = "the leader has not decided yet"
		}
		for _, note := range notes {
			if note.PatchNode == n.Name {
				s.Nodes[i].PatchWaitsFor = describeWait(note.Message, note.IsLoss)
			}
		}
	}
	s.Quorum = r.quorumStatus(heartbeatAges, reports, r.witnessStatus(st, s.Nodes, reports), leading)
	r.describeVotes(&s, st)
	dropFencedReports(reports, s.Nodes)
	if unconfirmed {
		s.Groups = r.unknownGroupStatuses(st)
	} else {
		s.Groups = r.groupStatuses(s, st, heartbeatAges, reports, notes)
	}
	s.Incidents = r.activeIncidents(s, st, reports)
	addNodeNotes(&s, st)
	if len(st.Events) > 0 {
		last := api.DescribeEvent(st.Events[len(st.Events)-1], nil)
		s.LastEvent = &last
	}
	if s.HasIncident(catalog.NodeRejected) {
		markRejected(&s)
	}
	if s.HasIncident(catalog.AgentStarting) {
		s.Cluster = r.Cluster
		s.Quorum.Description = "looking for the leader"
	}
	if s.HasIncident(catalog.WitnessVotePending) {
		s.Quorum.Description = "waiting for the witness vote"
	}
	s.Health = s.AssessHealth()
	return s
}

// withoutDecisions returns the nodes and the configuration of st. It leaves out the owners and everything else that
// the status must not show as a fact unless it is committed (E2).
func withoutDecisions(st cluster.State) cluster.State {
	st.Groups, st.Maintenance, st.Rolling, st.Events = nil, nil, nil, nil
	st.Incidents, st.Balancing = incident.Log{}, cluster.BalancerState{}
	return st
}

// markRejected shows the responding node as removed.
func markRejected(s *api.Status) {
	for i := range s.Nodes {
		if s.Nodes[i].Name == s.Node {
			s.Nodes[i].State, s.Nodes[i].Flags, s.Nodes[i].Notes = api.NodeUnknown, []string{"removed"}, nil
		}
	}
}
