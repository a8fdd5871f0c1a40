package catalog

import "time"

// This file has the incidents that the leader derives from the reports of all nodes. Their event IDs are from 1000 to
// 1999.

const frozenLocksHint = "[[If {frozen_on} is only disconnected, its frozen service can keep database locks for up to " +
	"{freeze_timeout}. To release them sooner, close the connections from {frozen_on} in the database. ]]"

var GroupDown = incidentKind(Kind{
	Code: "group-down", EventID: 1000, Severity: Critical, Category: CategoryOutage,
	Description: "Clients cannot use a group that should be online. The group has no working owner, or a resource that " +
		"clients need has stopped, is hung, responds with errors or is starting after a failure. The downtime of the " +
		"incident is the sum of the periods in which the group was really down. A switchover does not count unless it " +
		"fails or is blocked.",
	Summary:  "group {group} {doubtful:or=is down}[[ on {owner}]]",
	Resolved: "group {group} {doubtful_end:or=is no longer down}[[ and runs on {recovered_on}]][[ but was taken {state}]]",
	Cause:    "The owner has failed, or a resource that clients need is not available.",
	Remedy:   "Check the log of the service[[ on {owner}]].",
	Hints: frozenLocksHint +
		"[[Maintenance mode is on for {maintenance}, so the cluster does not restart or move the group. ]]" +
		nextStepHints +
		"[[The group has not worked since the configuration change at {config_changed:time}. To undo that change, run " +
		"`hactl config rollback`.]]",
	RaiseAfter: time.Second, NotifyAfter: 8 * time.Second, ResolveAfter: 10 * time.Second, ExpectedInMaintenance: true,
})

// DoubtArgs returns the arguments with which GroupDown does not call a group down that may be serving its users.
func DoubtArgs() Args {
	return Args{"doubtful": "fails a probe", "doubtful_end": "no longer fails a probe"}
}

// HasDoubt reports whether the arguments include DoubtArgs.
func (a Args) HasDoubt() bool { return a["doubtful"] != "" }

var GroupImpaired = incidentKind(Kind{
	Code: "group-impaired", EventID: 1001, Severity: Warning, Category: CategoryOutage,
	Description: "The service on the owner still serves clients, but it is slow, one of its applications fails, or a probe " +
		"that only alerts has failed. The cluster does not restart an impaired service.",
	Summary:  "group {group} is impaired[[ on {owner}]]",
	Resolved: "group {group} is no longer impaired",
	Cause:    "A probe fails, or gets its response late.",
	Remedy: "Check the log of the service, and the load on the owner and on shared dependencies, such as the database. " +
		restartStep("If users cannot work, and the service has run out of memory or connections"),
	Hints:       nextStepHints,
	NotifyAfter: 30 * time.Second, ResolveAfter: 30 * time.Second, ExpectedInMaintenance: true, WorsensTo: GroupDown,
})

var DependencyUnreachable = incidentKind(Kind{
	Code: "dependency-unreachable", EventID: 1008, Severity: Warning, Category: CategoryOutage,
	Description: "The owner of a group cannot connect to one of its external dependencies, but the probes show no outage. " +
		"This alone restarts and moves nothing.",
	Summary:      "group {group} cannot reach a dependency, so its users may get errors",
	Resolved:     "group {group} no longer lacks a dependency",
	Cause:        "The server is down, the network to it has failed, or the address in external_dependencies is wrong.",
	Remedy:       "Check that server and the network to it.",
	ResolveAfter: 30 * time.Second, ExpectedInMaintenance: true, WorsensTo: GroupDown,
})

var GroupFailedOver = incidentKind(Kind{
	Code: "group-failed-over", EventID: 1002, Severity: Warning, Category: CategoryFailover,
	Description: "A group has moved to another node because its owner or one of its resources failed. The incident " +
		"ends when the group is available and the previous owner is ready to take over again.",
	Summary:  "group {group} failed over from {from} to {to}[[ after at least {downtime} of downtime]]",
	Resolved: "group {group} has recovered from the failover from {from} to {to}",
	Cause:    "The previous owner or one of its resources failed.",
	Remedy:   "Find and fix the cause on {from}, so that it can take over again.",
	Hints:    frozenLocksHint,
})

var GroupOffline = incidentKind(Kind{
	Code: "group-offline", EventID: 1003, Severity: Info, Category: CategoryOutage,
	Description: "A group is offline because a user took it offline, or because it has priority 0 and has " +
		"not been started yet. Clients cannot use it.",
	Summary:  "group {group} is offline",
	Resolved: "group {group} is no longer offline",
	Cause:    "The group was taken offline, or it starts only on request.",
	Remedy:   "To start the group, run `hactl group online {group}`.",
})

