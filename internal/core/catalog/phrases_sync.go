package catalog

// These are the phrases by which `hactl sync` differs from other deployments.
var (
	SyncStarted = phrase("sync-started",
		"sync of {files} from {from} to {nodes}")
	SyncReceiverTookOver = phrase("sync-receiver-took-over",
		"{node} has taken over group {group} before it could install the files")
	SyncSourceSuspended = phraseWithRemedy("sync-source-suspended",
		"group {group} must leave its owner for this sync, but {node} is paused or drained",
		"Run `hactl node resume {node}`, and try again.")
	SyncSourceFailed = phraseWithRemedy("sync-source-failed",
		"group {group} has failed on {node}, so the files of {node} could make the service fail on all members",
		"Run `hactl config drift --values` to see the differences, and correct or undo the change on {node}.")
	SyncLeftInPlace = phraseWithRemedy("sync-left-in-place",
		"sync {number} has failed and was not undone: {details}",
		"Check `hactl config drift`, and run `hactl sync` again.")
)
