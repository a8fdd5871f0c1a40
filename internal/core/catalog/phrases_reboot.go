package catalog

// These phrases describe a group that waits for its rebooting owner.
var (
	WaitReboot = phraseWithRemedy("wait-reboot",
		"group {group} waits for the reboot of {node}, because only that node has the current {paths}",
		"Wait until {node} is back. If it is not back at {until:time}, the group starts on another member without those files. To "+
			"start it there now, run `hactl switchover {group} --allow-older`.")
	AssignedAfterReboot = phrase("assigned-after-reboot",
		"group {group} starts on {to} again, which has finished its reboot")
	CauseOwnerRebooted = phraseWithRemedy("cause-owner-rebooted",
		"its owner {node} has shut down for a reboot",
		"Wait until the group has started.")
)
