package catalog

// Events that a node reports about its own resources (cluster.Step).
var (
	StopEscalated = phrase("stop-escalated",
		"resource {resource} on {node} did not stop gracefully, so it is being killed[[: {details}]]")
	KillUnconfirmed = phraseWithRemedy("kill-unconfirmed",
		"resource {resource} on {node} could not be killed and may still be running[[: {details}]]",
		"Stop its processes on {node}. Power off that machine only if they cannot be killed.")
	VIPRemovedEarly = phrase("vip-removed-early",
		"virtual IP {resource} was removed from {node} before the services that use it had stopped[[: {details}]]")
	SupervisorActed = phrase("supervisor-acted",
		"the supervisor on {node} enforced the lease[[ of resource {resource}]] in place of the agent[[: {details}]]")
	StopConfirmed = phrase("stop-confirmed",
		"resource {resource} on {node} is now confirmed to have stopped")
	ServiceKilled = phrase("service-killed",
		"resource {resource} on {node} was killed[[: {details}]]")
	ExclusiveServicesKilled = phrase("exclusive-services-killed",
		"the supervisor on {node} killed all exclusive services that could not stay frozen[[: {details}]]")
	ServiceThawed = phrase("service-thawed",
		"resource {resource} on {node} was frozen[[ for {duration}]] because the lease had expired, and continues "+
			"without a restart")
	SessionsNotMoved = phrase("sessions-not-moved",
		"the login sessions could not be moved to {node}, so users must log in again[[: {details}]]")
	SessionsNeedSelftest = phraseWithRemedy("sessions-need-selftest",
		"the saved sessions of group {group} do not move, because the link check of `had selftest` has not passed on {nodes}",
		"Run `had selftest` as an administrator on {nodes}. Until then, a switchover logs users out, and moving back can "+
			"restore old logins.")
	SessionsNotSaved = phraseWithRemedy("sessions-not-saved",
		"a switchover of group {group} logs its users out",
		`To move saved sessions with the group, put <Manager pathname="SESSIONS.ser" persistAuthentication="true"/> inside <Context> in `+
			`Tomcat's context.xml on every member, in place of any other <Manager>. See "Keep users logged in" in the manual.`)
	// LastOutput and LogLines occur only in stored events and incidents.
	LastOutput = phrase("last-output",
		"last log lines of resource {resource} on {node}: {details}")
	HangDiagnostics = phrase("hang-diagnostics",
		"diagnostics of resource {resource} on {node}, which failed its probes[[: {details}]]")
	DiagnosticsFile = phrase("diagnostics-file",
		"the full diagnostics are on {node} in {file}")
	LinkWasDown = phrase("link-was-down",
		"a network link of node {node} was down[[ for {duration}]][[: {details}]]")
	NoCarrier = phrase("no-carrier",
		"no carrier on the interface of {addresses}")
	UnknownStep = phrase("unknown-step",
		"node {node} reported \"{kind}\"[[ for resource {resource}]]")
	ObservedAt = phrase("observed-at",
		"node {node} observed this at {at:time}")
)

// Reasons for starting, stopping, freezing or killing a resource.
var (
	ActionWanted = phrase("action-wanted",
		"the resource should be online")
	ActionUnwanted = phrase("action-unwanted",
		"the resource should no longer run on this node")
	ActionUnwantedNoStatus = phrase("action-unwanted-no-status",
		"the resource should no longer run on this node, and its status cannot be determined")
	ActionUnwantedFailed = phrase("action-unwanted-failed",
		"the resource has failed and should no longer run on this node")
	ActionDependencyDown = phrase("action-dependency-down",
		"a resource that it depends on is not online")
	ActionDependentBlocked = phrase("action-dependent-blocked",
		"resource {resource} is blocked[[: {details}]]")
	ActionPredatesCluster = phrase("action-predates-cluster",
		"the service was running before the cluster managed it, and its group is not assigned to this node")
	ActionForced = phrase("action-forced",
		"the resource is slow to stop, and is killed on request")
	ActionRejectedVersion = phrase("action-rejected-version",
		"the new version never passed its probes, so the rollback waits only {timeout} for its stop")
	ActionCleanUp = phrase("action-clean-up",
		"the resource has failed[[: {details}]]")
	ActionRestart = phrase("action-restart",
		"restart after a failure[[: {details}]]")
	ActionRestartUnhealthy = phrase("action-restart-unhealthy",
		"restart of a service that keeps responding with errors[[: {details}]]")
	ActionRetired = phrase("action-retired",
		"the resource was changed or removed in the configuration")
	ActionRetiredNoLease = phrase("action-retired-no-lease",
		"the resource was changed or removed in the configuration, and this node has no lease for the group")
	ActionNoLease = phrase("action-no-lease",
		"this node has no lease for the group")
	ActionLeaseExpired = phrase("action-lease-expired",
		"the lease has expired")
	ActionLeaseRenewed = phrase("action-lease-renewed",
		"the lease was renewed")
	ActionFreezerFailed = phrase("action-freezer-failed",
		"failed to {operation} the service: {error}")
)

