package catalog

// These phrases are the causes of QuorumLost in the status of a node that has no leader. A node that may be cut off
// must say so first, because forcing quorum there would create a second cluster.
var (
	QuorumNodeDisconnected = phraseWithRemedy("node-disconnected",
		"node {node} is disconnected from the network: {details}. The other nodes probably continue without it",
		"Repair the network connection of {node}. Run `hactl status` on another node to see the state of the cluster.")
	InterfaceHasNoCarrier = phrase("interface-has-no-carrier", "interface {interface} has no carrier")
	AddressNotConfigured  = phrase("address-not-configured", "no interface has the address {address}")

	QuorumNodeAlone = phraseWithRemedy("no-voter-reachable",
		"node {node} cannot reach any other voter ({missing}). Either those nodes are down, or {node} is cut off and "+
			"they continue without it",
		"Run `hactl status` on another node. Start the nodes that are down, and check the cable, the switch port and "+
			"the firewall of {node}. Only if the other nodes are powered off and cannot be started, run "+
			"`hactl cluster force-quorum` on a member.")
	QuorumVotersMissing = phrase("voters-missing",
		"node {node} cannot reach the voters {missing}. At least {count} of them must return to restore quorum")
	QuorumDiskFailing = phraseWithRemedy("quorum-disk-failing",
		"node {node} cannot take part in elections or decisions, because it cannot write to its disk",
		"Repair the disk of {node}, and check the disks of the other nodes.")
	QuorumNoLeader = phraseWithRemedy("no-leader-elected",
		"node {node} does not know a leader, although enough voters seem to be running",
		"An election takes a few seconds. If the problem remains, check that TCP port {port} is open between all nodes.")
	QuorumOnlyVoterMissing = phraseWithRemedy("only-voter-unreachable",
		"node {node} cannot reach {voter}, which is the only voter. If only the network has failed, {voter} is still "+
			"running its groups",
		"Start {voter}, or repair the network. Only if {voter} is powered off and cannot be started, run `hactl cluster "+
			"force-quorum` on {survivor}.")
	QuorumAddressChanged = phraseWithRemedy("node-address-changed",
		"the address of node {node} has changed. If the addresses of all nodes have changed, the nodes cannot find each other",
		"On each machine, add its previous address next to the new one until `hactl status -o wide` shows the new "+
			"addresses. The previous address of {node} was {previous}.")
	QuorumAddressGone = phraseWithRemedy("node-address-gone",
		"node {node} no longer has its address {previous}. The other nodes may continue without it",
		"If all nodes have new addresses, go to each machine and add its previous address next to the new one. Then follow "+
			`"Change addresses" in the manual. Otherwise repair the network of {node}, and run `+"`hactl status` on another node.")
)

// These phrases describe the events that record a step in the life of an incident.
var (
	IncidentOpened   = phrase("incident-opened", "{summary}")
	IncidentAlerted  = phrase("incident-alerted", "this incident has lasted long enough for a notification: {summary}")
	IncidentResolved = phrase("incident-resolved", "{summary}[[ (unplanned downtime: {downtime})]]")
)

// These phrases are notes in the status of a node.
var (
	NoteOutOfRotation = phraseWithRemedy("node-out-of-rotation",
		"node {node} is out of rotation and receives no requests from the load balancers",
		"When the work on {node} is finished, run `hactl balancer activate {node}`.")
	NoteUnsupportedVersion = phraseWithRemedy("unsupported-version",
		"version {old} on {nodes} must be upgraded to version {next} first, because had {new} does not support it",
		"Install version {next} on every node, also on those that run {new}. To see the order, run `hactl cluster upgrade-status {next}.0`.")
	PeerTooOld = phraseWithRemedy("peer-too-old",
		"node {node} runs a version of had before 2.3, which cannot compare or exchange files with this version",
		"Run `hactl cluster upgrade-status` to see which version to install first.")
	NoteMustRejoin = phraseWithRemedy("node-must-rejoin",
		"node {node} must rejoin, because quorum was forced without it",
		"If {node} was the only voter, start it with its network connected. Otherwise keep had disabled there until it "+
			"has rejoined. Run `hactl token --rejoin {node}` here, and then `hactl node rejoin --token TOKEN` on {node}.")
	NoteJoining = phraseWithRemedy("node-is-joining",
		"node {node} has joined but has not sent a heartbeat yet",
		"Start the had service on {node}. If it is already running, allow inbound TCP to {addresses}[[, and inbound TCP and "+
			"UDP to {gossip},]] in the firewall of {node}.")
)

// These phrases are notes in the status of a group or of the cluster.
var (
	NoteConnectionsDraining = phrase("connections-draining",
		"open connections of group {group} on its previous owner {node}: {count}. They may finish until {until:time}")
	NoteConnectionsWaiting = phrase("connections-waiting",
		"connections that wait for group {group} on {node}: {count}")
	HoldUnavailable = phrase("hold-unavailable",
		"while group {group} starts on {node}, clients get an error instead of waiting")
	NoteFailoversLeft = phrase("failovers-left",
		"group {group} has {left} of {limit} immediate failovers left until {until:time} (failover_threshold), so its "+
			"next failover is delayed")
	NoteFailedOnStandby = phraseWithRemedy("failed-on-standby",
		"group {group} failed on {node} at {at:time} and has not run there since",
		"Check the log of the service on {node}.")
	NoteStandbyUnknown = phrase("standby-unknown", "the state of node {node} is unknown without a leader")
	NoteMaintenance    = phraseWithRemedy("maintenance-is-on",
		"maintenance mode is on for {scope}[[ until {until:time}]][[ ({reason})]], which prevents automatic restarts "+
			"and failover",
		"When the work is finished, run `{command}`.")
	NoteImpaired  = phrase("resource-impaired", "resource {resource} on {node} is impaired, but still serves clients[[: {detail}]]")
	StartProgress = phrase("start-progress",
		"resource {resource} has been starting on {node} for {duration}[[. The last start took {last}]]")
	NoteExclusiveTakeover = phrase("takeover-in-progress",
		"node {node} is taking over from a lost owner. An exclusive service starts only after its kill_timeout has passed")
	NodeWasPaused = phrase("node-was-paused",
		"node {node} was paused for {duration}, which is longer than the timing profile tolerates ({tolerance})")
)
