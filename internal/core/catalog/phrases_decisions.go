package catalog

// Reasons for a change of owner.
var (
	AssignedBestNode = phrase("assigned-best-node",
		"group {group} has no owner and starts on {to}")
	AssignedRunningNode = phrase("assigned-running-node",
		"group {group} is new and is assigned to {to}, where its service is already running")
	AssignedReadyNode = phrase("assigned-ready-node",
		"group {group} starts on {to}, which is ready, because resource {resource} is still starting on {owner}")
	MoveRequested = phrase("move-requested",
		"a switchover of group {group} to {to} was requested[[ by {requester}]]")
	MoveAsScheduled = phrase("move-as-scheduled",
		"group {group} moves to {to}, as scheduled for {at:time}")
	MoveAfterManualStop = phrase("move-after-manual-stop",
		"group {group} moves to the standby {to}, because {details}")
	MoveForRun = phrase("move-for-run",
		"planned switchover for the {run}")
	MoveOffDrainedNode = phrase("move-off-drained-node",
		"node {owner} was drained")
	MoveOffImpossibleOwner = phrase("move-off-impossible-owner",
		"node {owner} is no longer a possible owner of group {group}")
	MoveForNewConfig = phrase("move-for-new-config",
		"group {group} moves to {to}, which is ready with configuration version {version}, so that {owner} can "+
			"restart with the new settings")
	MoveBack = phrase("move-back",
		"group {group} fails back from {owner} to its preferred owner {to}")
	MoveBackToNewerFiles = phrase("move-back-to-newer-files",
		"group {group} returns to {to}, because the service was started again there and has newer files than on {owner}")
	MoveAbandoned = phrase("move-abandoned",
		"group {group} stays on {owner}, because its move could not be completed[[: {details}]]")
	OfflineRequested = phrase("offline-requested",
		"group {group} was taken offline on request")
	FailoverAfterFailure = phrase("failover-after-failure",
		"group {group} fails over to {to}, because resource {resource} failed on {owner}")
	FailoverAfterTest = phrase("failover-after-test",
		"group {group} fails over to {to}, because resource {resource} failed on {owner} in a test")
	FailoverIneligible = phrase("failover-ineligible",
		"group {group} fails over to {to}, because resource {resource} cannot run on {owner}")
	FailoverUnhealthy = phrase("failover-unhealthy",
		"group {group} fails over to {to}, because resource {resource} is unhealthy on {owner}")
	TakenOver = phrase("taken-over",
		"node {to} takes over group {group}, because {details}")
	TakenOverByAll = phrase("taken-over-by-all",
		"group {group} continues on the other nodes, because {details}")
	ReleaseInterrupted = phrase("release-interrupted",
		"the move of group {group} continues without its owner, because {details}")
)

// Reasons why an owner counts as lost, and the evidence for a change of owner.
var (
	LossLeaseExpired = phrase("loss-lease-expired",
		"the lease of {owner} has expired")
	LossFenced = phrase("loss-fenced",
		"node {owner} was fenced")
	LossStalled = phrase("loss-stalled",
		"node {owner} has not learned that it owns the group, possibly because its disk hangs")
	LossAfterColdStart = phrase("loss-after-cold-start",
		"all nodes were restarted and {owner} has not returned yet")
	HeartbeatsMissed = phrase("heartbeats-missed",
		"no heartbeat from {owner} arrived within its lease (last heartbeat: {duration} ago; confirmed by: {voters})")
	StalledFor = phrase("stalled-for",
		"node {owner} sends heartbeats, but has not applied any decision for {duration}")
	ReleaseConfirmed = phrase("release-confirmed",
		"node {owner} confirmed that it has stopped the group (epoch {epoch})")
)

// Decisions about a group that has failed.
var ()

