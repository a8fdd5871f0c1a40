package catalog

// These phrases are the causes of the incidents in incidents_cluster.go.
var (
	CauseOwnerLost = phraseWithRemedy("owner-lost",
		"node {node} stopped responding, so its lease expired",
		"Check that node {node} is powered on and not paused, that its network works, and that the had service is running there.")
	CauseOwnerRestarted = phraseWithRemedy("owner-restarted",
		"the machine or the had service on {node} was down, so the group had to be started again",
		"Check the system log of {node} for a power failure, a crash or a reboot.")
	CauseLeaseExpired = phraseWithRemedy("owner-without-quorum",
		"node {node} could not reach a quorum of the voters, so it stopped the group to prevent a split brain",
		"Check the network between the nodes, and whether several machines were paused or down at the same time.")
	CauseAgentStopped = phraseWithRemedy("agent-was-stopped",
		"the had service on {node} was stopped, or the machine was shut down",
		"Start the machine and the had service.")

	CauseResourceFailed = phraseWithRemedy("resource-has-failed",
		"resource {resource} failed on {node}[[: {details}]]",
		"Check the log of the service on {node}.")
	CauseResourceHung = phraseWithRemedy("resource-is-hung",
		"resource {resource} is not responding on {node}[[: {details}]]",
		"Check the log of the service on {node}. The cluster restarts the service if it stays hung for `hung_timeout`. "+
			rescueSteps("To end the outage sooner"))
	CauseResourceErrors = phraseWithRemedy("resource-returns-errors",
		"resource {resource} is unhealthy on {node}[[: {details}]]",
		"Check the log of the service on {node}, and what has changed recently. "+
			restartStep("If the log shows that the service has run out of memory or connections"))
	CauseResourceWarning    = phrase("resource-has-warning", "resource {resource} works on {node}, but a probe warns[[: {details}]]")
	CauseResourceSlow       = phrase("resource-is-slow", "resource {resource} responds slowly on {node}[[: {details}]]")
	CauseResourceNotRunning = phrase("resource-not-running", "resource {resource} is not running on {node}[[: {details}]]")
	CauseResourceRestarting = phrase("resource-had-to-restart", "resource {resource} had to be started again on {node}")
	CauseCannotStart        = phrase("resource-cannot-start", "resource {resource} cannot be started on {node}[[: {details}]]")
	CauseStoppedManually    = phraseWithRemedy("resource-was-stopped",
		"an administrator stopped resource {resource} on {node}, so the cluster does not restart it",
		"To start the resource, run `hactl resource online {group}/{resource}`.")
	CauseStartedAfterStop = phraseWithRemedy("resource-starts-after-stop",
		"an administrator stopped resource {resource} on {node}, and the resource is now starting again",
		"Wait until the service has started.")
	CauseRestartedExternally = phraseWithRemedy("resource-restarted-externally",
		"resource {resource} was restarted on {node} outside the cluster, for example by an administrator or a package upgrade",
		"Wait until the service has started.")
	CauseRedeployment = phraseWithRemedy("resource-redeploys",
		"resource {resource} began to redeploy the application {application} on {node}[[: {details}]]",
		"Wait until the application has started.")
	CauseStartOverdue = phraseWithRemedy("resource-start-overdue",
		"resource {resource} did not work within {limit} of its start on {node}[[: {details}]]",
		"Check the log of the service on {node}, and what has changed recently.")
	CauseRedeploymentOverdue = phraseWithRemedy("resource-redeployment-overdue",
		"the application {application} has not worked since Tomcat began to redeploy it on {node}[[: {details}]]",
		"Check the log of the service on {node}, and what has changed recently.")
	CauseMayBeMigrating = phraseWithRemedy("resource-may-be-migrating",
		"resource {resource} is still starting a new version on {node}, which may be migrating a database",
		"The cluster waits until {until:time}, which is ten times `pending_timeout` after the start. "+
			"[[To give up now and restore the previous files of group {roll_back}, run `hactl rolling end`. ]]"+
			"[[To give up now, run `hactl switchover {move_group} --to {move_to} --force`, which starts the previous version there. ]]"+
			"[[To give up now, first end the deployment of group {abandon} with `hactl rolling end`. ]]"+
			"[[To stop the start, run `hactl group offline {stop_group}`. Then restore the previous version, and run `hactl group online {stop_group}`. ]]"+
			"An interrupted migration can leave the database locked or half changed.")
	CauseOtherPageWorks = phraseWithRemedy("other-page-works",
		"resource {resource} on {node} fails one probe and passes another[[: {details}]]",
		"Log in to the application, because its start page can respond while every user gets errors. "+rescueSteps("If that fails")+
			"If the application works, the probe checks a part that users do not need. "+harmlessFailureRemedy)
	CauseLockedOut = phraseWithRemedy("probe-locked-out",
		"resource {resource} on {node} denies access to its probe[[: {details}]]",
		"Log in to the application. If you are denied too, undo the latest change of the access rules on {node}"+
			"[[, or run `hactl switchover {group} --to {rescue_then_to}`]]. If the application works, a new access rule or password has "+
			"locked out the probe, which connects from {node} itself. "+harmlessFailureRemedy)
	CauseBackendWorks = phraseWithRemedy("proxy-unavailable",
		"the service behind resource {resource} on {node} passes its probes, but that proxy responds with status 503[[: {details}]]",
		"If this is a maintenance page, turn on maintenance mode with `hactl maintenance on --group {group} --for 1h`. Otherwise "+
			"the proxy cannot reach its worker: check the proxy's error log, and the address and the secret of the worker. "+
			restartStep("If these are correct"))
	CauseApplicationMissing = phraseWithRemedy("application-missing",
		"the WAR file or directory of the application {application} is missing on {node}, so Tomcat has undeployed it",
		"Put the application back on {node}.")
	CauseUnhealthyEverywhere = phraseWithRemedy("resource-unhealthy-everywhere",
		"resource {resource} is unhealthy on both {node} and {other}, so a failover would not help[[: {details}]]",
		"Check shared dependencies, such as the database, and recent deployments. "+restartStep("If these work, and users still get errors"))
	CauseProbeNeverPassed = phrase("probe-always-failed", "the probe has failed every time since it was configured[[: {details}]]")
	CauseSlowStop         = phraseWithRemedy("resource-stops-slowly",
		"the group cannot move, because resource {resource} has not stopped on {node} after 30 seconds",
		"Wait. The cluster kills the service if it does not stop in time.")
	CauseStopNotVerified = phrase("stop-not-verified", "the cluster cannot verify that the resource has stopped[[: {details}]]")
	CauseNoReadyStandby  = phrase("standbys-not-ready", "no other node can take over now: {details}")

	CauseTakenOffline = phrase("taken-offline-by", "the group was taken offline by {requester}")

	CauseVotersUnreachable = phraseWithRemedy("voters-were-unreachable",
		"fewer than a majority of the voters could reach each other",
		"Check the network between the nodes, and whether several machines were paused or down at the same time.")
	CauseAllMachinesOff = phraseWithRemedy("all-machines-were-off",
		"all machines were powered off or rebooted at the same time",
		"Check the power supply and the hypervisor. If possible, run the nodes on different hosts.")
	CauseFenceFailed = phrase("no-fence-confirmation", "no fence device confirmed that the node is off[[: {details}]]")
)

