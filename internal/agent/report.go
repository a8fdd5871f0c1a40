package agent

import (
	"fmt"
	"slices"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/cluster"
)

// addToReport adds to a report the facts from the components outside the reconcile loop, which calls it in every
// full pass.
func (n *Node) addToReport(r *cluster.Report) {
	r.Version = n.opts.Version
	r.Layers = n.describeEnforcement()
	r.DiskFailing = n.disk.hasFailed()
	r.Warnings = slices.Concat(r.Warnings, n.warnings())
	r.UnreachableNodes = n.network.Ports.Unreachable()
	r.UnreachableVIPs = n.reachability.unreachableEndpoints()
	r.Leaderless = n.leaderless.RecentGap()
	r.Pauses = n.pauses.Pauses()
	n.controller.Moves.AddLeaderDurations(*r, n.id.Name)
	if n.id.Role == cluster.RoleWitness {
		*r = dropMemberOnlyFields(*r)
	}
}

// warnings collects the warnings of the components, in the order in which the status shows them.
func (n *Node) warnings() []string {
	warnings := slices.Concat(
		n.fenceDevices.Warnings(),
		n.disk.Warnings(),
		n.keys.Warnings(),
		n.network.Redundancy.Warnings(),
		n.notifier.Warnings(),
		n.drift.guard.Warnings(),
		n.balancers.Warnings(),
		n.listenErrors.Warnings(),
	)
	if n.opts.Warnings != nil {
		warnings = append(warnings, n.opts.Warnings()...)
	}
	if n.id.Role == cluster.RoleMember && n.timing.IsLifetimeUnmeasured() {
		warnings = append(warnings, heartbeat.UnmeasuredWarning)
	}
	return warnings
}

// describeEnforcement lists the mechanisms that enforce the expiry of a lease on this node, for the status.
func (n *Node) describeEnforcement() string {
	text := "agent"
	if n.opts.Supervisor != nil {
		text += ", supervisor"
	}
	if lifetime := n.timing.DescribeLifetimeLayer(); lifetime != "" {
		text += ", " + lifetime
	} else {
		text += " only"
	}
	if n.opts.Watchdog != nil {
		text += fmt.Sprintf(", watchdog (%s, %s)", n.opts.Watchdog.Identity, n.opts.Watchdog.Timeout)
	}
	return text
}

// sentReport returns the report that this node's latest heartbeat carried.
func (n *Node) sentReport() cluster.Report { return n.leases.Reports.Get(n.id.Name).Content() }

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