var GroupUnreachable = incidentKind(Kind{
	Code: "vip-unreachable", EventID: 1004, Severity: Critical, Category: CategoryOutage,
	Description: "The service is healthy on its owner, but the checks that other nodes send to the virtual IP or to " +
		"the `verify_url` no longer pass. The group counts as down, and the time counts as downtime.",
	Summary:  "group {group} cannot be reached at {endpoint}",
	Resolved: "other nodes no longer report that group {group} cannot be reached",
	Cause:    "The service is healthy on {owner}, but requests from {reporters} to {endpoint} fail[[: {error}]].",
	Remedy: "Try to connect from a client. If that fails, check the access rules of the service, the address that it listens on, and " +
		"the firewall and the default route of {owner}. If it works, allow the requests from {reporters}.",
	Hints:                 nextStepHints,
	ExpectedInMaintenance: true,
})

var NoStandby = incidentKind(Kind{
	Code: "no-standby", EventID: 1005, Severity: Warning, Category: CategoryStandby,
	Description: "No other node is ready to take over a group, although no standby has failed. For example, the " +
		"standby is drained, paused or still starting. If the owner fails now, the group may be down for longer than usual.",
	Summary: "group {group} has no ready standby",
	Resolved: "the standby warning for group {group} is closed" +
		"[[, but the group still has no ready standby: see the incident about {failed}]]",
	Cause:      "No other node is ready to run the group.",
	Remedy:     "Wait until the standby has started, or check why it is not ready with `hactl group show {group}`.",
	RaiseAfter: time.Second, NotifyAfter: time.Hour, ExpectedInMaintenance: true,
})

var StandbyFailed = incidentKind(Kind{
	Code: "standby-failed", EventID: 1006, Severity: Warning, Category: CategoryStandby,
	Description: "A standby cannot take over a group, because a resource has failed there, fails its probes, was " +
		"stopped manually or cannot be started. For a group that runs on all nodes, the other nodes carry the load. " +
		"The incident ends when the node is ready again.",
	Summary:     "node {node} cannot run group {group}",
	Resolved:    "node {node} can run group {group} again",
	Cause:       "A resource of the group does not work on the standby.",
	Remedy:      "Check the service and its log on {node}. Until it works again, the group cannot fail over to that node.",
	NotifyAfter: 10 * time.Second, ResolveAfter: 10 * time.Second, ExpectedInMaintenance: true,
})

var SessionsMissed = incidentKind(Kind{
	Code: "sessions-missed", EventID: 1007, Severity: Warning, Category: CategoryStandby,
	Description: "A member had no contact with the owner for longer than the membership timeout of Tomcat's session " +
		"replication. Tomcat copies the missed sessions only when it starts. The cluster restarts an idle standby, but " +
		"never a Tomcat that may have clients. The incident ends when Tomcat stops there, or when the member becomes the owner.",
	Summary:     "node {node} may lack sessions of group {group}",
	Resolved:    "node {node} no longer needs a restart for the sessions of group {group}",
	Cause:       "The node had no contact with the owner.",
	Remedy:      "Run `hactl resource restart {resource} --node {node}`. Until then, users who move to {node} may have to log in again.",
	NotifyAfter: 5 * time.Minute, ResolveAfter: 10 * time.Second, ExpectedInMaintenance: true,
})

var ResourceRestarted = incidentKind(Kind{
	Code: "resource-restarted", EventID: 1100, Severity: Warning, Category: CategoryResource,
	Description: "A resource failed on the owner and was restarted there so quickly that no outage was notified. " +
		"Login sessions may have been lost. The incident ends when the resource has run steadily for 10 seconds.",
	Summary:               "resource {resource} of group {group} failed and was restarted on {node}",
	Resolved:              "resource {resource} of group {group} runs steadily again on {node}",
	Cause:                 "The resource exited or stopped responding.",
	Remedy:                "Check the log of the service on {node} to find out why it failed.",
	ExpectedInMaintenance: true,
})

var ResourceBlocked = incidentKind(Kind{
	Code: "resource-blocked", EventID: 1101, Severity: Critical, Category: CategoryResource,
	Description: "A service should not run on a node, but the cluster cannot stop it or cannot verify that it has stopped. On the " +
		"owner, this keeps the group from moving. On a standby, the service may be running on two nodes at the same time (split " +
		"brain). If the processes cannot be killed, power off the machine. If the service ran on two nodes, check its data.",
	Summary:  "resource {resource} of group {group} may still be running on {node} and cannot be stopped",
	Resolved: "resource {resource} of group {group} is no longer blocked on {node}",
	Cause:    "The attempts to stop and to kill the resource have failed.",
	Remedy: "Stop the remaining processes of {resource} on {node}. Until then, do not stop or restart had there, because the group " +
		"could start on another node.",
	ExpectedInMaintenance: true,
})

var OptionalResourceDown = incidentKind(Kind{
	Code: "optional-resource-down", EventID: 1102, Severity: Warning, Category: CategoryResource,
	Description: "A resource with restart_action = \"none\" has failed. Clients do not need it, so the cluster " +
		"neither restarts it nor moves the group.",
	Summary:     "optional resource {resource} of group {group} is down on {node}",
	Resolved:    "optional resource {resource} of group {group} is no longer down on {node}",
	Cause:       "The resource has failed and is not restarted automatically.",
	Remedy:      "Check the log of the service on {node}. Then run `hactl resource online {group}/{resource}`.",
	NotifyAfter: 8 * time.Second, ExpectedInMaintenance: true,
})

