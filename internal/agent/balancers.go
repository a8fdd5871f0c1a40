package agent

import (
	"slices"

	"hacluster/internal/app/balancer"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
)

// buildBalancers creates the component that enables and disables nodes in the Apache load balancers.
func (n *Node) buildBalancers() {
	n.balancers = balancer.New(balancer.Config{
		Node:     n.id.Name,
		Clock:    n.clock,
		Log:      n.log,
		IsLeader: n.isActiveLeader,
		OnChange: func() { n.controller.TriggerRound() },
		Backends: n,
	})
	n.addLoops(n.balancers.Loop)
}

// GroupsOnPort returns the groups whose services are probed at port.
func (n *Node) GroupsOnPort(port int) []string { return n.currentBalancerConfig().GroupsOnPort(port) }

// IsBackendHealthy reports whether a node is reachable and has a working service at port.
func (n *Node) IsBackendHealthy(node string, port int) bool {
	report, ok := n.recentReport(node)
	return ok && isHealthyAtPort(n.currentBalancerConfig(), port, report)
}

// BackendCondition classifies the services at a port of a node for the load balancers.
func (n *Node) BackendCondition(node string, port int) balancer.Condition {
	report, ok := n.recentReport(node)
	if !ok {
		return balancer.Lost
	}
	return balancerCondition(n.currentBalancerConfig(), port, node, report, n.raft.State().Maintenance)
}

// recentReport returns the leader's latest report of a node, and whether that node is still sending heartbeats.
func (n *Node) recentReport(node string) (cluster.Report, bool) {
	silences, reports, _, _ := n.controller.NodeReports()
	silence, seen := silences[node]
	return reports[node], seen && silence <= n.raft.State().Policy.SuspectAfter
}

// isHealthyAtPort reports whether a service that is probed at port is online and works in a node's report.
// GroupReport.Ready is not enough, because it is also true for services that do not have to run.
func isHealthyAtPort(c config.Cluster, port int, r cluster.Report) bool {
	return slices.ContainsFunc(c.ResourcesOnPort(port), func(n config.ResourceID) bool {
		res := r.Groups[n.Group].Resources[n.Resource]
		return res.State == cluster.StateOnline && res.Health.Works()
	})
}

// balancerCondition classifies the services at a port of a reachable node.
//
// A service that is failing, starting or not deployed responds with errors, which httpd passes on to the clients. An
// impaired service stays in rotation: its users would lose their sessions and overload the next node.
func balancerCondition(c config.Cluster, port int, node string, r cluster.Report,
	maintenance cluster.Maintenances) balancer.Condition {
	switch groups := c.GroupsOnPort(port); {
	case areGroupsReady(r, groups):
		return balancer.Ready
	case len(groups) == 0:
		return balancer.Unknown
	}
	for _, n := range c.ResourcesOnPort(port) {
		res := r.Groups[n.Group].Resources[n.Resource]
		returnsErrors := res.Health == cluster.HealthFailing || res.Health == cluster.HealthStarting ||
			res.Symptom == cluster.SymptomNotDeployed
		if returnsErrors && maintenance.Covering(n.Group, n.Resource, node) == nil {
			return balancer.Unhealthy
		}
	}
	return balancer.Lost
}

func (n *Node) currentBalancerConfig() config.Cluster {
	if c := n.balancerConfig.Load(); c != nil {
		return *c
	}
	return config.Cluster{}
}

// configureBalancers passes a new configuration to the load balancer component.
func (n *Node) configureBalancers(c config.Cluster) {
	n.balancerConfig.Store(&c)
	n.balancers.Configure(c.Balancers)
}

// areGroupsReady reports whether the given groups are ready in a node's report. Other groups are ignored,
// because an unrelated application may be broken for a long time. If groups is empty, all groups count.
func areGroupsReady(r cluster.Report, groups []string) bool {
	for name, g := range r.Groups { // order-free: tests all groups
		if !g.Ready && (len(groups) == 0 || slices.Contains(groups, name)) {
			return false
		}
	}
	return true
}