// Reasons why a frozen service is killed instead of being thawed.
var (
	CannotThaw = phrase("cannot-thaw",
		"the service was frozen and cannot continue, because {details}")
	FreezeTimedOut = phrase("freeze-timed-out",
		"freeze_timeout ({timeout}) has passed")
	FreezeAgentStopping = phrase("freeze-agent-stopping",
		"had is stopping")
	FreezeAfterFailure = phrase("freeze-after-failure",
		"the service has failed")
	FreezeWhileChanging = phrase("freeze-while-changing",
		"the service was starting or stopping")
	FreezeDependencyStopped = phrase("freeze-dependency-stopped",
		"a resource that the service depends on has stopped")
	FreezeTakenOver = phrase("freeze-taken-over",
		"another node has taken over the group")
	FreezeGroupLeaving = phrase("freeze-group-leaving",
		"the group is leaving this node")
	FreezeTakenOffline = phrase("freeze-taken-offline",
		"the service was taken offline")
)

// Details about the state of a resource on one node, including the reasons for a failure.
var (
	ExitedUnexpectedly = phrase("exited-unexpectedly",
		"exited unexpectedly[[: {status}]]")
	ProcessesEscaped = phrase("processes-escaped",
		"running outside the control of the cluster[[: {status}]]")
	NoLongerRunning = phrase("no-longer-running",
		"no longer running[[: {status}]]")
	PendingTimedOut = phrase("pending-timed-out",
		"did not finish starting or stopping within pending_timeout ({timeout})[[: {status}]]")
	StartTimedOut = phraseWithRemedy("start-timed-out",
		"did not start in the time that pending_timeout allows: {error}", needsMoreTimeRemedy)
	StartFailed = phrase("start-failed",
		"failed to start: {error}")
	ProbesDead = phrase("probes-dead",
		"not accepting requests[[: {probes}]]")
	ProbesHung = phrase("probes-hung",
		"not responding[[: {probes}]]")
	NeverBecameReady = phraseWithRemedy("never-became-ready",
		"the service did not become ready within pending_timeout ({timeout})", needsMoreTimeRemedy)
	AgentCannotReadConfig = phrase("agent-cannot-read-config",
		"the agent cannot read the current configuration")

	StopUnconfirmed = phraseWithRemedy("stop-unconfirmed",
		"could not be stopped and may still be running: {error}",
		"Stop the remaining processes. Power off the machine only if they cannot be killed.")
	ManuallyStopped = phraseWithRemedy("manually-stopped",
		"stopped manually[[; {obstacle}]]",
		"To start it again, run `hactl resource online {resource}`[[ or `{command}`]].")
	Frozen = phrase("frozen",
		"frozen because the lease expired; the service is killed unless the lease is renewed within freeze_timeout "+
			"({timeout})")
	AwaitsPredecessor = phrase("awaits-predecessor",
		"waiting until the instance with the previous configuration has stopped")
	LogLocation = phrase("log-location",
		"log: {location}")
	LogLines = phrase("log-lines",
		"last log lines: {lines}")
	LoggedException = phrase("logged-exception",
		"latest exception in the log: {exception}")
	HangFinding = phrase("hang-finding",
		"diagnosis: {finding}")
	ResourceFault = phrase("resource-fault",
		"resource {resource} on {node}: {details}")
)

const needsMoreTimeRemedy = "If the service needs more time to start, increase `pending_timeout`."
