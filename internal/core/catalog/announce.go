package catalog

import "time"

const announceRemedy = "Correct the command, its permissions or its network access on {node}. The cluster keeps " +
	"retrying, and the service keeps running."

var AnnounceFailed = incidentKind(Kind{
	Code: "announce-failed", EventID: 3520, Severity: Warning, Category: CategorySystem,
	Description: "The `announce` command of a group, which directs the clients to the owner, fails there. If the command " +
		"has succeeded on this owner before, clients are not affected, but the next failover may not reach them. " +
		"Otherwise the group is also reported as down. The group does not move because of this incident.",
	Summary:     "the announce command of group {group} fails on {node}",
	Resolved:    "the announce command of group {group} no longer fails on {node}",
	Cause:       "The command has exited with an error, or has not finished within `announce_timeout`.",
	Remedy:      announceRemedy,
	NotifyAfter: time.Minute, ExpectedInMaintenance: true,
})

// These phrases describe the state of an announce command.
var (
	CauseAnnounceFailed = phraseWithRemedy("announce-has-failed", "the announce command failed on {node}: {details}",
		announceRemedy)
	CauseAnnouncePending = phraseWithRemedy("announce-pending",
		"clients are directed to {node} only when the announce command has succeeded there",
		"Check the log of had on {node} for failures of the announce command.")
	AnnounceTimedOut = phrase("announce-timed-out", "the command did not finish within {timeout} and was killed")
)