// Notes that explain why the leader has not acted on a group yet.
var (
	WaitResourceStarting = phrase("wait-resource-starting",
		"resource {resource} is still starting on {owner}")
	WaitRedeployment = phrase("wait-redeployment",
		"the cluster gives resource {resource} on {owner} up to {timeout} (pending_timeout) to deploy a working version of {application}")
	WaitNoBetterNode = phrase("wait-no-better-node",
		"resource {resource} is unhealthy on {owner}, and no other node is known to be healthier")
	WaitIneligibleOwner = phraseWithRemedy("wait-ineligible-owner",
		"resource {resource} cannot run on {owner}, and no other node can run the group",
		"Fix the cause on {owner}. The resource then starts automatically.")
	WaitRestartSuppressed = phrase("wait-restart-suppressed",
		"resource {resource} has failed on {owner} and is not restarted, because maintenance mode is on")
	WaitRestart = phrase("wait-restart",
		"resource {resource} has failed on {owner} and is restarted there, because no other node is ready")
	WaitRestartBackoff = phraseWithRemedy("wait-restart-backoff",
		"resource {resource} has failed on {owner} and will be restarted there at {at:time}, because no other node is "+
			"ready",
		"To restart it now, run `hactl group online {group}`.")
	WaitMonitoredService = phraseWithRemedy("wait-monitored-service",
		"resource {resource} has failed on {owner}, and no other node is ready",
		"The cluster only monitors this service. Start or repair it on {owner}.")
	WaitImpossibleOwner = phrase("wait-impossible-owner",
		"node {owner} is no longer a possible owner of group {group}, but keeps it until another node is ready: "+
			"{details}")
	WaitDrainNoTarget = phraseWithRemedy("wait-drain-no-target",
		"group {group} stays on the drained node {owner}, because {details}",
		"Resume or repair another node.")
	WaitDrainStandby = phrase("wait-drain-standby",
		"group {group} stays on the drained node {owner} until a standby is ready: {details}")
	WaitStoppingOwner = phrase("wait-stopping-owner",
		"the agent on {owner} is stopping, but keeps group {group} until a standby is ready: {details}")
	WaitManualStop = phrase("wait-manual-stop",
		"group {group} does not move, because no hot standby is ready: {details}")
	WaitReturnAfterStop = phrase("wait-return-after-stop",
		"group {group} returns to {to} if the service [[is started there before {until:time}, ]]works and has newer files than on {owner}")
	WaitMovedManually = phrase("wait-moved-manually",
		"group {group} does not fail back, because an administrator moved it to {owner}")
	WaitFailbackWindow = phrase("wait-failback-window",
		"group {group} will fail back to {to} between {from_hour}:00 and {to_hour}:00")
	WaitNewSettings = phraseWithRemedy("wait-new-settings",
		"group {group} keeps its previous settings on {owner} until another node is ready with the new settings: "+
			"{details}",
		"If the new settings are wrong, correct the file and apply it again.")
	WaitPinned = phraseWithRemedy("wait-pinned",
		"group {group} is pinned to {owner} until {until:time}, unless it fails there",
		"To remove the pin, run `hactl group cancel {group}`.")
	WaitBlockedStop = phraseWithRemedy("wait-blocked-stop",
		"group {group} cannot move: {details}",
		"Stop the remaining processes on {owner}. Power off that machine only if they cannot be killed.")
	WaitSlowStop = phrase("wait-slow-stop",
		"resource {resource} is still stopping on {owner} and will be killed at {at:time}")
	WaitPreferredOwner = phrase("wait-preferred-owner",
		"group {group} waits up to {duration} for its preferred owner: {details}")
	WaitDependency = phrase("wait-dependency",
		"group {group} waits for group {other} to start, until {until:time} at the latest")
	WaitQuorumGrace = phrase("wait-quorum-grace",
		"quorum has just been restored, so the owner {owner} has another {duration} to reconnect")
	WaitUnsafeTakeover = phrase("wait-unsafe-takeover",
		"the owner {owner} is lost, but may still be running group {group}: {details}")
	WaitOwnerLost = phrase("wait-owner-lost",
		"the owner {owner} is lost, and {details}")
	WaitOwnerLostInMaintenance = phraseWithRemedy("wait-owner-lost-in-maintenance",
		"the owner {owner} is lost, but maintenance mode is on for {scope}",
		"To allow the failover, turn off maintenance mode. `hactl maintenance list` shows where it is on.")
	WaitMaintenance = phraseWithRemedy("wait-maintenance",
		"maintenance mode for {scope} prevents this action: {details}",
		"To allow the action, turn off maintenance mode. `hactl maintenance list` shows where it is on.")
)

// Scheduled switchovers and maintenance mode.
var (
	ScheduledPending = phraseWithRemedy("scheduled-pending",
		"a switchover of group {group} to {to} is scheduled for {at:time}",
		"To cancel it, run `hactl group cancel {group}`.")
	ScheduledDelayed = phraseWithRemedy("scheduled-delayed",
		"the switchover that was scheduled for {at:time} is delayed, until {until:time} at the latest: {details}",
		"To cancel it, run `hactl group cancel {group}`.")
	ScheduledAbandoned = phrase("scheduled-abandoned",
		"the switchover of group {group} to {to} that was scheduled for {at:time} was abandoned: {details}")
	ScheduledMissed = phrase("scheduled-missed",
		"the cluster had no leader at that time, or the clock of the leader was changed")
	ScheduledUnneeded = phrase("scheduled-unneeded",
		"group {group} is already on {to}, so the switchover that was scheduled for {at:time} is not needed")
	MaintenanceExpired = phrase("maintenance-expired",
		"maintenance mode for {scope} has expired")
)

// Reasons why open connections cannot finish on the previous owner after a switchover.
var (
	DrainNeedsHotStandby = phrase("drain-needs-hot-standby",
		"the group has a cold standby")
	DrainNeedsFilter = phrase("drain-needs-filter",
		"the lease is not enforced by the nftables filter")
	DrainOwnerLost = phrase("drain-owner-lost",
		"node {node} is still recorded as lost")
	DrainServiceMoves = phrase("drain-service-moves",
		"resource {resource} runs only on the owner")
	DrainNoForwarding = phrase("drain-no-forwarding",
		"node {node} cannot forward the connections of resource {resource}")
)

