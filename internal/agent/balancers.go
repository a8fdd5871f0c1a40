package agent

import (
	"slices"

	"hacluster/internal/balancer"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
)

// buildBalancers creates the component that enables and disables nodes in the Apache load balancers.
func (n *Node) buildBalancers() {
	n.balancers = balancer.New(balancer.Config{Node: n.id.Name, Clock: n.clock, Log: n.Log,
		Leads: func() bool { return leads(n.controller)() }, News: func() { n.controller.Kick() },
		Behind: func(port int) []string { return n.told.cluster().GroupsOnPort(port) },
		Healthy: func(node string, port int) bool {
			silent, said, _, _ := n.controller.NodeReports()
			last, seen := silent[node]
			return seen && last <= n.raft.State().Policy.SuspectAfter && isHealthyAtPort(n.told.cluster(), port, said[node])
		},
		Health: func(node string, port int) balancer.Condition {
			silent, said, _, _ := n.controller.NodeReports()
			st := n.raft.State()
			if last, seen := silent[node]; !seen || last > st.Policy.SuspectAfter {
				return balancer.Lost
			}
			return balancerCondition(n.told.cluster(), port, node, said[node], st.Maintenance)
		}})
}

// isHealthyAtPort reports whether a service that is probed at port is online and healthy in a node's report.
// GroupReport.Ready is not enough, because it is also true for services that do not have to run.
func isHealthyAtPort(c config.Cluster, port int, r cluster.Report) bool {
	return slices.ContainsFunc(c.ResourcesOnPort(port), func(n config.ResourceID) bool {
		res := r.Groups[n.Group].Resources[n.Resource]
		return res.State == cluster.StateOnline && res.Health == cluster.HealthHealthy
	})
}

// balancerCondition classifies the services at a port of a reachable node.
//
// A starting service counts as unhealthy, because an application that cannot be deployed answers 404 for its
// whole start timeout. A slow service does not: its users would lose their sessions and overload the next
// node.
func balancerCondition(c config.Cluster, port int, node string, r cluster.Report,
	maintenance cluster.Maintenances) balancer.Condition {
	switch behind := c.GroupsOnPort(port); {
	case areGroupsReady(r, behind):
		return balancer.Ready
	case len(behind) == 0:
		return balancer.Unknown
	}
	for _, n := range c.ResourcesOnPort(port) {
		res := r.Groups[n.Group].Resources[n.Resource]
		if (res.WrongResponse || res.Health == cluster.HealthStarting) && maintenance.Covering(n.Group, n.Resource, node) == nil {
			return balancer.Unwell
		}
	}
	return balancer.Lost
}

func (t *told) cluster() config.Cluster {
	if c := t.balancerConfig.Load(); c != nil {
		return *c
	}
	return config.Cluster{}
}

// follow has the web servers know a new configuration.
func (t *told) follow(c config.Cluster) {
	t.balancerConfig.Store(&c)
	t.balancers.Configure(c.Balancers)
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
