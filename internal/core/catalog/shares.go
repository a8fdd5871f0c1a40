package catalog

var SharedDataUnusable = incidentKind(Kind{
	Code: "shared-data-unusable", EventID: 3350, Severity: Warning, Category: CategorySystem,
	Description: "A directory of `shared_data` is not mounted or does not respond on the owner of its group, or the " +
		"service cannot write to it.",
	Summary:     "the shared directory {name} of group {group} is not usable on {node}",
	Resolved:    "the problem with the shared directory {name} on {node} has ended",
	Cause:       "The directory is not mounted or not writable.",
	Remedy:      "Check the mount and the permissions of {name} on {node}.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

var MountPointUnprotected = incidentKind(Kind{
	Code: "mount-point-unprotected", EventID: 3351, Severity: Warning, Category: CategorySystem,
	Description: "The share for a directory of `shared_data` is mounted below a directory that a user other than root can change. " +
		"That user could redirect the mount to any other directory. The service keeps using the share, but `had` does not mount it again.",
	Summary:     "the share for {name} of group {group} is mounted in an unsafe place on {node}",
	Resolved:    "the share for {name} is no longer mounted in an unsafe place on {node}",
	Cause:       "A user other than root can replace the mount point, so the cluster does not mount the share.",
	Remedy:      "Mount the share directly below /srv, as described in \"Your application's files\" in the manual.",
	NotifyAfter: setupGrace, ResolveAfter: recheckTime, ExpectedInMaintenance: true,
})

// Reasons why a member cannot use a data directory.
var (
	DataDirectoryMissing = phraseWithRemedy("data-directory-missing",
		"the directory {directory} does not exist",
		"Correct the path, or create the directory on {node}.")
	ShareIsLocal = phraseWithRemedy("share-is-local",
		"the directory {directory} is on a local disk, not on a mounted share",
		"Mount the share on {node}, and check that /etc/fstab lists it. A mount hides the local files, so first move any that you "+
			"need, as described in \"Your application's files\" in the manual.")
	ShareBehindLink = phraseWithRemedy("share-behind-link",
		"the path {directory} contains a symbolic link that a user other than root can change",
		"Declare the path that `realpath {directory}` prints on {node} instead. The application can keep using the link.")
	ShareInUnprotectedDir = phraseWithRemedy("share-in-unprotected-directory",
		"a user other than root can replace the mount point {mount}, so the cluster does not mount a share there",
		"Mount the share directly below /srv, such as on /srv/uploads, and declare that directory instead. The application can "+
			"reach it through a symbolic link. See \"Your application's files\" in the manual.")
	ShareNotMounted = phraseWithRemedy("share-not-mounted",
		"the share for {directory} is not mounted",
		"Run `mount {mount}` on {node}, and correct the error that the command prints.")
	ShareNoResponse = phraseWithRemedy("share-no-response",
		"the shared directory {directory} does not respond[[ ({error})]]",
		"Check the file server, and the network between {node} and the file server.")
	ShareReadOnly = phraseWithRemedy("share-read-only",
		"the shared directory {directory} is on a read-only file system",
		"Check the mount options on {node} and the export options on the file server.")
	ShareRestricted = phraseWithRemedy("share-restricted",
		"the setting {setting} of unit {unit} forbids writing to {directory}",
		"Run `systemctl edit {unit}` on {node}, and add ReadWritePaths={path} under [Service]. A running service gets the setting at its next start.")
	ShareDenied = phraseWithRemedy("share-denied",
		"the user {user} cannot write to {directory}",
		"Give the user {user} write access to the directory, and check that `id {user}` prints the same numbers on all members.")
	ShareNeedsRestart = phraseWithRemedy("share-needs-restart",
		"the running unit {unit} has no write access to the share at {directory}",
		"When users can be interrupted, run `systemctl restart {unit}` on {node}, so that the service gets the current mounts "+
			"and unit settings.")
	ShareHidesOpenFiles = phraseWithRemedy("share-hides-open-files",
		"the running unit {unit} still uses local files in {directory}, which it opened for writing before the share was mounted",
		"The share does not get the changes to these files. When users can be interrupted, stop the service on {node}, and unmount the share to see them. Then move "+
			"those that you need, as described in \"Your application's files\" in the manual.")
	ShareDiffers = phraseWithRemedy("share-differs",
		"the directory {directory} is not the same storage as on {peer}, which does not see a test file from {member}",
		"Compare the output of `findmnt -T {directory}` on {member} and {peer}, and mount the same share on both members.")
	ShareInApplication = phraseWithRemedy("share-in-application",
		"the directory {directory} is inside {application}, which Tomcat deletes with all its files when the WAR file changes",
		"Move the files out of the application, as described in \"Your application's files\" in the manual.")
	RanWithoutShare = phraseWithRemedy("ran-without-share",
		"was running while the share for {directory} was not mounted",
		"Check whether the service has left files in the local directory below the mount point.")
)
