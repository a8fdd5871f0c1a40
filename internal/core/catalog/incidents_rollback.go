package catalog

import "time"

// This file has the incidents and phrases about planned work that goes wrong.

var MoveRolledBack = incidentKind(Kind{
	Code: "move-rolled-back", EventID: 1030, Severity: Warning, Category: CategoryFailover,
	Description: "A switchover, a drain or a failback moved a group to a node on which it did not work. The cluster " +
		"moved the group back, and canceled the drain or the rolling run if there was one. The incident ends when that " +
		"node is a ready standby again, when you clear its failure, or when you repeat the move.",
	Summary:  "group {group} did not work on {node} and was moved back to {from}",
	Resolved: "the failed move of group {group} to {node} is no longer reported",
	Cause:    "The service failed, responded with errors or could not be reached after the group had moved.",
	Remedy:   "Do not patch or reboot {from}. Repair the service or the firewall on {node}, and then repeat the switchover or the drain.",
	Hints:    "If {node} is still not ready after the repair, run `hactl group clear-failure {group} --node {node}`.",
	// The delay lets the outage be recorded first, so that the notification says whether clients are affected.
	NotifyAfter: time.Second,
})

var GroupDownInMaintenance = incidentKind(Kind{
	Code: "group-down-in-maintenance", EventID: 1031, Severity: Warning, Category: CategoryOutage,
	Description: "A group is down because a service has failed or its owner was lost, and maintenance mode prevents " +
		"the restart or the failover. Maintenance mode may have been left on by mistake. A service that was stopped " +
		"manually or that only responds with errors does not cause this incident.",
	Summary:  "group {group} is down[[ on {owner}]], and maintenance mode prevents its recovery",
	Resolved: "maintenance mode no longer prevents the recovery of group {group}",
	Cause:    "A service has failed or the owner was lost while maintenance mode is on.",
	Remedy: "If nobody is working on the cluster any more, run `hactl maintenance off {scope_flags:or=--all}`. The cluster then restarts or moves " +
		"the group.",
	NotifyAfter: 90 * time.Second,
})

var (
	MoveUndone = phrase("move-undone",
		"group {group} did not work on {owner} after a planned move, so it returns to {to}")
	SwitchoverFailed = phraseWithRemedy("switchover-failed",
		"group {group} did not work on {node} and was moved back to {from}: {details}",
		"Repair the service or the firewall on {node}, and then repeat the switchover.")
	DrainFailed = phraseWithRemedy("drain-failed",
		"the drain of {from} was canceled, because group {group} did not work on {node} and was moved back: {details}",
		"Do not patch or reboot {from}. Repair the service or the firewall on {node}, and then repeat the drain.")
	RollingDrainFailed = phraseWithRemedy("rolling-drain-failed",
		"group {group} did not work on {node} and was moved back, so the rolling run stopped before it changed "+
			"{from}: {details}",
		"Do not patch or reboot {from}. Run `hactl rolling end`, repair the service or the firewall on {node}, and then repeat the "+
			"work for the remaining nodes.")
	NoteStartUnverified = phrase("start-unverified",
		"group {group} returns to {drained} unless it is verified to work on its new owner")
	RollingStartUnverified = phrase("rolling-start-unverified",
		"group {group} has not yet been verified to work on its new owner")
	CauseMaintenance = phraseWithRemedy("recovery-suppressed",
		"the cluster does not restart or move the group while maintenance mode is on: {details}",
		"If nobody is working on the cluster any more, run `hactl maintenance off {scope_flags:or=--all}`. The cluster then restarts or moves "+
			"the group.")
)
