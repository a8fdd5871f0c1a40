package catalog

import "time"

// This file has the incidents and phrases of `hactl deploy`.

var DeployFailed = incidentKind(Kind{
	Code: "deploy-command-failed", EventID: 1070, Severity: Warning, Category: CategoryFailover,
	Description: "The files of `hactl deploy` did not work, or could not be installed. After a complete rollback, the " +
		"incident ends after a minute. Otherwise it ends with the next deployment of the group, or after a day.",
	Summary:  "the {task:or=deployment} of {files} to group {group} has failed",
	Resolved: "the failed {task:or=deployment} of {files} is no longer reported",
	Cause:    "The new files did not work.",
	Remedy:   "Correct the files, and run `hactl deploy` again.",
	// The delay lets the outage be recorded first, so that the notification says whether clients are affected.
	NotifyAfter: time.Second,
})

var DeployStalled = incidentKind(Kind{
	Code: "deploy-command-stalled", EventID: 1071, Severity: Warning, Category: CategoryStandby,
	Description: "A deployment has not ended after 20 minutes. The members may have different versions, and no other deployment or " +
		"patch can start. The deployment continues as soon as the cause is gone. `hactl rolling end` cancels it and restores the " +
		"previous files.",
	Summary:  "the {task:or=deployment} of {files} to group {group} is waiting for {name}",
	Resolved: "the {task:or=deployment} of {files} is no longer waiting for {name}",
	Cause:    "A member is down, or cannot complete its step.",
	Remedy:   "Run `hactl rolling status` to see the cause.",
})

var StartTakesLong = incidentKind(Kind{
	Code: "start-takes-long", EventID: 1072, Severity: Warning, Category: CategoryOutage,
	Description: "The first start of a new version has exceeded pending_timeout. It may be migrating a database, so the cluster " +
		"gives it ten times as long. The remedy says how to give up sooner.",
	Summary:  "a new version of group {group} is still starting on {node}",
	Resolved: "the new version of group {group} is no longer starting on {node}",
	Cause:    "The new version may be migrating a database.",
	Remedy:   "Wait, and check the progress in the log of the service.",

	ExpectedInMaintenance: true,
})

// Events and results.
var (
	DeployStarted = phrase("deploy-started",
		"deployment of {files} to resource {resource} on {nodes}")
	DeployRevertStarted = phrase("deploy-revert-started",
		"resource {resource} on {nodes} returns to the version before {files}")
	DeployDraining = phrase("deploy-draining",
		"{task:or=deployment} {number} drains {node}")
	DeployInstalling = phrase("deploy-installing",
		"{task:or=deployment} {number} installs its files on {node}")
	DeployRestoring = phrase("deploy-restoring",
		"{task:or=deployment} {number} restores the previous files on {node}")
	DeployResuming = phrase("deploy-resuming",
		"{task:or=deployment} {number} resumes {node}")
	DeployNodeDone = phrase("deploy-node-done",
		"{task:or=deployment} {number} has finished {node}")
	DeployHasFailed = phraseWithRemedy("deploy-has-failed",
		"{task:or=deployment} {number} has failed: {details}",
		"Run `hactl rolling status` to see what the cluster does now. Then correct the files, and deploy them again.")
	DeploySucceeded = phrase("deploy-succeeded",
		"{task:or=deployment} {number} is complete on all members")
	DeployRolledBack = phraseWithRemedy("deploy-rolled-back",
		"{task:or=deployment} {number} was rolled back on all members: {details}",
		"Correct the files, and deploy them again. Changes to the database were not undone.")
	DeployLeftInPlace = phraseWithRemedy("deploy-left-in-place",
		"deployment {number} has failed and was not rolled back: {details}",
		"Deploy a corrected version. If the previous version can use the database, run `hactl deploy --rollback`.")
	DeployCanceled = phrase("deploy-canceled",
		"an administrator canceled the operation")
	DeployFailedTwice = phrase("deploy-failed-twice",
		"the members may have different files: {details}")
	DeployCannotInstall = phrase("deploy-cannot-install",
		"{node} cannot install the files: {error}")
)

// Reasons to wait.
var (
	DeployAwaitsMove = phrase("deploy-awaits-move",
		"group {group} is moving")
	DeployAwaitsConnections = phrase("deploy-awaits-connections",
		"open connections are finishing on {node}")
	DeployAwaitsStop = phrase("deploy-awaits-stop",
		"{resource} is stopping on {node}")
	DeployAwaitsFiles = phrase("deploy-awaits-files",
		"{node} has not replaced the files yet")
	DeployAwaitsProbe = phrase("deploy-awaits-probe",
		"probe {probe} has not passed on {node}[[: {details}]]")
	DeployAwaitsStart = phrase("deploy-awaits-start",
		"waiting for {resource} to start on {node}")
)

// Refusals.
var (
	DeployInProgress = phraseWithRemedy("deploy-in-progress",
		"a deployment or a sync is in progress",
		"Wait until it has finished. `hactl rolling status` shows its progress.")
	DeployDuringPatch = phraseWithRemedy("deploy-during-patch",
		"cannot deploy, because `hactl node patch` on {node} is running or has failed",
		"Run `hactl rolling status`. After a failure, repair {node}, and run `hactl rolling end`.")
	DeployNodeUnreachable = phraseWithRemedy("deploy-node-unreachable",
		"cannot deploy while {node} is unreachable",
		"Start {node} and its had service, or repair its network.")
	DeployNodeSuspended = phraseWithRemedy("deploy-node-suspended",
		"cannot deploy while {node} is paused or drained",
		"Run `hactl node resume {node}`. The deployment drains each node by itself.")
	DeployInMaintenance = phraseWithRemedy("deploy-in-maintenance",
		"cannot deploy while maintenance mode is on for the group on {node}, because it would prevent a rollback",
		"Turn off maintenance mode first. `hactl maintenance list` shows where it is on.")
	DeployResourceOffline = phraseWithRemedy("deploy-resource-offline",
		"cannot deploy while an administrator keeps resource {resource} offline on {node}",
		"Run `hactl resource online {resource}`. To deploy without a start, take the whole group offline instead.")
)
