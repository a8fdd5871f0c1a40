package controller

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/base/schema"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/peer/gossip"
)

// setupInspection holds what the leader needs to find problems in the membership and the setup of the cluster.
type setupInspection struct {
	state   cluster.State
	reports map[string]cluster.Report // the latest report of each node that has sent one
	// upFor says how long each node has sent heartbeats without a gap. It has no entry for an unreachable node.
	upFor map[string]time.Duration
	peers func() []gossip.Member
}

// Conditions returns the problems that this node found in its latest round as the leader.
func (c *Controller) Conditions() []incident.Condition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conditions
}

// inspectSetup returns the conditions that the scheduler cannot derive from its own inputs. The caller holds c.mu.
func (c *Controller) inspectSetup(st cluster.State) []incident.Condition {
	in := setupInspection{state: st, reports: map[string]cluster.Report{}, upFor: map[string]time.Duration{},
		peers: c.cfg.Directory.GossipMembers}
	now := c.cfg.Clock()
	for node, r := range c.cfg.Leases.Reports.All() {
		in.reports[node] = r.Content()
		if now.Sub(r.At) < c.cfg.Timing.Current().Suspect {
			in.upFor[node] = now.Sub(r.Since)
		}
	}
	return slices.Concat(in.nodeConditions(), in.portConditions(), in.voterConditions(), c.configConditions(st))
}

// nodeConditions finds the nodes that cannot fully take part in the cluster. A node that sends no heartbeats is named in
// Subject.Name, because an incident with Subject.Node cannot end while that node is unreachable.
func (in setupInspection) nodeConditions() (conditions []incident.Condition) {
	for _, name := range slices.Sorted(maps.Keys(in.state.Nodes)) {
		node, subject := in.state.Nodes[name], incident.Subject{Node: name}
		report := in.reports[name]
		hasSettled := in.upFor[name] > portCheckSettleTime
		_, mustRejoin := in.state.Revoked[node.ID]
		// A node tests the filter only when it applies a configuration that needs it.
		needsFilter := in.state.Policy.NeedsFilter && node.Role == cluster.RoleMember && report.ConfigVersion == in.state.ConfigVersion
		switch {
		case mustRejoin:
			if slices.ContainsFunc(in.peers(), func(m gossip.Member) bool { return m.Name == name && m.Alive }) {
				conditions = append(conditions, incident.New(catalog.ExcludedNodeRunning, incident.Subject{Name: name}))
			}
		case hasSettled && needsFilter && !report.ExpiresInTime():
			conditions = append(conditions, incident.New(catalog.FilterUnavailable, subject, "error", report.Abilities.WhyNot(cluster.AbilityFilter)))
		}

		if !report.Abilities.Lacks(cluster.AbilityFreeze) {
			continue
		}
		if groups := in.state.GroupsToFreeze(in.state.Policy, name); len(groups) > 0 {
			conditions = append(conditions, incident.New(catalog.FreezeUnavailable, subject,
				"groups", strings.Join(groups, ", "), "error", report.Abilities.WhyNot(cluster.AbilityFreeze)))
		}
	}
	return conditions
}

// portConditions finds the nodes that are up but do not accept connections from some other nodes. Two nodes that cannot
// reach each other share one condition.
func (in setupInspection) portConditions() (conditions []incident.Condition) {
	checked := slices.DeleteFunc(slices.Sorted(maps.Keys(in.state.Nodes)), func(node string) bool {
		return in.upFor[node] <= portCheckSettleTime
	})
	for _, node := range checked {
		isAddressMissing := func(c incident.Condition) bool { return c.Code == catalog.NodeAddressMissing }
		if slices.ContainsFunc(in.reports[node].Conditions, isAddressMissing) {
			continue // The cause is not a firewall.
		}
		var from []string
		for _, other := range checked {
			inboundFails := slices.Contains(in.reports[other].UnreachableNodes, node)
			outboundFails := slices.Contains(in.reports[node].UnreachableNodes, other)
			switch {
			case inboundFails && !outboundFails:
				from = append(from, other)
			case inboundFails && node < other:
				conditions = append(conditions, incident.New(catalog.NodesDisconnected, incident.Subject{Node: node, Name: other}))
			}
		}
		if len(from) > 0 {
			conditions = append(conditions, incident.New(catalog.PortBlocked, incident.Subject{Node: node}, "from", from,
				"addresses", in.state.Nodes[node].Addresses))
		}
	}
	return conditions
}

// voterConditions finds a cluster of two nodes that needs both for its quorum.
func (in setupInspection) voterConditions() []incident.Condition {
	if in.state.UsesDynamicQuorum() || in.state.HasWitnessStore() {
		return nil
	}
	if len(in.state.Nodes) != 2 || len(in.state.Voters.Names) != 2 {
		return nil
	}
	missingRole := cluster.RoleWitness
	for _, node := range in.state.Nodes { // order-free: any witness counts
		if node.Role == cluster.RoleWitness {
			missingRole = cluster.RoleMember
		}
	}
	return []incident.Condition{incident.New(catalog.TwoVoters, incident.Subject{}, "role", missingRole)}
}

// configCheck holds the result of checking one version of the configuration.
type configCheck struct {
	mu         sync.Mutex
	started    uint64 // the latest version whose check has started
	finished   uint64 // the version to which conditions belongs
	conditions []incident.Condition
}

// configConditions returns the result of checkConfig. The check runs in the background, because parsing a large
// configuration must not delay a failover after an election. Until it has finished, an open incident stays open.
func (c *Controller) configConditions(st cluster.State) []incident.Condition {
	check := &c.configCheck
	check.mu.Lock()
	defer check.mu.Unlock()
	if check.finished == st.ConfigVersion {
		return check.conditions
	}
	if check.started != st.ConfigVersion {
		check.started = st.ConfigVersion
		c.background.Go(func() {
			conditions := checkConfig(st)
			check.mu.Lock()
			defer check.mu.Unlock()
			if check.started == st.ConfigVersion {
				check.finished, check.conditions = st.ConfigVersion, conditions
			}
		})
	}
	if in, found := st.Incidents.Latest(incident.Key{Code: catalog.ConfigOutdated}); found && in.IsActive() {
		return []incident.Condition{in.Condition}
	}
	return nil
}

// checkConfig finds settings that an earlier version accepted and this version would reject.
func checkConfig(st cluster.State) []incident.Condition {
	if _, err := config.ParseApplied(st); err != nil {
		return nil // Each node reports a configuration that it cannot read at all.
	}
	_, err := config.ParseCluster("cluster.toml", []byte(st.ConfigText), config.Environment{LeaseEnforcement: config.AppliedLayer(st)})
	var problems []string
	for _, problem := range schema.Errors(err) {
		problems = append(problems, problem.Error())
	}
	if len(problems) == 0 {
		return nil
	}
	const maxListed = 3
	listed := strings.Join(problems[:min(len(problems), maxListed)], "; ")
	return []incident.Condition{incident.New(catalog.ConfigOutdated, incident.Subject{}, "errors", listed)}
}
