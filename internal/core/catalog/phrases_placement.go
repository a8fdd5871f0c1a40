package catalog

// Reasons why a node cannot take a group, or is not ready for it. Each is a complete statement about the node.
var (
	NodeIsWitness = phraseWithRemedy("node-is-witness",
		"node {node} is a witness, which cannot run groups",
		"Choose a node that is not a witness.")
	NodeNotPossibleOwner = phraseWithRemedy("node-not-possible-owner",
		"node {node} is not a possible owner of the group",
		"Choose another node, or add {node} to `possible_owners` in cluster.toml.")
	NodeIsPaused = phraseWithRemedy("node-is-paused",
		"node {node} is paused",
		"When the work on {node} is finished, run `hactl node resume {node}`.")
	NodeIsDrained = phraseWithRemedy("node-is-drained",
		"node {node} is drained",
		"When the work on {node} is finished, run `hactl node resume {node}`.")
	NodeIsBeingFenced = phraseWithRemedy("node-is-being-fenced",
		"node {node} is being fenced",
		"Wait until the fence operation has finished. `hactl events` shows its result.")
	NodeNeverSeen = phraseWithRemedy("node-never-seen",
		"node {node} has not sent a heartbeat since the current leader was elected",
		"Check that {node} is powered on and that the had service is running there.")
	NodeIsUnreachable = phraseWithRemedy("node-is-unreachable",
		"node {node} is unreachable[[ (no heartbeat for {duration})]]",
		"Check that {node} is powered on and that the had service is running there.")
	NodeIsStopping = phraseWithRemedy("node-is-stopping",
		"the agent on {node} is stopping",
		"Wait until {node} has restarted, or start the had service there again.")
	NodeIsStalled = phraseWithRemedy("node-is-stalled",
		"node {node} sends heartbeats but does not apply the decisions of the cluster",
		"Check the disk and the network of {node}.")
	NodeHasNoLease = phraseWithRemedy("node-has-no-lease",
		"node {node} has no lease, because the voters do not receive its heartbeats or it is still catching up",
		"If this lasts for more than a few seconds, check the network between {node} and the other nodes.")
	NodeLacksFilter = phraseWithRemedy("node-lacks-filter",
		"the nftables filter does not work on {node}[[: {error}]]",
		"Run `hactl validate` to check the kernel of {node}.")
	NodeDiskNotWritable = phraseWithRemedy("node-disk-not-writable",
		"node {node} cannot write to its disk",
		"Check the disk and the free space on {node}.")
	NodeIsInitializing = phrase("node-is-initializing",
		"node {node} has not yet reported the state of its resources")
	NodeAntiAffinity = phraseWithRemedy("node-anti-affinity",
		"node {node} runs another group of the same anti-affinity class",
		"Choose another node, or move the other group first.")
	NodeHasBlockedResource = phraseWithRemedy("node-has-blocked-resource",
		"resource {resource} may still be running on {node}[[: {details}]]",
		"Stop the remaining processes of {resource} on {node} manually.")
	NodeCannotStartResource = phraseWithRemedy("node-cannot-start-resource",
		"resource {resource} cannot start on {node}[[: {details}]]",
		"Fix the cause on {node}. The cluster detects the repair automatically.")
	NodeHasManualStop = phraseWithRemedy("node-has-manual-stop",
		"resource {resource} was stopped manually on {node}[[ ({obstacle})]]",
		"To start it again, run `hactl resource online {resource}`.")
	NodeMissedMigration = phraseWithRemedy("node-missed-migration",
		"node {node} has a version from before deployment {number}, which may have migrated the database (--no-rollback)",
		"Run `hactl sync`, or copy the current version to {node} if the owner is lost. Only if you know that the older version "+
			"can use the migrated database, run `hactl switchover {group} --to {node} --allow-older --wait`.")
	OlderVersionAllowed = phrase("older-version-allowed",
		"group {group} may run the older version on {node}, although a deployment may have migrated the database")
	OwnerHasOlderVersion = phrase("owner-has-older-version",
		"the owner {node} has a version from before deployment {number}, so the standbys of group {group} may run that version too")
	NodeHasManualRestart = phraseWithRemedy("node-has-manual-restart",
		"resource {resource} is being restarted on {node}",
		"Wait until the restart has finished.")
	NodeMissedSessions = phraseWithRemedy("node-missed-sessions",
		"resource {resource} on {node} may lack sessions until it restarts, because the node had no contact with the owner for {duration}",
		"The cluster restarts an idle standby while the owner works, except in maintenance mode. To restart it yourself, run "+
			"`hactl resource restart {resource} --node {node}`.")
	RestartForSessions = phrase("restart-for-sessions",
		"resource {resource} restarts on the standby {node} to copy the sessions from {owner}, after {duration} without contact")
	NodeHasOldConfig = phrase("node-has-old-config",
		"node {node} has not applied configuration version {version} yet")
	NodeHasOldSettings = phrase("node-has-old-settings",
		"the service on {node} still runs with the previous settings")
	NodeNotReady = phrase("node-not-ready",
		"the standby on {node} is not ready")
	NodeFailsProbe = phrase("node-fails-probe",
		"resource {resource} on {node} has just failed a probe[[ ({details})]]")
	NodeResourceNotReady = phrase("node-resource-not-ready",
		"resource {resource} on {node} is {state}[[ ({details})]]")
	NodeIsOwner = phrase("node-is-owner",
		"node {node} is the current owner")
	NodeIsFailingOwner = phrase("node-is-failing-owner",
		"the group has failed on {node}")
)

// Reasons why a node that could take a group is not the best choice. They are displayed next to the name of the node.
var (
	RankNoRemedy = phrase("rank-no-remedy",
		"a move to the node is not allowed or is less likely to help")
	RankInitializing = phrase("rank-initializing",
		"the node has not yet reported the state of its resources")
	RankInMaintenance = phrase("rank-in-maintenance",
		"the node is in maintenance mode")
	RankQuarantined = phrase("rank-quarantined",
		"the node is quarantined, because it was lost several times recently")
	RankRecentFailure = phrase("rank-recent-failure",
		"the group failed on this node recently")
	RankAntiAffinity = phrase("rank-anti-affinity",
		"the node runs another group of the same anti-affinity class")
	RankNotLastOwner = phrase("rank-not-last-owner",
		"the group last ran on {best}")
	RankLessPreferred = phrase("rank-less-preferred",
		"node {best} comes earlier in preferred_owners")
	RankLacksVote = phrase("rank-lacks-vote",
		"without a witness, the groups stay together on the only voter, {best}")
	RankMoreGroups = phrase("rank-more-groups",
		"the node has more groups than {best} ({count} and {best_count})")
	RankByName = phrase("rank-by-name",
		"node {best} is equally suitable and comes first in alphabetical order")
	RankNotDrainTarget = phrase("rank-not-drain-target",
		"an administrator chose {best} as the target of the drain")
	RankServiceNotRunning = phrase("rank-service-not-running",
		"the service is not running on this node")
	RankServiceAlsoRunning = phrase("rank-service-also-running",
		"the service is also running on this node, and will be stopped")
)

// Summaries of the search for an owner.
var (
	NoEligibleNode = phrase("no-eligible-node",
		"no node can run group {group}[[: {details}]]")
	NoOtherNode = phrase("no-other-node",
		"no other node can run the group[[: {details}]]")
	ReservedNodeChosen = phrase("reserved-node-chosen",
		"no other node is ready, although {details}")
)
