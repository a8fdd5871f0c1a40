package catalog

const (
	acceptCopyCommand = "run `hactl switchover {group} --to {node} --allow-data-loss`."
	acceptCopyRemedy  = "To continue with the files that {node} has now, " + acceptCopyCommand
	// acceptPartialCopyRemedy names the loss, because it is also shown during a normal first copy, when waiting is better.
	acceptPartialCopyRemedy = "Only if you accept the loss of the files that {node} lacks, " + acceptCopyCommand
)

// These phrases say why a member's copy of a mirrored directory does not let it take a group.
var (
	CopyNotRead = phraseWithRemedy("copy-not-read",
		"node {node} has not reported on the mirrored directory {path} yet",
		"Wait a few seconds.")
	CopyDiskUnmounted = phraseWithRemedy("copy-disk-unmounted",
		"the file system of the mirrored directory {path} is not mounted on {node}",
		"Mount the file system on {node}.")
	CopyDiskFailed = phraseWithRemedy("copy-disk-failed",
		"the file system of the mirrored directory {path} has failed on {node}",
		"Check the disk and the kernel log of {node}.")
	CopyIncomplete = phraseWithRemedy("copy-incomplete",
		"node {node} has no complete copy of {path}",
		"Wait for the copy, which continues while the group runs on the other member. "+acceptPartialCopyRemedy)
	CopyNotChosen = phraseWithRemedy("copy-not-chosen",
		"the files of {path} must first be copied from {source} to {node}",
		"Wait until the group runs on {source} and the copy is complete. "+acceptPartialCopyRemedy)
	CopyCatchingUp = phraseWithRemedy("copy-catching-up",
		"the copy of {path} on {node} has not caught up yet[[ (about {duration} left)]]",
		"Wait until the copy has caught up. "+acceptPartialCopyRemedy)
	CopyBlocked       = phrase("copy-blocked", "node {node} cannot mirror {path}")
	CopyBeingCompared = phraseWithRemedy("copy-being-compared",
		"the copy of {path} on {node} is being compared with the owner's files",
		"Wait until the comparison has finished, and try again.")
	CopyForeignWriter = phraseWithRemedy("copy-foreign-writer",
		"a process outside the service is writing to {path} on {owner}: {process}",
		"Wait until that process has finished, or stop it.")
	CopyLagging = phraseWithRemedy("copy-lagging",
		"the copy of {path} on {node} is more than {limit} behind, so the group would not fail over by itself",
		"Run `hactl status` to see what delays the copy.")
	CopyNotExact = phraseWithRemedy("copy-may-lack-changes",
		"the copy of {path} on {node} may lack the latest changes of {owner}[[ (it is {age} old)]]",
		"Let the group start on {owner}. "+acceptCopyRemedy)
	CopyTooOld = phraseWithRemedy("copy-too-old",
		"the copy of {path} on {node} lacks the changes that {owner} made in its last {age}, and mirror_max_age is {limit}",
		"Bring {owner} back to keep all files. "+acceptCopyRemedy)
	CopyAgeUnknown = phraseWithRemedy("copy-age-unknown",
		"the copy of {path} on {node} is of unknown age, so it may lack changes of {owner}",
		"Bring {owner} back to keep all files. "+acceptCopyRemedy)
	CopyWentBack = phraseWithRemedy("copy-went-back",
		"the directory {path} on {node} is older than it was before, as after the restore of a snapshot[[, and {other} has newer files]]",
		"Choose the files to keep. "+acceptCopyRemedy+
			"[[ To continue with the newer files, run `hactl switchover {group} --to {other} --allow-data-loss`.]]")
	CopyReplaced = phraseWithRemedy("copy-replaced",
		"the mirrored directory {path} is missing or was replaced on {node}, where the group ran last",
		"Put the original directory back. If it is intact, its record in .had-mirror was removed, and choosing {owner} loses nothing. "+acceptCopyRemedy+
			"[[ To continue with the copy on {other}, run `hactl switchover {group} --to {other} --allow-data-loss`.]]")
	CopyPassFailed = phraseWithRemedy("copy-failed-in-move",
		"the last changes could not be copied to {node} during the previous attempt, and the next one is at {at:time}",
		"Run `hactl events` to see the cause. To try again now, run `hactl switchover {group} --to {node}`.")
)

// These phrases explain the decisions about a group with mirrored directories.
var (
	MirrorChanged = phrase("mirror-changed",
		"the mirrored directories of group {group} have changed in the meantime")
	MirrorNotDeclared = phraseWithRemedy("mirror-not-declared",
		"group {group} has no mirrored directory",
		"Repeat the command without --allow-data-loss.")
	WaitCopy = phrase("wait-copy",
		"group {group} cannot start on {owner}")
	WaitCopyReport = phraseWithRemedy("wait-copy-report",
		"group {group} waits up to {duration} for {node}, which may have newer files than {owner}",
		"Wait, or start {node}.")
	WaitRebootForCopy = phraseWithRemedy("wait-reboot-for-copy",
		"group {group} waits for the reboot of {node}, because only that node has the latest changes of {paths}",
		"Wait until {node} is back. If it is not back at {until:time}, the group starts on the other member if that has a recent copy. "+
			"To start it there now, run `hactl switchover {group} --to {other} --allow-data-loss`.")
	MoveToCopy = phrase("move-to-copy",
		"group {group} moves to {to}, because it cannot use the mirrored files on {owner}")
	StartsOnRecentCopy = phrase("starts-on-recent-copy",
		"node {node} has the files of {paths} as they were at {at:time}, and lacks later changes of {owner}")
	FinalPassFailed = phrase("last-changes-not-copied",
		"the last changes of {path} could not be copied from {owner}")
	CopyAccepted = phrase("copy-accepted",
		"an administrator has allowed data loss: group {group} continues with the files that {node} has in {paths}")
	CopyAge = phrase("copy-age",
		"the copy of {path} on {node} is {age} old")
	CopyAgeNotKnown = phrase("copy-age-not-known",
		"the copy of {path} on {node} is of unknown age")
	CopyAgeIncomplete = phrase("copy-age-incomplete",
		"the directory {path} on {node} is not known to be a complete copy")
)