var ResourceOffline = incidentKind(Kind{
	Code: "resource-offline", EventID: 1103, Severity: Info, Category: CategoryResource,
	Description: "A user took one resource of a group offline. The resources that depend on it are offline too.",
	Summary:     "resource {resource} of group {group} is offline[[ on {node}]]",
	Resolved:    "resource {resource} of group {group} is no longer offline",
	Cause:       "The resource was taken offline[[ by {requester}]].",
	Remedy:      "To start the resource, run `hactl resource online {group}/{resource}[[ --node {node}]]`.",
})

var ProbeNeverPassed = incidentKind(Kind{
	Code: "probe-never-passed", EventID: 1104, Severity: Warning, Category: CategoryResource,
	Description: "A probe fails and has not passed on any node since it was configured. The probe may be wrong, so the " +
		"cluster does not restart or move the service because of it.",
	Summary:  "a probe of resource {resource} has never passed on {node}",
	Resolved: "resource {resource} on {node} no longer has a probe that never passed",
	Cause:    "The probe has failed every time since it was configured.",
	Remedy: "Log in to the application. If that fails, check the log of the service on {node}. If the application works, correct the " +
		"address, port or path of the probe with `hactl config edit`.",
	NotifyAfter: 8 * time.Second, ExpectedInMaintenance: true,
})

var NodeDown = incidentKind(Kind{
	Code: "node-down", EventID: 1200, Severity: Warning, Category: CategoryNode,
	Description: "The leader has not received a heartbeat from a node for longer than the pause that the timing profile tolerates. " +
		"The machine is off or paused, had is not running there, or the network is interrupted. After a graceful shutdown or " +
		"restart, the notification is sent only if the node stays away for a minute. The reboot in a patch or a rolling run opens " +
		"the incident only if it is overdue. If the machine is permanently lost, `hactl token --rejoin NODE` prints the steps to " +
		"replace it. If you no longer need the node, `hactl node remove NODE` removes it permanently.",
	Summary:     "node {node} is down",
	Resolved:    "node {node} is no longer down",
	Cause:       "The node does not send heartbeats.",
	Remedy:      "Check that node {node} is powered on, that its network works and that the had service is running there.",
	NotifyAfter: time.Second, ExpectedInMaintenance: true,
})

var NodeQuarantined = incidentKind(Kind{
	Code: "node-quarantined", EventID: 1201, Severity: Info, Category: CategoryNode,
	Description: "A node was lost several times within a short period. For a while, it gets a group only if no other node can run " +
		"the group. After a repair, `hactl node resume NODE` ends the quarantine early.",
	Summary:  "node {node} is quarantined[[ until {until:time}]]",
	Resolved: "node {node} is no longer quarantined",
	Cause:    "The node was lost several times within a short period.",
	Remedy:   "Check the network of {node} and whether the machine is paused regularly.",
})

var NodeUnstable = incidentKind(Kind{
	Code: "node-unstable", EventID: 1202, Severity: Warning, Category: CategoryNode,
	Description: "A node was paused or lost a network link at least three times in 10 minutes, each time for a second or more. " +
		"A short interruption causes no failover, but the clients of that node wait each time.",
	Summary:  "node {node} was interrupted {count} times in 10 minutes, for {duration} in total",
	Resolved: "node {node} is no longer interrupted repeatedly",
	Cause:    "The machine was paused, or its network link was down.",
	Remedy: "Check the cable, the switch port and the hypervisor of {node}. `hactl events` lists each lost link, and " +
		"`hactl node show {node}` the latest pause.",
	ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

var QuorumLost = incidentKind(Kind{
	Code: "quorum-lost", EventID: 1300, Severity: Critical, Category: CategoryQuorum,
	Description: "A node cannot reach more than half of the voters. When its lease expires, the node releases its " +
		"virtual IPs to prevent a split brain. If the other nodes still have quorum among themselves, they take over. " +
		"Otherwise all groups are down. There is no leader to send this notification, so the owner of a group sends it itself.",
	Summary:  "quorum is lost[[ on {node}]][[, which has stopped group {groups}]]",
	Resolved: "quorum is restored[[ on {node}]]",
	Cause:    "Fewer than a majority of the voters can reach each other.[[ Unreachable: {missing}.]]",
	Remedy: "Run `hactl status` on each node. Start the nodes that are down, and repair the network between the " +
		"nodes. Only if the other nodes are powered off and cannot be started, run `hactl cluster force-quorum`.",
})

var FencingFailed = incidentKind(Kind{
	Code: "fencing-failed", EventID: 1400, Severity: Critical, Category: CategoryFencing,
	Description: "The cluster tried to fence a node, but no fence device confirmed that the node is off. An exclusive " +
		"service may still be running there. The cluster retries while a group waits for the result.",
	Summary:  "node {node} could not be fenced",
	Resolved: "fencing of node {node} no longer fails",
	Cause:    "No fence device confirmed the operation.",
	Remedy: "Make sure that no exclusive service is running on {node}, for example by powering it off. Then test its " +
		"fence devices with `hactl node fence --check {node}`.",
})
