package catalog

// These phrases describe `hactl resource restart`.
var (
	RestartRequested = phrase("restart-requested",
		"a restart of resource {resource} on {node} was requested[[ by {requester}]]")
	MoveForRestart = phrase("move-for-restart",
		"group {group} moves to {to}, so that resource {resource} can restart on {node}")
	RestartStops = phrase("restart-stops",
		"resource {resource} stops on {node} for its restart")
	RestartStarts = phrase("restart-starts",
		"resource {resource} has stopped on {node} and can start again")
	RestartCanceled = phrase("restart-canceled",
		"the restart of resource {resource} on {node} was canceled: {details}")
	RestartUnwanted = phrase("restart-unwanted",
		"the resource was taken offline, renamed or removed")
	RestartNodeNeeded = phrase("restart-node-needed",
		"group {group} has moved to that node in the meantime")
	RestartBusy = phraseWithRemedy("restart-busy",
		"a restart, a move or a deployment of group {group} is in progress",
		"Follow it with `hactl status`, and try again when it has finished.")
	RestartNotRunning = phraseWithRemedy("restart-not-running",
		"cannot restart resource {resource}: it is not running[[ on {node}]]",
		"Run `hactl resource list` to see where it runs, or start it with `hactl resource online {group}/{resource}`.")
	RestartMonitorOnly = phraseWithRemedy("restart-monitor-only",
		"cannot restart resource {resource}: the cluster only monitors it",
		"Restart the service with the tools of the operating system.")
	RestartNodeFailing = phraseWithRemedy("restart-node-failing",
		"cannot restart resource {resource}: node {node} is unreachable or cannot write to its disk",
		"Run `hactl status`, and repair the node first.")
)
