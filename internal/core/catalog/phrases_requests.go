package catalog

// Reasons why the request of an administrator is refused.
var (
	MoveGroupOffline = phraseWithRemedy("move-group-offline",
		"cannot move group {group}, because it is offline",
		"Run `hactl group online {group}` first.")
	MoveOwnerDiskFailing = phraseWithRemedy("move-owner-disk-failing",
		"node {node} cannot hand group {group} over, because it cannot write to its disk",
		"Repair the disk of {node}. If `hactl status` shows that another node is the leader, you can instead stop had on "+
			"{node}, which causes a failover.")
	MoveInProgress = phraseWithRemedy("move-in-progress",
		"group {group} is already moving away from {owner}[[ ({details})]]",
		"Wait until the group is online again.")
	MoveNoTarget = phraseWithRemedy("move-no-target",
		"cannot move group {group}: {details}",
		"Start or repair another possible owner, or resume one with `hactl node resume NODE`.")
	MoveBadTarget = phrase("move-bad-target",
		"cannot move group {group} to {to}: {details}")
	MoveTargetNotReady = phraseWithRemedy("move-target-not-ready",
		"cannot move group {group} to {to} yet: {details}",
		"Wait until the standby is ready, or repair it.")
	MoveInMaintenance = phraseWithRemedy("move-in-maintenance",
		"maintenance mode is on for {scope}",
		"Turn off maintenance mode first. `hactl maintenance list` shows where it is on.")
	TestGroupUnowned = phraseWithRemedy("test-group-unowned",
		"group {group} is not running on any node",
		"Run `hactl why {group}` for details.")
	TestGroupMoving = phraseWithRemedy("test-group-moving",
		"group {group} is moving away from {owner}",
		"Wait until the group is online again.")
	TestResourceNotOnline = phraseWithRemedy("test-resource-not-online",
		"resource {resource} cannot fail on {node}, because its state there is \"{state}\"",
		"Run `hactl resource list` to see where the resource is online.")
	TestInMaintenance = phraseWithRemedy("test-in-maintenance",
		"maintenance mode is on for {scope}, so the resource would not be restarted",
		"Turn off maintenance mode first. `hactl maintenance list` shows where it is on.")
	TestMonitorOnly = phraseWithRemedy("test-monitor-only",
		"the cluster only monitors resource {resource}, so it cannot make the service fail",
		"To test a failover, stop the service yourself.")
	TestNoRestartAction = phraseWithRemedy("test-no-restart-action",
		"a failure of resource {resource} would have no effect, because its restart_action is \"none\"",
		"To stop the resource, run `hactl resource offline {resource}`.")
	FenceNoDevice = phraseWithRemedy("fence-no-device",
		"no fence device is configured for node {node}",
		"Add the node to a `fence` table in cluster.toml, and apply the file.")
	FenceRefused = phraseWithRemedy("fence-refused",
		"cannot fence node {node}: {details}",
		"Run `hactl status` to see which nodes are up and which node is the leader.")
)

// Requests of administrators, as the history records them.
var (
	KillRequested = phrase("kill-requested",
		"the resources of group {group} that are still stopping on {owner} are killed on request[[ of {requester}]]")
	TestRequested = phrase("test-requested",
		"a failure of resource {resource} on {node} was requested as a test[[ by {requester}]]")
	FenceRequested = phrase("fence-requested",
		"an administrator requested the fence action \"{action}\" for node {node}")
)

// Previews of what a request would do.
var (
	PreviewMove = phrase("preview-move",
		"group {group} moves to {to}")
	PreviewColdMove = phrase("preview-cold-move",
		"group {group} moves to {to}, and is unavailable until it has started there")
	PreviewOffline = phrase("preview-offline",
		"group {group} goes offline, because no other node can run it")
	PreviewOwnerChange = phrase("preview-owner-change",
		"group {group} stops on {owner}, which is no longer a possible owner, and starts on another node[[ (the last "+
			"start took {duration})]]")
	PreviewRemovedEverywhere = phrase("preview-removed-everywhere",
		"group {group}: resource {resources} stops on all nodes, because it was removed from the configuration")
	PreviewRemoved = phrase("preview-removed",
		"group {group}: resource {resources} stops on {owner}, because it was removed from the configuration")
	PreviewRestart = phrase("preview-restart",
		"group {group}: resource {resources} restarts on {owner}, which causes downtime[[ (the last start took "+
			"{duration})]]")
	PreviewAddressChange = phrase("preview-address-change",
		"group {group}: virtual IP {resources} changes immediately on {owner}, and connections to the previous "+
			"address are closed")
	PreviewRestartPinned = phrase("preview-restart-pinned",
		"group {group}: resource {resources} restarts on the standby, but keeps its previous settings on {owner}, "+
			"where the group is pinned until {until:time}")
	PreviewRestartRolling = phrase("preview-restart-rolling",
		"group {group}: resource {resources} restarts on the standby first, and on {owner} after a switchover to {to} "+
			"(`hactl timing` shows its downtime)")
	PreviewRestartDeferred = phrase("preview-restart-deferred",
		"group {group}: resource {resources} keeps its previous settings on {owner} without downtime, until another "+
			"node is ready[[: {details}]]")
)

