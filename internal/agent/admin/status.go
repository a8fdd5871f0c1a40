package admin

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/members"
	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/lease"
	"hacluster/internal/schema"
	"hacluster/internal/text"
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
	Timing        func() lease.Timing  // returns the current timing settings
	LatestState   func() cluster.State // returns the latest replicated state that this node knows
	Raft          RaftStatus
	Controller    *controller.Controller
	Leases        *heartbeat.Keeper
	Directory     *members.Directory
	LeaderMonitor *controller.LeaderMonitor

	cachedConfig atomic.Pointer[parsedConfig]
}

// parsedConfig caches the parsed configuration, because monitoring queries the status often and the
// configuration rarely changes.
type parsedConfig struct {
	text, layer string
	config      config.Cluster
	warnings    []string // settings that an earlier version accepted and this version would refuse
}

// currentConfig returns the parsed configuration of st, from the cache if possible.
func (r *StatusReader) currentConfig(st cluster.State) *parsedConfig {
	if p := r.cachedConfig.Load(); p != nil && p.text == st.ConfigText && p.layer == st.KernelLease {
		return p
	}
	c, err := config.ParseApplied(st)
	p := &parsedConfig{text: st.ConfigText, layer: st.KernelLease, config: c}
	if err == nil { // The agent has its own warning for a configuration that it cannot parse at all.
		_, err = config.ParseCluster("cluster.toml", []byte(p.text),
			config.Environment{KernelLease: config.AppliedLayer(st)})
		for _, f := range schema.Errors(err) {
			p.warnings = append(p.warnings, "this version would refuse the configuration in force: "+f.Error())
		}
	}
	r.cachedConfig.Store(p)
	return p
}

// RaftStatus is the part of this node's Raft instance that StatusReader uses.
type RaftStatus interface {
	Leader() string // empty if no leader is known
	Servers() ([]raft.Server, error)
	Position() raft.Position
	RefusedBy() string // a node that rejects this node's connections, or ""
}

// Status returns the status of the cluster. Only the leader has the reports of all nodes. On any other node,
// the status is built from the local state and marked as stale.
func (r *StatusReader) Status() api.Status {
	st := r.LatestState()
	heartbeatAges, reports, notes, leading := r.Controller.NodeReports()
	s := api.Status{Cluster: st.Cluster, Timing: r.Timing(), Leader: r.Raft.Leader(), Node: r.Node, Stale: !leading,
		At: time.Now(), Config: st.ConfigVersion}
	s.Profile = s.Timing.Profile
	s.Maintenance = st.Maintenance
	if !leading && s.Leader == "" {
		at := r.Raft.Position()
		s.Log = &api.LogPosition{Term: at.Term, Index: at.Index, Applied: at.Applied}
	}
	if !leading {
		heartbeatAges = map[string]time.Duration{}
		reports = map[string]cluster.Report{r.Node: r.Leases.Reports.Get(r.Node).Content()}
	}
	if st.Rolling != nil {
		s.Rolling = &api.RollingStatus{RollingRun: *st.Rolling}
		for _, n := range notes {
			if n.RollingNode != "" {
				s.Rolling.WaitingFor = n.Message.String()
			}
		}
	}
	s.Nodes = r.nodeStatuses(st, heartbeatAges, reports, leading)
	s.Quorum = r.quorumStatus(heartbeatAges, reports, leading)
	r.describeVotes(&s, st)
	dropFencedReports(reports, s.Nodes)
	s.Groups = r.groupStatuses(s, st, heartbeatAges, reports, notes)
	s.Warnings = r.allWarnings(s, st, reports)
	for _, in := range st.Incidents.Active() {
		s.Incidents = append(s.Incidents, in.Describe(s.At, nil))
	}
	if len(st.Events) > 0 {
		s.LastEvent = &st.Events[len(st.Events)-1]
	}
	leaderless := s.Stale && s.Leader == ""
	refusedBy := r.Raft.RefusedBy()
	switch {
	case leaderless && refusedBy != "":
		markRefused(&s, refusedBy)
	case leaderless && st.ID == "" && r.LeaderMonitor.IsStarting():
		// Only a new node has no state. Any other node can name the missing voters.
		s.Cluster = r.Cluster
		s.Quorum.Description = startingMargin
		s.Warnings = nil
		s.Health = api.HealthDegraded
		return s
	}
	s.Health = overallHealth(s)
	return s
}

// startingMargin describes the quorum while a new agent is still looking for the leader.
const startingMargin = "had has just been started here and looks for a leader: look again in a moment"

// markRefused rewrites the status of a node whose connections the node named by rejects. It replaces the
// advice about lost quorum with instructions for rejoining.
func markRefused(s *api.Status, by string) {
	s.Quorum.Description = "no quorum: " + by + " refuses this node"
	s.Warnings = []string{fmt.Sprintf("%s: %s, which refuses it: it was removed, or the cluster went on without it; to "+
		"bring it back run `hactl token --rejoin %[1]s` on a member, "+
		"then here `%[3]s` and `hactl node rejoin --token TOKEN`", s.Node, api.ShutOutWarning+" "+by,
		text.StopCommand("had"))}
	for i := range s.Nodes {
		if s.Nodes[i].Name == s.Node {
			s.Nodes[i].State, s.Nodes[i].Flags = "unknown", []string{"removed"}
		}
	}
}

// overallHealth returns the health of the whole cluster, which determines the exit code of `hactl status`
// (docs/cli.md).
func overallHealth(s api.Status) api.Health {
	h := api.HealthOK
	if s.Stale || s.Quorum.Alive < s.Quorum.Needed {
		return api.HealthDown
	}
	// For example, a node that has just joined has no vote yet.
	if len(s.Nodes) > 1 && s.Quorum.Voters == s.Quorum.Needed && !isSettledPair(s) {
		h = api.HealthDegraded
	}
	for _, n := range s.Nodes {
		if n.State == api.NodeDown {
			h = api.HealthDegraded
		}
	}
	for _, g := range s.Groups {
		switch {
		case g.IsDown(s.At):
			return api.HealthDown
		case g.State != api.GroupOnline && !g.IsOfflineAsRequested(),
			slices.ContainsFunc(g.Notes, func(note string) bool { return strings.HasPrefix(note, api.BlockedOn) }):
			h = api.HealthDegraded
		}
		for _, r := range g.Resources {
			if r.Node == g.Owner && r.IsFailing() {
				h = api.HealthDegraded
			}
		}
	}
	if len(s.Warnings) > 0 {
		h = api.HealthDegraded
	}
	return h
}