// These phrases are the reasons of events that only record an observation.
var (
	NodeWasLost       = phrase("node-was-lost", "node {node} has not sent a heartbeat for {silence}")
	NodeHasShutDown   = phrase("node-has-shut-down", "the had service on node {node} was stopped")
	NodeHasReturned   = phrase("node-has-returned", "node {node} is up again")
	RestartSuppressed = phrase("restart-suppressed",
		"resource {resource} failed on {node} and is not restarted, because maintenance mode is on")
)

// Causes in the list of outages.
var (
	OutageSwitchover = phrase("outage-switchover", "switchover[[ to {node}]]")
	OutagePatch      = phrase("outage-patch",
		"patching of {node}")
	OutageRollback = phrase("outage-rollback",
		"rollback of {files}")
	OutageDeployment  = phrase("outage-deployment", "{task:or=deployment}[[ of {files}]]")
	OutageStop        = phrase("outage-stop", "requested stop or restart[[ of {resource}]]")
	OutageOffline     = phrase("outage-offline", "the group was taken offline")
	OutageUnreachable = phrase("outage-unreachable", "other nodes could not reach the group")
)

const harmlessFailureRemedy = "Correct that, or set `alert_only = true` for the probe with `hactl config edit`. Until then, " +
	"`hactl maintenance on --group {group} --for 1h` prevents further alerts and steps."