// Changes to nodes, as the history records them.
var (
	ClusterCreated = phrase("cluster-created",
		"cluster {cluster} was created")
	NodeAdded = phrase("node-added",
		"node {node} was added as a {role}")
	NodeAddressesChanged = phrase("node-addresses-changed",
		"the addresses of node {node} changed to {addresses}")
	NodeDrainRequested = phrase("node-drain-requested",
		"a drain of node {node}[[ to {to}]] was requested[[ by {requester}]]")
	NodePauseRequested = phrase("node-pause-requested",
		"node {node} was paused[[ by {requester}]]")
	NodeResumeRequested = phrase("node-resume-requested",
		"node {node} was resumed[[ by {requester}]]")
	QuorumForced = phrase("quorum-forced",
		"an administrator forced node {node} to continue without quorum")
	RequestedBy = phrase("requested-by",
		"requested by {user}")
)

// Changes to the membership, the users and the configuration.
var (
	NodeJoining = phrase("node-joining",
		"node {node} is joining with a token")
	NodeJoined = phrase("node-joined",
		"node {node} joined as a {role}")
	NodeRejoined = phrase("node-rejoined",
		"node {node} rejoined with a new identity, and its previous identity was revoked")
	NodeRemoved = phrase("node-removed",
		"an administrator removed node {node}")
	WitnessStoreSet = phrase("witness-store-set",
		"an administrator set the witness store {location}")
	WitnessStoreRemoved = phrase("witness-store-removed",
		"an administrator removed the witness store {location}")
	JoinTokenCreated = phrase("join-token-created",
		"created a join token for one {role}, valid for {duration}")
	RejoinTokenCreated = phrase("rejoin-token-created",
		"created a rejoin token for node {node}, valid for {duration}")
	KeysRotated = phrase("keys-rotated",
		"an administrator rotated the cluster CA and the gossip encryption key, which invalidates all existing join "+
			"tokens")
	UserAdded = phrase("user-added",
		"added user {user} with the role {role}")
	UserPasswordChanged = phrase("user-password-changed",
		"changed the password of user {user}")
	UserRenewed = phrase("user-renewed",
		"issued a new certificate for user {user}, and revoked the previous one")
	UserRemoved = phrase("user-removed",
		"removed user {user}")
	ConfigApplied = phrase("config-applied",
		"applied configuration version {version}")
	BackupRestored = phrase("backup-restored",
		"restored the backup from {created:time} as configuration version {version}")
	StateRestored = phrase("state-restored",
		"a restored backup set [[resource {resource} of ]]group {group} {state}[[ on {node}]]")
)

// Requests about groups, maintenance mode and rolling runs.
var (
	GroupStateRequested = phrase("group-state-requested",
		"group {group} was set {state}[[ by {requester}]]")
	ResourceStateRequested = phrase("resource-state-requested",
		"resource {resource} of group {group} was set {state}[[ on {node}]][[ by {requester}]]")
	SwitchoverScheduled = phrase("switchover-scheduled",
		"scheduled a switchover of group {group} to {to} at {at:time}[[, pinned to that node until {until:time}]]")
	SwitchoverCanceled = phrase("switchover-canceled",
		"canceled any scheduled switchover and pin of group {group}")
	GroupPinned = phrase("group-pinned",
		"group {group} is pinned to {owner} until {until:time}")
	MaintenanceStarted = phrase("maintenance-started",
		"maintenance mode is on for {scope}: automatic restarts and failover are suspended[[ until {until:time}]][[ "+
			"({reason})]]")
	MaintenanceEnded = phrase("maintenance-ended",
		"maintenance mode is off for {scope}")
	MaintenanceEndedEverywhere = phrase("maintenance-ended-everywhere",
		"maintenance mode is off for all nodes, groups and resources")
	RollingStarted = phrase("rolling-started",
		"rolling run of {command} on {nodes}, one node at a time")
	RollingCommandStarted = phrase("rolling-command-started",
		"the rolling run started its command for node {node}")
	RollingCommandFinished = phrase("rolling-command-finished",
		"the command of the rolling run has finished for node {node}")
	RollingNodeDone = phrase("rolling-node-done",
		"the rolling run has finished node {node}")
	RollingAborted = phrase("rolling-aborted",
		"the {work:or=rolling run} was aborted[[ by {requester}]][[; {node} stays drained until you run `hactl node resume {node}`]]")
)

// Changes to the members of load balancers.
var (
	BalancerActionRequested = phrase("balancer-action-requested",
		"the action \"{action}\" for node {node} in the load balancer was requested[[ by {requester}]]")
	BalancerNodeDisabled = phrase("balancer-node-disabled",
		"node {node} receives no new sessions from the load balancer: it is {state}")
	BalancerNodeEnabled = phrase("balancer-node-enabled",
		"node {node} receives requests from the load balancer again")
	BalancerNodeAbandoned = phrase("balancer-node-abandoned",
		"node {node} stays disabled in a load balancer that is no longer in the configuration, until you activate "+
			"it manually on that web server")
	BalancerMember = phrase("balancer-member",
		"member {member} of balancer {balancer} on {server}")
)
