package catalog

import "time"

// This file has the incidents about notifications and about the identity of nodes. Their event IDs are from 2500 to
// 2999.

// ResolvedEventIDOffset is added to Kind.EventID for the event that records the end of an incident.
const ResolvedEventIDOffset = 10000

var NotificationFailed = incidentKind(Kind{
	Code: "notification-failed", EventID: 2500, Severity: Warning, Category: CategorySystem,
	Description: "Notifications cannot be delivered to a receiver. If the receiver is unreachable, the notifications " +
		"are queued and sent later. If it rejects a notification three times, that notification is dropped.",
	Summary:  "notifications cannot be delivered to receiver {name}",
	Resolved: "notifications to receiver {name} no longer fail",
	Cause:    "The receiver is unreachable or rejects the notifications.",
	Remedy: "Check the receiver and its settings in cluster.toml. To try again now, run " +
		"`hactl notify test {name}`.",
	NotifyAfter: 5 * time.Minute, ResolveAfter: time.Minute,
})

// The causes of NotificationFailed.
var (
	ReceiverUnreachable = phrase("receiver-unreachable", "delivery fails, so the notifications are queued: {error}")
	ReceiverRejects     = phrase("receiver-rejects", "the receiver rejects the notifications, so they are dropped: {error}")
)

var NotificationNotSetUp = incidentKind(Kind{
	Code: "notification-not-set-up", EventID: 2501, Severity: Warning, Category: CategorySystem,
	Description: "A node lacks a secret file or the program that a receiver needs. Every node may have to send " +
		"notifications, either as the leader or because it has lost quorum.",
	Summary:  "node {node} cannot send notifications to receiver {name}",
	Resolved: "the setup problem of receiver {name} on node {node} has ended",
	Cause:    "A file that the receiver needs is missing or cannot be used.[[ Error: {error}]]",
	Remedy: "Install the file on {node}. A secret file must be readable only by its owner. The node checks again " +
		"within a minute.",
	NotifyAfter: 5 * time.Minute, ResolveAfter: time.Minute, OnWitness: true,
})

var DuplicateNode = incidentKind(Kind{
	Code: "duplicate-node", EventID: 2600, Severity: Critical, Category: CategoryConflict,
	Description: "Two agents with the same name and key are running at the same time. This happens when a clone or a " +
		"restored backup of a node is connected to the network. If only one machine has the addresses of the node, had " +
		"stops on the other machine and does not start there again. Otherwise both machines may use the virtual IP and " +
		"run an exclusive service.",
	Summary:  "two machines are running as node {node}[[: {machines}]]",
	Resolved: "only one machine is running as node {node} again",
	Cause: "Two agents have the identity of {node}. One of the machines is probably a clone or a restored backup." +
		"[[ The machine {copy} does not have the addresses of {node}, so had has stopped there.]]",
	Remedy: "[[Run `hactl status` on {copy} for instructions. ]]If had is still running on the copy, disconnect the copy from the " +
		"network. Before you connect it again, disable the had service and the clustered services on it. If {node} owned a group, " +
		"check the data of its services.",
	ResolveAfter: 30 * time.Second, OnWitness: true,
})
