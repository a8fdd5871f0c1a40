package catalog

import "time"

// This file has the incidents and the phrases about the witness store.

var WitnessStoreUnavailable = incidentKind(Kind{
	Code: "witness-store-unavailable", EventID: 2007, Severity: Warning, Category: CategoryQuorum,
	Description: "A member cannot use the file share or cloud storage that provides the witness vote. Clients are not " +
		"affected while both members are up. If the other member crashes, this member may lose quorum " +
		"and stop its groups.",
	Summary:     "node {node} cannot use the witness store",
	Resolved:    "node {node} can use the witness store again",
	Cause:       "Requests of {node} to the witness store fail.",
	Remedy:      "Check the witness store, and the network between {node} and the store.",
	NotifyAfter: time.Minute, ResolveAfter: 30 * time.Second,
})

var WitnessVotePending = incidentKind(Kind{
	Code: "waiting-for-witness-vote", EventID: 2104, Severity: Warning, Category: CategoryQuorum, IsLocal: true,
	Description: "A member has just lost contact with the other member, and can use the witness store. It waits in case " +
		"the other member is only paused. This is a normal step of a failover. Only the status on that node shows " +
		"this incident.",
	Summary:  "node {node} cannot reach {other}, and is about to acquire the witness vote",
	Resolved: "node {node} no longer waits for the witness vote",
	Cause:    "Node {other} is down or paused, or the network between the members is interrupted.",
	Remedy: "Run `hactl status` again in {duration}. The cluster continues on {node} automatically, unless {other} is " +
		"running and acquires the witness vote first.",
})

// The causes of WitnessStoreUnavailable.
var (
	WitnessRequestFailed = phraseWithRemedy("witness-request-failed",
		"a request to the witness store {location} failed: {error}",
		"Check that the store is running, that the share is mounted, and that the credentials are valid. If the store "+
			"or its record is permanently lost, run `hactl witness set` again while both members are up.")
	WitnessRecordForeign = phraseWithRemedy("witness-record-foreign",
		"the record in the witness store does not belong to the cluster of {node}. Either quorum was forced on the "+
			"other member, or the record was overwritten",
		"Run `hactl status` on the other member. If the cluster has continued there, run `hactl token --rejoin {node}` "+
			"there, and rejoin {node}. Otherwise run `hactl witness set` again while both members are up.")
	WitnessLogTooOld = phraseWithRemedy("witness-log-too-old",
		"node {node} lacks decisions that the witness store has recorded, so it may have been restored from a backup "+
			"or a snapshot",
		"Start the other member, from which {node} then catches up. Only if the other member is powered off and cannot be "+
			"started, run `hactl cluster force-quorum` on {node}.")
)

// The causes of QuorumLost in a cluster with a witness store.
var (
	QuorumWitnessVotePending = phraseWithRemedy("witness-vote-pending",
		"node {node} cannot reach {other}, and is about to acquire the witness vote",
		"Wait for {duration}. The cluster then continues on {node}, unless {other} is running and acquires the vote first.")
	QuorumWitnessVoteHeld = phraseWithRemedy("witness-vote-held",
		"node {node} cannot reach {other}, which holds the witness vote. If only the network has failed, {other} is "+
			"running the groups",
		"Start {other}, or repair the network. Only if {other} is powered off and cannot be started, run `hactl cluster "+
			"force-quorum` on {node}.")
	QuorumWitnessStoreMissing = phraseWithRemedy("witness-store-and-member-unreachable",
		"node {node} can neither reach {other} nor use the witness store",
		"Check the network of {node}, and start {other} or the witness store. Only if {other} is powered off and neither can be "+
			"started, run `hactl cluster force-quorum` on {node}.")
)

var (
	WitnessStoreNeedsTwoMembers = phraseWithRemedy("witness-store-needs-two-members",
		"a witness store works only in a cluster of exactly two members without a witness node",
		"Remove the witness store with `hactl witness remove` before you add a third node.")
	WitnessStoreStillNeeded = phraseWithRemedy("witness-store-still-needed",
		"the witness store cannot be changed now, because quorum depends on its vote until the voters have changed",
		"Try again in half a minute.")
	NodeAwaitsVote = phrase("node-awaits-vote",
		"node {node} has just joined and cannot hold a lease until it is a voter")
)
