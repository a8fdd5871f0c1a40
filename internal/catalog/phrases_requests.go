package catalog

// Reasons why the request of an administrator is refused.
var (
	MoveGroupOffline = phraseWithRemedy("move-group-offline",
		"cannot move group {group}, because it is offline",
		"Run `hactl group online {group}` first.")
	MoveInProgress = phraseWithRemedy("move-in-progress",
		"group {group} is already moving away from {owner}[[ ({details})]]",
		"Wait until the group is online again. To kill the resources that are still stopping, run `hactl switchover "+
			"{group} --force`.")
	MoveNoTarget = phraseWithRemedy("move-no-target",
		"cannot move group {group}: {details}",
		"Start or repair another possible owner, or resume one with `hactl node resume NODE`.")
	MoveBadTarget = phrase("move-bad-target",
		"cannot move group {group} to {to}: {details}")
	MoveTargetNotReady = phraseWithRemedy("move-target-not-ready",
		"cannot move group {group} to {to} yet: {details}",
		"Wait until the standby is ready, or repair it. To move the group anyway, add --force.")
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
		"an administrator requested to kill the resources of group {group} that are still stopping on {owner}")
	TestRequested = phrase("test-requested",
		"an administrator made resource {resource} fail on {node} as a test")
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
			"(downtime: about {duration})")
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
		"an administrator drained node {node}[[ to {to}]]")
	NodeResumeRequested = phrase("node-resume-requested",
		"an administrator resumed node {node}")
	QuorumForced = phrase("quorum-forced",
		"an administrator forced node {node} to continue without quorum")
	RequestedBy = phrase("requested-by",
		"requested by {user}")
)
