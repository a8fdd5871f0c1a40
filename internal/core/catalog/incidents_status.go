package catalog

import "time"

// This file has the incidents about the membership and the setup of the cluster. Their event IDs are from 2000 to 2499.

// The leader's agent raises these incidents.

var FilterUnavailable = incidentKind(Kind{
	Code: "nftables-unavailable", EventID: 2000, Severity: Warning, Category: CategorySystem,
	Description: "The cluster uses the nftables filter to prevent a split brain, but the filter does not work on one member. That " +
		"member cannot own groups. If the kernel cannot support the filter, set `lease_enforcement = \"auto\"` in cluster.toml.",
	Summary:     "node {node} cannot own groups, because its nftables filter does not work",
	Resolved:    "the problem with the nftables filter on node {node} has ended",
	Cause:       "The cluster requires the nftables filter, but the kernel of {node} does not support it.[[ Error: {error}]]",
	Remedy:      "Load the nf_tables kernel module on {node} and restart had there.",
	NotifyAfter: time.Minute, ResolveAfter: time.Minute, ExpectedInMaintenance: true,
})

var FreezeUnavailable = incidentKind(Kind{
	Code: "freeze-unavailable", EventID: 2060, Severity: Info, Category: CategorySystem,
	Description: "A member cannot freeze services. If it owns a group and loses its lease, for example while a switch reboots, it " +
		"kills the exclusive services and starts them again later. Failover is not affected. `freeze_timeout = \"0s\"` removes this " +
		"message, but makes every member kill the services instead of freezing them.",
	Summary:      "a long network outage would restart {groups} on node {node}, and users would lose their sessions",
	Resolved:     "node {node} no longer has services that it cannot freeze",
	Cause:        "When its lease expires, {node} must kill services instead of freezing them: {error}.",
	Remedy:       "No action is needed. Failover is not affected.",
	ResolveAfter: 10 * time.Second,
})

var ExcludedNodeRunning = incidentKind(Kind{
	Code: "excluded-node-running", EventID: 2001, Severity: Critical, Category: CategoryConflict,
	Description: "Quorum was forced without a node, and that node is now running again with its old data. It may form a " +
		"second cluster and run the same groups (split brain).",
	Summary:  "node {name} is running with the data from before quorum was forced",
	Resolved: "node {name} no longer runs with outdated data",
	Cause:    "Quorum was forced without {name}, which has not rejoined. It may run the same groups as this cluster.",
	Remedy: "Stop the had service on {name} now. Then run `hactl token --rejoin {name}` on another member, and follow " +
		"the instructions that it prints.",
})

var ConfigOutdated = incidentKind(Kind{
	Code: "config-outdated", EventID: 2002, Severity: Warning, Category: CategorySystem,
	Description: "The current configuration was accepted by an earlier version of had, but the version on the leader " +
		"would reject it. The groups keep running. The next change must also correct the error.",
	Summary:     "the current configuration is not valid in this version of had",
	Resolved:    "the current configuration is valid again",
	Cause:       "This version checks the configuration more strictly.[[ Errors: {errors}]]",
	Remedy:      "Run `hactl config edit`, and correct the settings that the errors name.",
	NotifyAfter: time.Hour, ResolveAfter: time.Minute,
})

var PortBlocked = incidentKind(Kind{
	Code: "cluster-port-blocked", EventID: 2003, Severity: Warning, Category: CategorySystem,
	Description: "Other nodes cannot open new connections to the cluster port of a node. Existing connections still " +
		"work, so the cluster keeps running, but it may lose quorum after the next restart or failure.",
	Summary:     "node {node} does not accept new connections from {from}",
	Resolved:    "new connections to node {node} no longer fail",
	Cause:       "New TCP connections from {from} to {addresses} fail, although existing connections still work.",
	Remedy:      "Allow these connections in the firewall of {node}. If the address of {node} has changed, restart had there.",
	NotifyAfter: time.Minute, ResolveAfter: time.Minute, ExpectedInMaintenance: true,
})

var NodesDisconnected = incidentKind(Kind{
	Code: "nodes-disconnected", EventID: 2004, Severity: Warning, Category: CategorySystem,
	Description: "Two nodes that are both up cannot connect to each other. A third node relays their messages, so the " +
		"cluster loses quorum if that node fails.",
	Summary:     "nodes {node} and {name} cannot reach each other",
	Resolved:    "connections between nodes {node} and {name} no longer fail",
	Cause:       "New connections fail in both directions. Another node relays the messages between the two nodes.",
	Remedy:      "Check the network and the firewalls between {node} and {name}.",
	NotifyAfter: time.Minute, ResolveAfter: time.Minute, ExpectedInMaintenance: true,
})

