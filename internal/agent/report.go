package agent

import (
	"cmp"
	"fmt"
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// addToReport adds to a report the facts from the components outside the reconcile loop, which calls it in every
// full pass.
func (n *Node) addToReport(r *cluster.Report) {
	r.Version, r.Format = n.opts.Version, cluster.LatestFormat
	r.Layers = n.describeEnforcement()
	r.DiskFailing = n.disk.hasFailed()
	r.SentDiskAlert = n.notifier.SentDiskAlert()
	n.clientNet.addToReport(r)
	witnessReport, witnessConditions := n.witnessVote.latest()
	r.Witness = witnessReport
	r.Conditions = aboutNode(n.id.Name, slices.Concat(r.Conditions, witnessConditions, n.conditions()))
	// These conditions have complete subjects, and some are not about this node.
	r.Conditions = slices.Concat(r.Conditions, n.notifier.Conditions(), n.leases.Reports.Conditions(), n.historyConditions())
	r.UnreachableNodes = n.network.Ports.Unreachable()
	r.Outside = n.outside.Observations()
	for name, g := range r.Groups { // order-free: each group has its own entry
		g.HasNewClients = n.outside.HasNewClients(name)
		g.Files = n.drift.guard.FileReport(name)
		if g.FailedCheck.IsZero() {
			g.FailedCheck = n.drift.guard.CheckJava(name)
		}
		g.Files.Undeclared = n.dataSearch.Undeclared(name)
		r.Groups[name] = g
	}
	r.Leaderless = n.leaderless.RecentGap()
	r.Pauses, r.LinkLosses = n.pauses.Pauses(), n.links.RecentLosses()
	r.SentQuorumAlert = n.notifier.SentQuorumAlert()
	if n.id.Role == cluster.RoleWitness {
		*r = dropMemberOnlyFields(*r)
	}
}

// conditions collects the problems that the components outside the reconcile loop have found on this node.
func (n *Node) conditions() []incident.Condition {
	conditions := slices.Concat(
		n.fenceDevices.Conditions(),
		n.disk.Conditions(),
		n.resolution.Conditions(),
		n.keys.Conditions(),
		n.copies.Conditions(),
		n.network.Redundancy.Conditions(),
		n.drift.guard.Conditions(),
		n.balancers.NodeConditions(),
		n.dataSearch.Conditions(),
		n.listenErrors.Conditions(),
	)
	if n.opts.Conditions != nil {
		conditions = append(conditions, n.opts.Conditions()...)
	}
	if n.id.Role == cluster.RoleMember && n.timing.NeedsSelftest() {
		conditions = append(conditions,
			incident.New(catalog.SelftestRequired, incident.Subject{}))
	}
	return conditions
}

// aboutNode completes the subjects in place. A component names a node only if the condition is about another one.
func aboutNode(node string, conditions []incident.Condition) []incident.Condition {
	for i := range conditions {
		conditions[i].Subject.Node = cmp.Or(conditions[i].Subject.Node, node)
	}
	return conditions
}

// describeEnforcement lists the mechanisms that enforce the expiry of a lease on this node, for the status.
func (n *Node) describeEnforcement() string {
	layers := "agent"
	if n.opts.Supervisor != nil {
		layers += ", supervisor"
	}
	if lifetime := n.timing.DescribeLifetimeLayer(); lifetime != "" {
		layers += ", " + lifetime
	} else {
		layers += " only"
	}
	if n.opts.Watchdog != nil {
		layers += fmt.Sprintf(", watchdog (%s, %s)", n.opts.Watchdog.Identity, n.opts.Watchdog.Timeout)
	}
	return layers
}

// sentReport returns the report that this node's latest heartbeat carried.
func (n *Node) sentReport() cluster.Report { return n.leases.Reports.Get(n.id.Name).Content() }

func (n *Node) latestReportOf(node string) cluster.Report {
	return n.leases.Reports.Get(node).Content()
}

// isPeerNotReady reports whether the latest report of another node says that it is not ready for a group. Only voters
// receive reports.
func (n *Node) isPeerNotReady(node, group string) bool {
	report, received := n.latestReportOf(node).Groups[group]
	return received && !report.Ready
}

// hasLease reports whether this node holds a valid lease.
func (n *Node) hasLease() bool { return n.leases.Remaining() > 0 }

// holdsGroups reports whether, according to r, a resource that only a group's owner may run might still be running.
func holdsGroups(r cluster.Report) bool {
	for _, g := range r.Groups { // order-free: searches for any match
		if g.Holding {
			return true
		}
	}
	return false
}
