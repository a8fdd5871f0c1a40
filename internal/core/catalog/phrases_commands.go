package catalog

// Reasons why the replicated state rejects a command as invalid.
var (
	CommandUnknown = phrase("command-unknown",
		"this version of had does not know the command \"{command}\"")
	CommandIncomplete = phrase("command-incomplete",
		"the command \"{command}\" lacks a required argument")
	CommandUnreadable = phrase("command-unreadable",
		"the Raft log entry cannot be applied: {error}")
	CommandFormatUnknown = phrase("command-format-unknown",
		"this version of had does not know format {format} of the Raft log")
	CommandPanicked = phrase("command-panicked",
		"internal error while applying the command \"{command}\": {error}")
	NoSuchGroup = phraseWithRemedy("no-such-group",
		"group {group} does not exist",
		"Run `hactl group list` to see the groups.")
	NoSuchResource = phraseWithRemedy("no-such-resource",
		"group {group} has no resource {resource}",
		"Run `hactl resource list` to see the resources.")
	NoSuchNode = phraseWithRemedy("no-such-node",
		"node {node} is not a member of the cluster",
		"Run `hactl node list` to see the members.")
	NoSuchUser = phraseWithRemedy("no-such-user",
		"user {user} does not exist",
		"Run `hactl user list` to see the users.")
	UserExists = phraseWithRemedy("user-exists",
		"user {user} already exists",
		"To replace the user, run `hactl user remove {user}` first.")
	RemovedGroupRunning = phraseWithRemedy("removed-group-running",
		"group {group} cannot be removed, because it is still running on {owner}",
		"Put the group back into the file. Only if its users no longer need it, run `hactl group offline {group}` first.")
	RenamedGroupMoving = phraseWithRemedy("renamed-group-moving",
		"group {group} cannot be renamed while it is moving away from {owner}",
		"Apply the file again when the move has finished.")
	UnknownRole = phrase("unknown-role",
		"node {node} has the unknown role \"{role}\"")
	UnknownNodeState = phrase("unknown-node-state",
		"the node state \"{state}\" is unknown")
	NodeNameInUse = phrase("node-name-in-use",
		"the name {node} belongs to a member with a different identity")
	RoleChangeRefused = phraseWithRemedy("role-change-refused",
		"node {node} is a {role}, and its role cannot be changed",
		"Remove the node, and then join it again with the new role.")
	IdentityRevoked = phraseWithRemedy("identity-revoked",
		"the identity of node {node} was revoked when the node was removed",
		"Join the node again, which gives it a new identity.")
	IdentityUnchanged = phrase("identity-unchanged",
		"node {node} already has this identity")
	NodeOwnsGroup = phrase("node-owns-group",
		"node {node} owns group {group}")
	DrainToSelf = phrase("drain-to-self",
		"node {node} cannot be the target of its own drain")
	IncarnationUnchanged = phrase("incarnation-unchanged",
		"forcing quorum requires a new incarnation of the cluster")
	OfflineOnAllNodes = phraseWithRemedy("offline-on-all-nodes",
		"resource {resource} is offline on all nodes, so it cannot be brought online on only one of them",
		"Run the command again without --node.")
	RollingRunExists = phraseWithRemedy("rolling-run-exists",
		"another rolling run has not finished",
		"To continue it, run `hactl rolling run --continue`. To abort it, run `hactl rolling end`.")
	TokenUnknown = phrase("token-unknown",
		"join token {token} is unknown")
	TokenUsed = phrase("token-used",
		"join token {token} has already been used by node {node}")
	TokenRevoked = phrase("token-revoked",
		"join token {token} was revoked")
	TokenExpired = phrase("token-expired",
		"join token {token} has expired")
)

// Reasons why the replicated state rejects a command that was decided on an outdated state.
var (
	TermChanged = phrase("term-changed",
		"the command was decided in Raft term {decided}, but logged in term {logged}")
	EpochChanged = phrase("epoch-changed",
		"group {group} is at epoch {epoch}, not at epoch {expected}")
	PhaseChanged = phrase("phase-changed",
		"group {group} is now in the phase \"{phase}\"")
	AlreadyApplied = phrase("already-applied",
		"the cluster is already in the requested state")
	AlreadyInitialized = phrase("already-initialized",
		"the cluster is already initialized")
	ConfigChanged = phrase("config-changed",
		"another configuration was applied in the meantime (the current version is {version}, not {expected})")
	TakeoverPending = phrase("takeover-pending",
		"group {group} has just failed over, and its previous owner may still be running it")
	TakeoverChanged = phrase("takeover-changed",
		"the takeover of group {group} is already complete, or another takeover has followed")
	GroupsSeparated = phrase("groups-separated",
		"a resource moves from group {from} to group {to}, but one of these groups has just changed its owner")
	GroupExists = phrase("group-exists",
		"group {group} already exists")
	GroupTakenOffline = phrase("group-taken-offline",
		"group {group} has been taken offline")
	GroupNotOnNode = phrase("group-not-on-node",
		"group {group} is not running on {node}")
	IdentityChanged = phrase("identity-changed",
		"the identity of node {node} has changed in the meantime")
	NotInMaintenance = phrase("not-in-maintenance",
		"maintenance mode is not on for {scope}")
	PlanChanged = phrase("plan-changed",
		"the scheduled switchover of group {group} was changed or canceled")
	NothingScheduled = phrase("nothing-scheduled",
		"group {group} has no scheduled switchover and is not pinned")
	ReceiverPositionChanged = phrase("receiver-position-changed",
		"receiver {receiver} is at event {position} of {latest}")
	NoRollingRun = phrase("no-rolling-run",
		"no rolling run is in progress")
	RollingOtherNode = phrase("rolling-other-node",
		"node {node} is not the current node of the rolling run")
	RollingStepChanged = phrase("rolling-step-changed",
		"the rolling run is at the step \"{step}\" on node {node}")
)

// Changes of the replicated state that other decisions give as their reason.
var (
	GroupAdded = phrase("group-added",
		"group {group} was added to the configuration")
	FailureInjected = phrase("failure-injected",
		"this failure was requested as a test")
	RollingNodeFailed = phrase("rolling-node-failed",
		"node {node} failed[[: {error}]]")
)