var TwoVoters = incidentKind(Kind{
	Code: "two-voters", EventID: 2005, Severity: Warning, Category: CategoryQuorum,
	Description: "The cluster has two nodes, both vote, and dynamic quorum does not apply. Quorum requires both nodes, so " +
		"all groups stop if either node fails or shuts down.",
	Summary:     "the cluster has only two voters and cannot tolerate a failure",
	Resolved:    "the cluster no longer depends on two voters",
	Cause:       "Quorum requires both voters. If either of them fails, all groups stop.",
	Remedy:      "Add a third node. Run `hactl token --role {role}`, and follow the instructions that it prints.",
	NotifyAfter: 10 * time.Minute, ResolveAfter: time.Minute,
})

// A node shows these incidents in its own status while no leader can record them, so they send no notification.

var StartBlocked = incidentKind(Kind{
	Code: "start-blocked", EventID: 2006, Severity: Warning, Category: CategoryQuorum, IsLocal: true,
	Description: "The only voter of a cluster with two members has booted and cannot reach the other member. It waits before it " +
		"starts groups, because quorum may have been forced on the other member in the meantime, or because this node may have been " +
		"reverted to a snapshot. If the other member was reinstalled, stop had there, and join it again after the groups have " +
		"started. If `hactl status` on the other member shows that the cluster has continued there, run `hactl token --rejoin NODE` " +
		"there, and rejoin the waiting node.",
	Summary:  "node {node} is waiting for {partner} before it starts any group",
	Resolved: "node {node} is no longer waiting to start its groups",
	Cause: "The cluster may have continued on {partner} while {node} was down. The groups start when {partner} has " +
		"confirmed the state, or when it has been unreachable for {wait} while the network link is up and no machine " +
		"uses a virtual IP.",
	Remedy: "Start {partner} and its had service, or repair the network between the members. If the groups still do not start, run " +
		"`hactl explain start-blocked`.",
})

var NodeRejected = incidentKind(Kind{
	Code: "node-rejected", EventID: 2100, Severity: Critical, Category: CategoryQuorum, IsLocal: true,
	Description: "The other nodes reject the connections of this node, because it is no longer a member of the cluster. " +
		"The cluster itself may be healthy. Only the status on the rejected node shows this incident.",
	Summary:  "node {node} is no longer a member of the cluster",
	Resolved: "node {node} is a member of the cluster again",
	Cause:    "Node {peer} rejects the connections of {node}. Either {node} was removed, or quorum was forced without it.",
	Remedy: "To rejoin, run `hactl token --rejoin {node}` on a member. Then stop the had service on {node}, and run " +
		"`hactl node rejoin --token TOKEN` there.",
})

var LeaderUnreachable = incidentKind(Kind{
	Code: "leader-unreachable", EventID: 2101, Severity: Critical, Category: CategoryQuorum, IsLocal: true,
	Description: "A node knows which node is the leader, but did not get the status from it in time. The status on that " +
		"node may be out of date. Only the status on that node shows this incident.",
	Summary:  "the leader {leader} does not respond to {node}",
	Resolved: "the leader responds to {node} again",
	Cause:    "The leader has just failed, is overloaded, or cannot be reached from {node}.",
	Remedy:   "Try again in a few seconds. If the problem remains, check the network between {node} and {leader}.",
})

var LeaderStalled = incidentKind(Kind{
	Code: "leader-stalled", EventID: 2102, Severity: Critical, Category: CategoryQuorum, IsLocal: true,
	Description: "A node was elected as the leader, but a quorum of the voters has not confirmed its first write. Until " +
		"then the cluster cannot fail over. Only the status on that node shows this incident.",
	Summary:  "the leader {node} cannot make decisions yet",
	Resolved: "the leader {node} makes decisions again",
	Cause:    "The election has just ended, or the disk of a voter is slow or hangs.",
	Remedy:   "Try again in a few seconds. If the problem remains, check the disks of {node} and of the other voters.",
})

var AgentStarting = incidentKind(Kind{
	Code: "agent-starting", EventID: 2103, Severity: Info, Category: CategoryNode, IsLocal: true,
	Description: "The agent of a new node has just started and has not found the leader yet.",
	Summary:     "had has just started on {node} and is looking for the leader",
	Resolved:    "had on {node} has found the leader",
	Cause:       "The node has not received the state of the cluster yet.",
	Remedy:      "Run `hactl status` again in a few seconds.",
})