// Results of letting open connections finish on the previous owner.
var (
	ConnectionsDrained = phrase("connections-drained",
		"connections of group {group} on {node}: {finished} of {total} finished, and {reset} were cut")
	ConnectionsInterrupted = phrase("connections-interrupted",
		"each of those had a request running, which a browser may have repeated")
	RequestsCut = phrase("requests-cut",
		"resource {resource} on {node} still had requests running after {duration}")
	RequestsCutCount = phrase("requests-cut-count",
		"connections that were cut with a request running: {count}. A browser may repeat such a request")
	ConnectionsEndedByStop = phrase("connections-ended-by-stop",
		"resource {resource} is no longer running there, so some connections may have been closed early")
	ConnectionsNotKept = phrase("connections-not-kept",
		"the open connections of group {group} could not continue on {node}: {error}")
	ConnectionsLost = phrase("connections-lost",
		"the open connections of group {group} were lost together with node {node}")
	ConnectionsUnreported = phrase("connections-unreported",
		"node {node} did not report what happened to the open connections of group {group}")
)

// Reasons why a node may still run a group after its lease has expired.
var (
	UnsafeBlockedStop = phrase("unsafe-blocked-stop",
		"node {node} failed to stop the group and has not released it since")
	UnsafeNoFilter = phrase("unsafe-no-filter",
		"the kernel of {node} does not enforce the lease: {error}")
)

// Decisions about fencing.
var (
	FenceDecided = phrase("fence-decided",
		"node {node} will be fenced ({action}), because it has not released group {groups}")
	FenceForGroup = phrase("fence-for-group",
		"group {group} (epoch {epoch}): {details}")
	FenceInterrupted = phrase("fence-interrupted",
		"the result of fencing node {node} is unknown, because {leader} lost the leadership during the operation")
	FenceNotNeededYet = phrase("fence-not-needed-yet",
		"the owner {owner} is lost, and will be fenced before another node starts group {group}. To release the group "+
			"now, run `hactl node fence {owner}`")
	FenceInProgress = phrase("fence-in-progress",
		"the owner {node} is being fenced")
	FenceDelayed = phrase("fence-delayed",
		"the owner {node} must be fenced first[[: {details}]]")
	FenceNextAttempt = phrase("fence-next-attempt",
		"the next attempt is in {duration}")
	FenceSurvived = phrase("fence-survived",
		"node {node} sent a heartbeat after it was fenced")
	FenceVoided = phrase("fence-voided",
		"another agent process on {node} sent a heartbeat while the node was being fenced")
	FenceOtherRunning = phrase("fence-other-running",
		"node {node} is being fenced, and only one node can be fenced at a time")
	FenceIsLeader = phrase("fence-is-leader",
		"node {node} is the leader and cannot fence itself")
	QuorumWouldBeLost = phrase("quorum-would-be-lost",
		"the cluster would lose quorum without {node} ({remaining} of {voters} voters would remain, and {needed} are "+
			"required)")
	NodeOwnsEpoch = phrase("node-owns-epoch",
		"node {node} owns group {group} (epoch {epoch})")
	NodeSendsHeartbeats = phrase("node-sends-heartbeats",
		"node {node} is sending heartbeats")
)

// Steps of a rolling run, and reasons why a step has to wait.
var (
	RollingDraining = phrase("rolling-draining",
		"the rolling run drains node {node}")
	RollingDrained = phrase("rolling-drained",
		"node {node} is drained, so the rolling run can start its command")
	RollingRebooted = phrase("rolling-rebooted",
		"node {node} has rebooted during the rolling run")
	RollingResuming = phrase("rolling-resuming",
		"the rolling run resumes node {node}")
	RollingNodeReady = phrase("rolling-node-ready",
		"node {node} is ready again after its turn in the rolling run")
	RollingAwaitsReboot = phrase("rolling-awaits-reboot",
		"node {node} has not rebooted yet")
	RollingNeedsQuorum = phrase("rolling-needs-quorum",
		"the cluster would lose quorum without {node}")
	RollingGroupDown = phrase("rolling-group-down",
		"group {group} is not available")
	RollingOwnerUnhealthy = phrase("rolling-owner-unhealthy",
		"resource {resource} of group {group} is unhealthy on its owner {owner}")
	RollingGroupsRemain = phrase("rolling-groups-remain",
		"node {node} still handles requests for group {groups}")
	RollingNodeNotReady = phrase("rolling-node-not-ready",
		"node {node} is not ready for group {group}: {details}")
)

// Results of fence operations.
var (
	FenceSucceeded = phrase("fence-succeeded",
		"node {node} was fenced ({action})[[: {result}]]")
	FencePoweredOn = phrase("fence-powered-on",
		"node {node} was powered on[[: {result}]]")
	FenceStaysOff = phrase("fence-stays-off",
		"node {node} was fenced, but could not be powered on again")
	FenceUnconfirmed = phrase("fence-unconfirmed",
		"fencing of node {node} was not confirmed[[: {result}]]")
	FencePowerOnUnconfirmed = phrase("fence-power-on-unconfirmed",
		"powering on node {node} was not confirmed[[: {result}]]")
	FenceConfirmationVoid = phrase("fence-confirmation-void",
		"fencing of node {node} was confirmed[[ ({result})]], but the confirmation is no longer valid: {details}")
)
