package catalog

import "time"

// This file has the incidents and phrases of `hactl node patch`.

const patchRemedy = "Check the output of `hactl node patch` on {node}, and repair the cause. Then run `hactl rolling end` to " +
	"allow patching again. If the node is drained, also run `hactl node resume {node}`."

var PatchFailed = incidentKind(Kind{
	Code: "patch-failed", EventID: 1110, Severity: Warning, Category: CategorySystem,
	Description: "The turn of a node in `hactl node patch` has failed. No node gets another turn until you allow it, so " +
		"that a faulty update does not reach the other nodes.",
	Summary:  "patching {node} has failed, and no other node will be patched",
	Resolved: "patching is allowed again after the failure on {node}",
	Cause:    "The command failed or was interrupted, or the node did not become ready afterwards.",
	Remedy:   patchRemedy,
	// The delay lets the notification of a rollback come first.
	NotifyAfter: 2 * time.Second,
})

var PatchStalled = incidentKind(Kind{
	Code: "patch-stalled", EventID: 1111, Severity: Warning, Category: CategorySystem,
	Description: "`hactl node patch` has waited for an hour to start its command, or the command has run for an hour. The " +
		"cluster does not stop the command. If `hactl` gives up waiting, the incident stays open until the cause is gone.",
	Summary:    "patching {node} has made no progress for an hour",
	Resolved:   "`hactl node patch` on {node} is no longer held up. If it has given up, run it again",
	Cause:      "The command has not finished, or the node cannot be taken out of service.",
	Remedy:     "Run `hactl status`, and check the output of `hactl node patch` on {node}.",
	RaiseAfter: time.Hour,
})

var (
	PatchTurnGranted = phrase("patch-turn-granted",
		"node {node} gets its turn for `hactl node patch`")
	PatchCanceled = phrase("patch-canceled",
		"the turn of node {node} was canceled before its command started: {details}")
	PatchTurnFailed = phraseWithRemedy("patch-turn-failed",
		"patching {node} has failed: {details}", patchRemedy)

	PatchOtherNodeFirst = phrase("patch-other-node-first",
		"node {node} is patched first")
	PatchOwnerDefers = phrase("patch-owner-defers",
		"node {node} owns a group, and leaves the standbys time to go first (--owner-delay)")
	PatchRunInProgress = phrase("patch-run-in-progress",
		"a deployment or a rolling run is in progress")
	PatchRunStopped = phrase("patch-run-stopped",
		"an earlier patch or rolling run has failed")
	PatchInMaintenance = phrase("patch-in-maintenance",
		"maintenance mode is on for {scope}")
	PatchStoreUnusable = phrase("patch-store-unusable",
		"the other member cannot use the witness store")
	PatchAwaitsVotes = phrase("patch-awaits-votes",
		"the cluster does not have three voters yet")
	PatchNoStandby = phrase("patch-no-standby",
		"group {group} has no ready standby")
	PatchAwaitsStop = phrase("patch-awaits-stop",
		"resource {resource} has not yet stopped for its restart")

	PatchAbandoned = phrase("patch-abandoned",
		"`hactl node patch` has exited, or its node is unreachable")
	PatchOverridden = phrase("patch-overridden",
		"an administrator ended the drain before the command started")
	PatchInterrupted = phrase("patch-interrupted",
		"hactl or the node stopped while the command was running, so the updates may be incomplete")
	PatchRestartSkipped = phrase("patch-restart-skipped",
		"the command succeeded, but the node was resumed without a reboot or a restart of its services: {details}")
	PatchNotReady = phrase("patch-not-ready",
		"the command succeeded, but the node was not ready within {timeout}: {details}")
	PatchNotBack = phrase("patch-not-back",
		"the node has not returned from a reboot")
	PatchNotInRotation = phrase("patch-not-in-rotation",
		"a load balancer does not send requests to the node")
)
