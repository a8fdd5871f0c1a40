package catalog

import "time"

// This file has the incident and the phrases of planned moves to a member with older files (L6).

var MoveBlocked = incidentKind(Kind{
	Code: "move-blocked", EventID: 1112, Severity: Warning, Category: CategorySystem,
	Description: "A patch turn, a failback or another planned move waits, because users would get an older version, setting " +
		"or certificate, because the files cannot be compared, or because the owner has undeclared data. It continues when the other " +
		"member is known to have the files, or when the directory is declared. A failover is still possible.",
	Summary:  "a patch or planned move of group {group} waits, because only {node} is known to have the latest files",
	Resolved: "no patch or planned move of group {group} waits for the files of {node} any more",
	Cause:    "A file was changed only on {node}.",
	Remedy:   "Run `hactl sync` to copy the files. On Windows, copy the files that `hactl config drift` lists manually.",
	// The delay covers the new comparison that follows an election.
	ResolveAfter: 30 * time.Second,
})

const (
	olderFileList    = "{files}[[ and {more} more]][[ (the latest comparison has failed: {error})]]"
	olderFilesRemedy = restartFirstRemedy + ownFileRemedy + "[[Run `hactl sync {sync_args}` to copy from {from}. ]]" +
		"[[Run `hactl sync` to copy the files from {source_owner}. ]][[Run `hactl sync --from {source}` to copy the files. ]]" +
		"[[Copy {files} from {copy_from} to {node}, or repeat the change there. `hactl config drift` lists all differences. ]]" +
		settingRemedy + manualRemedy

	// A copy is the likely remedy for a change, but not for a file that may always have differed. See cluster.FileAdvice.
	ownFileRemedy = "[[If each member needs its own {own_file}, run `hactl group exclude {group} {own_file}`. ]]" +
		"[[If all members need the same file, run `hactl sync {replace_args}`. ]]" +
		"[[If all members need the file that only {only_on} has, run `hactl sync --from {only_on} {only_path}`. ]]"
	settingRemedy = "[[If {setting} differs on purpose, run `hactl group exclude {group} {setting}` instead. ]]"

	// These remedies are for the files that the command leaves out.
	replicationRemedy = "To set up session replication on {render_on}, run `hactl config render replication --group {group} --write {render_dir}` " +
		"there, with the variable HACTL_SESSION_KEY set to session.key from catalina.properties of the other member. If the service " +
		"runs there, then run `hactl resource restart {render_resource} --node {render_on}`."
	editRemedy = "[[" + replicationRemedy + " ]][[A sync cannot copy {edit_file}, because it has per-node values. Change {edit_values} on {node} manually, as " +
		"`hactl config drift --values {edit_file}` shows, and restart the service if it runs there. ]]" +
		"[[A sync cannot copy the certificates that were imported into {trust_store}. Run " +
		"`hactl config drift`, which shows how to add them, normally with keytool. ]]"
	mountRemedy  = "Mount {mount} on {mount_on}, which lacks the files in that directory. If that directory is no share, remove the files on {node} manually."
	manualRemedy = editRemedy + "[[" + mountRemedy + " ]][[Decide separately for {left_out}, as `hactl config drift` shows. ]]"
)

var (
	NodeHasOlderFiles = phraseWithRemedy("node-has-older-files",
		"node {node} lacks changes that {from} has: "+olderFileList, olderFilesRemedy)
	NodeHasOtherFiles = phraseWithRemedy("node-has-other-files",
		"files differ between {node} and {from}, and it is unknown which are newer: "+olderFileList, olderFilesRemedy)
	NodeFailedWithFiles = phraseWithRemedy("node-failed-with-files",
		"[[{details}; ]]group {group} has failed on {node}[[, and these files differ there: {files}]][[ and {more} more]]",
		"Do not copy these files from {node}. Run `hactl config drift --values` to see the differences, and correct or undo "+
			"the change on {node}.")
	NodeHasExpiredCertificate = phraseWithRemedy("node-has-expired-certificate",
		"a certificate has expired on {node}, but not on {from}: "+olderFileList, olderFilesRemedy)
	NodeRunsOlderFiles = phraseWithRemedy("node-runs-older-files",
		"resource {resource} has not restarted on {node} since these files changed: "+olderFileList,
		"Run `hactl resource restart {resource} --node {node}`.")
	NodeLacksReplication = phraseWithRemedy("node-lacks-replication",
		"node {render_on} lacks the settings for session replication", replicationRemedy)
	SourceLacksMount = phraseWithRemedy("source-lacks-mount",
		"no file below {mount} is removed or replaced on {node}, because {mount_on} has mounted nothing there", mountRemedy)
	OlderFilesAwaitUpdate = phraseWithRemedy("older-files-await-update", "{details}",
		"Wait until the update of {node} has finished.")
	OlderFilesAwaitComparison = phraseWithRemedy("older-files-await-comparison", "{details}",
		"Wait until the members have compared their files again.")
	RankHasOlderFiles = phrase("rank-has-older-files",
		"the node may have older files than the owner")

	MoveToOlderFiles = phrase("move-to-older-files",
		"the users of group {group} could get older files, because {details}")
	WaitOlderFiles = phrase("wait-older-files",
		"group {group} stays on {owner}, because {details}")
	RestartStaysOnOwner = phrase("restart-stays-on-owner",
		"group {group} stays on {owner} during the restart, because {details}")

	MoveComparisonPending = phrase("move-comparison-pending",
		"the members are comparing their files")
	MoveFilesBeingRead = phrase("move-files-being-read",
		"{node} is reading its files for the comparison[[ ({megabytes} MB so far)]]")
	MoveFilesReadSlowly = phraseWithRemedy("move-files-read-slowly",
		"{node} has been reading its files for several minutes, so they are not compared yet",
		"Check the disk of {node}. Only if you know that the members have the same files, repeat the command with "+
			"--allow-older.")
	MoveFilesOmitted = phrase("move-files-omitted",
		"not compared between {from} and {node}: {files}")
	NodeFilesUnknown = phraseWithRemedy("node-files-unknown",
		"the files of {node} and {from} could not be compared: {error}",
		"Run `hactl config drift` to try the comparison again. Only if you know that the members have the same files, repeat "+
			"the command with --allow-older.")
	MoveFilesNotCompared = phrase("move-files-not-compared",
		"cannot check whether {node} has older files than {from}: {error}")
	// MoveComparisonNeedsUpgrade occurs only in stored events.
	MoveComparisonNeedsUpgrade = phrase("move-comparison-needs-upgrade",
		"cannot check whether {node} has older files than {from} until both nodes run had 2.1 or later")
)
