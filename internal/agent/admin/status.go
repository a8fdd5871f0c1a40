// This file compiles the status of the cluster for administrators: complete on the leader, from its own copy of
// the state on another node. It changes nothing.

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
	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/gossip"
	"hacluster/internal/lease"
	"hacluster/internal/schema"
	"hacluster/internal/text"
	"hacluster/raft"
)

// StatusReader compiles the status on one node.
type StatusReader struct {
	Node        string // this one
	Cluster     string // from its certificate: the state may not have it yet
	Port        int    // of the agents
	IPs         []netip.Addr
	Enforcement string // what enforces the end of a lease here, in words

	Clock       clock.Clock
	Timing      func() lease.Timing  // in force
	LatestState func() cluster.State // the newest that this node knows
	Raft        RaftStatus
	Controller  *controller.Controller
	Leases      *heartbeat.Keeper
	Gossip      func() []gossip.Member
	Starting    func() bool          // this process knows no leader yet, and has only just begun to look
	Alone       func() time.Duration // how long it has known no leader; 0: it knows one

	cachedConfig atomic.Pointer[parsedConfig]
}

// parsedConfig is the configuration that the newest status was about: monitoring asks often, and it seldom changes.
type parsedConfig struct {
	text, layer string
	config.Cluster
	warnings []string // warnings: what a former version has accepted, and this one would refuse
}

func (r *StatusReader) currentConfig(st cluster.State) *parsedConfig {
	if p := r.cachedConfig.Load(); p != nil && p.text == st.ConfigText && p.layer == st.KernelLease {
		return p
	}
	c, err := config.ParseApplied(st)
	p := &parsedConfig{text: st.ConfigText, layer: st.KernelLease, Cluster: c}
	if err == nil { // else the agent warns that it cannot read it
		_, err = config.ParseCluster("cluster.toml", []byte(p.text), config.Environment{KernelLease: config.AppliedLayer(st)})
		for _, f := range schema.Errors(err) {
			p.warnings = append(p.warnings, "this version would refuse the configuration in force: "+f.Error())
		}
	}
	r.cachedConfig.Store(p)
	return p
}

// RaftStatus is this node's view of the replicated log.
type RaftStatus interface {
	Leader() string // empty: none is known
	Servers() ([]raft.Server, error)
	Position() raft.Position
	RefusedBy() string // a node that refuses this one; empty: none
}

// Status is the cluster as this node sees it: complete on the leader, from its own copy of the state elsewhere.
func (r *StatusReader) Status() api.Status {
	st := r.LatestState()
	heartbeatAges, reports, notes, leading := r.Controller.NodeReports()
	s := api.Status{Cluster: st.Cluster, Timing: r.Timing(), Leader: r.Raft.Leader(), Node: r.Node, Stale: !leading,
		At: time.Now(), Config: st.ConfigVersion}
	s.Profile, s.Maintenance = s.Timing.Profile, st.Maintenance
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
			if text, ok := strings.CutPrefix(n, cluster.RollingNotePrefix); ok {
				s.Rolling.Waits = text
			}
		}
	}
	s.Nodes = r.nodeStatuses(st, heartbeatAges, reports, leading)
	s.Quorum = r.quorumStatus(heartbeatAges, reports, leading)
	r.describeVotes(&s, st)
	dropFencedReports(reports, s.Nodes)
	s.Groups = r.groupStatuses(s, st, heartbeatAges, reports, notes)
	s.Warnings = r.allWarnings(s, st, reports)
	if len(st.Events) > 0 {
		s.LastEvent = &st.Events[len(st.Events)-1]
	}
	switch by := r.Raft.RefusedBy(); {
	case !s.Stale || s.Leader != "":
	case by != "":
		markRefused(&s, by)
	case st.ID == "" && r.Starting(): // new in the cluster; a former member knows who must come back
		s.Cluster, s.Quorum.Margin, s.Warnings = r.Cluster, startingMargin, nil
		s.Health = api.HealthDegraded
		return s
	}
	s.Health = overallHealth(s)
	return s
}

// startingMargin describes the quorum while an agent looks for the others.
const startingMargin = "had has just been started here and looks for a leader: look again in a moment"

// markRefused describes, for a node that another one refuses, what that means and how to return. It replaces the advice
// about a missing majority.
func markRefused(s *api.Status, by string) {
	s.Quorum.Margin = "no quorum: " + by + " refuses this node"
	s.Warnings = []string{fmt.Sprintf("%s: %s, which refuses it: it was removed, or the cluster went on without it; to "+
		"bring it back run `hactl token --rejoin %[1]s` on a member, "+
		"then here `%[3]s` and `hactl node rejoin --token TOKEN`", s.Node, api.ShutOutWarning+" "+by, text.StopCommand("had"))}
	for i := range s.Nodes {
		if s.Nodes[i].Name == s.Node {
			s.Nodes[i].State, s.Nodes[i].Flags = "unknown", []string{"removed"}
		}
	}
}

// overallHealth is the overall health (docs/cli.md, exit codes of hactl status).
func overallHealth(s api.Status) api.Health {
	h := api.HealthOK
	if s.Stale || s.Quorum.Alive < s.Quorum.Needed {
		return api.HealthDown
	}
	if len(s.Nodes) > 1 && s.Quorum.Voters == s.Quorum.Needed && !isSettledPair(s) { // a node that has just joined has no vote yet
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
