package catalog

import "time"

// This file has the incidents about mirrored directories, and the reasons why a directory cannot be mirrored. The subject of an
// incident names the directory.

var MirrorStopped = incidentKind(Kind{
	Code: "mirror-stopped", EventID: 1132, Severity: Warning, Category: CategoryStandby,
	Description: "A member cannot send or receive a directory of `mirrored_data`. The service keeps running. The standby keeps " +
		"its last complete copy, but does not take over by itself once that copy is older than `mirror_max_age`.",
	Summary:    "the directory {name} of group {group} cannot be mirrored on {node}",
	Resolved:   "the directory {name} of group {group} is mirrored again",
	Cause:      "The member cannot read or write the directory.",
	Remedy:     "Run `journalctl -u had` on {node} to see the error, and check the directory and its disk.",
	RaiseAfter: 10 * time.Second, NotifyAfter: time.Minute, ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

var MirrorBehind = incidentKind(Kind{
	Code: "mirror-behind", EventID: 1133, Severity: Warning, Category: CategoryStandby,
	Description: "The files in a directory of `mirrored_data` have changed without a pause for 15 minutes, so the standby has no " +
		"recent copy. A switchover still loses nothing. If the owner is lost, the group waits for the owner or for an administrator.",
	Summary:  "the standby's copy of {name} of group {group} is not recent",
	Resolved: "the standby's copy of {name} of group {group} is recent again",
	Cause:    "The files change faster than they can be copied.[[ The busiest file is {file}.]]",
	Remedy: "[[Only if each member can create these files again, as for a log or an index, run `hactl group data {group} --local {local}`. ]]" +
		"To keep a busy database, move it to your database server, or use a faster disk and network.",
	RaiseAfter: 14 * time.Minute, ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

var FilesSetAside = incidentKind(Kind{
	Code: "files-set-aside", EventID: 1134, Severity: Warning, Category: CategoryFailover,
	Description: "A member had files in a directory of `mirrored_data` that the current owner lacks, or has in another version. " +
		"They are usually the last writes before a crash. The cluster has moved them to another directory, and never deletes them.",
	Summary:  "files of {name} that only {node} had were set aside",
	Resolved: "the files of {name} that were set aside on {node} have been removed",
	Cause:    "Users of group {group} do not have these files, or have other versions of them ({count} in all): {files}.",
	Remedy: "Check the files in {lost} on {node}. Copy those that users need to {name} on the owner, as the service's user. " +
		"A file that already exists there may be newer, so compare the two first. Never copy a single file of a database. " +
		"Then run `rm -r {lost}` on {node}.",
	ResolveAfter: 10 * time.Second,
})

var MirrorIncomplete = incidentKind(Kind{
	Code: "mirror-lacks-files", EventID: 1135, Severity: Warning, Category: CategorySystem,
	Description: "A directory of `mirrored_data` contains a mount, a directory of another user, or a file that the service's user " +
		"cannot read. The standby lacks these files, so planned moves are refused. A failover is still possible.",
	Summary:    "some files in {name} of group {group} on {node} are not mirrored",
	Resolved:   "all files in {name} of group {group} are mirrored again",
	Cause:      "The mirror runs as the service's user.",
	Remedy:     "Give the files to the service's user.",
	RaiseAfter: 10 * time.Second, NotifyAfter: setupGrace, ResolveAfter: recheckTime,
})

var MirrorChangesAccess = incidentKind(Kind{
	Code: "mirror-changes-access", EventID: 1136, Severity: Warning, Category: CategorySystem,
	Description: "Files in a directory of `mirrored_data` have an ACL, or a group to which the service's user does not belong. Their " +
		"copies lack that ACL or group, so another program, such as Apache, may be unable to read them after a move.",
	Summary:    "the copies of some files in {name} of group {group} have other permissions",
	Resolved:   "the files in {name} of group {group} keep their permissions again",
	Cause:      "The copy lacks the group or the ACL of {files}.",
	Remedy:     "Add the service's user to the group of these files on both members. Replace each ACL by such a group.",
	RaiseAfter: time.Minute, ResolveAfter: recheckTime,
})

// Reasons why a directory cannot be mirrored on a member.
var (
	MirrorNeedsLinux = phraseWithRemedy("mirror-needs-linux",
		"directories can be mirrored only on Linux",
		"Put the files on a file share, and declare the directory as shared.")
	MirrorOnShare = phraseWithRemedy("mirror-on-share",
		"the directory {path} is on a network file system ({type})",
		"If all members mount that file system, declare the directory as shared instead.")
	MirrorUnmounted = phraseWithRemedy("mirror-unmounted",
		"a file system at or above {path} is not mounted",
		"Run `mount -a` on {node}, and correct the error that the command prints.")
	MirrorBehindLink = phraseWithRemedy("mirror-behind-link",
		"the path {path} leads through {link}, which is not a directory but a symbolic link or a file",
		"Declare the real path of the directory instead[[, which is {real}]]. The application can keep using a link.")
	MirrorWrongOwner = phraseWithRemedy("mirror-wrong-owner",
		"the directory {path} does not belong to the user of a service that runs only on the owner",
		"Check the path. The service's user must own the directory, and must be in /etc/passwd.[[ If the path is right, run `chown {user}: {quoted}` on {node}.]]")
	MirrorNoAttributes = phraseWithRemedy("mirror-no-attributes",
		"the file system of {path} does not support extended attributes",
		"Move the directory to a file system such as ext4 or XFS.")
	MirrorHomeForeign = phraseWithRemedy("mirror-home-foreign",
		"the path {home} is not a directory that only root can enter",
		"If you have changed its owner or its mode, run `chown -h root: {home}` and `chmod 700 {home}` on {node}. Otherwise move it away.")
	MirrorHasApplication = phraseWithRemedy("mirror-has-application",
		"the directory {path} contains {application}, which a deployment changes on each member",
		"Mirror only the subdirectories that hold data.")
	MirrorDiskFull = phraseWithRemedy("mirror-disk-full",
		"the disk of {path} has too little free space",
		"Free space on {node}, or enlarge the disk. The mirror leaves 1 GB free, or a tenth of a small disk.")
	MirrorTooLarge = phraseWithRemedy("mirror-too-large",
		"the directory {path} has more than {files} files, {directories} directories or {unreadable} unreadable files",
		"Declare the subdirectories that users do not need as local, or put the files on a file share.")
	MirrorLacksWatches = phraseWithRemedy("mirror-lacks-watches",
		"the service's user cannot watch all directories below {path} for changes",
		"Raise fs.inotify.max_user_watches and fs.inotify.max_user_instances with `sysctl` on {node}.")
	MirrorFailed       = phrase("mirror-failed", "copying {path} has failed: {error}")
	MirrorDisconnected = phrase("mirror-disconnected", "the two members are not connected")
	MirrorNotAccepted  = phrase("mirror-not-accepted", "node {node} does not accept files now[[, because {details}]]")
	MirrorLeavesOut    = phraseWithRemedy("mirror-leaves-out",
		"the mirror cannot copy these files of {path} ({count} in all): {files}",
		"[[To give them to the service's user, run `chown -R {user} {repairable}` and `runuser -u {user} -- chmod -R u+rX {repairable}` on the owner. ]]"+
			"[[A mount is never mirrored. If each member has its own files there, run `hactl group data {group} --local {mount}`. ]]"+
			"Remove the files that the service does not need.")
)

// These phrases describe the standby's copy in the status.
var (
	MirrorCurrent   = phrase("mirror-current", "the copy of {path} on {node} is complete[[, and {age} behind]]")
	MirrorFirstCopy = phrase("mirror-first-copy", "the first copy of {path} to {node} is not complete[[: {copied} of {total} are copied]][[, and about {left} remain]]")
	MirrorUnknown   = phrase("mirror-unknown", "the state of the copy of {path} on {node} is unknown")
)

// These phrases describe `hactl switchover --allow-data-loss`.
var (
	DataLossAccepted    = phrase("data-loss-accepted", "group {group} continues with the files that {node} has now")
	DataLossEffect      = phrase("data-loss-effect", "users lose the changes that {node} lacks. The other member sets those files aside when it is up")
	DataLossIfPassFails = phrase("data-loss-if-copy-fails", "the cluster first tries to copy the last changes. If that fails, users lose them, and "+
		"{owner} sets those files aside")
)
