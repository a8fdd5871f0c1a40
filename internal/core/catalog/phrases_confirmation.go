package catalog

// These phrases describe the confirmation that the target of a planned move gives before the owner releases the group.
var (
	ConfirmationPending = phrase("confirmation-pending",
		"node {node} has not yet confirmed that it can take over")
	ConfirmationSlowDisk = phrase("confirmation-slow-disk",
		"the disk of {node} took {duration} for one write (limit: {limit}), and clients would have to wait for that disk")
	ConfirmationProbeFails = phrase("confirmation-probe-fails",
		"probe {probe} fails on {node}, but not on the owner[[: {error}]]")
	MoveUnconfirmed = phraseWithRemedy("move-unconfirmed",
		"group {group} stays on {owner}: {details}",
		"Check the disk and the services on {to}, and then repeat the switchover.")
	WaitConfirmation = phrase("wait-confirmation",
		"group {group} stays on {owner} until {to} is ready: {details}")
	RankUnconfirmed = phrase("rank-unconfirmed",
		"the node has a slow disk, or fails a probe that the owner passes")
)
