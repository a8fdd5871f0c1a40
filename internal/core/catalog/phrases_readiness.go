package catalog

// moveAsideRemedy must not advise a new name in the same place, because Tomcat would deploy that as another application.
const moveAsideRemedy = "On {node}, move the directory {directory} to a place outside its parent directory. Keep it, because it " +
	"may hold uploads or edited files. Tomcat unpacks the WAR file at its next start."

// Reasons why a readiness check of a standby has failed.
var (
	CheckProgramMissing = phraseWithRemedy("check-program-missing",
		"the program {file} does not exist or is not executable",
		"Install {file} on {node}, or correct the unit. The cluster detects the repair automatically.")
	CheckFileMissing = phraseWithRemedy("check-file-missing",
		"the unit needs {file}, which does not exist",
		"Restore {file} on {node}, or correct the unit. The cluster detects the repair automatically.")
	CheckUserMissing = phraseWithRemedy("check-user-missing",
		"the user {user} of the unit does not exist",
		"Correct the name of the user on {node}, or create {user} there. The cluster detects the repair automatically.")
	CheckJavaMissing = phraseWithRemedy("check-java-missing",
		"Java is not installed[[ ({file} does not exist)]]",
		"Install Java on {node}, or correct JAVA_HOME. The cluster detects the repair automatically.")
	CheckJavaFails = phraseWithRemedy("check-java-fails",
		"{file} cannot start[[: {error}]]",
		"Repair or reinstall Java on {node}. The cluster detects the repair automatically.")
	CheckJavaTooOld = phraseWithRemedy("check-java-too-old",
		"its application needs Java {needed}, but Java {version} is installed",
		"Install Java {needed} or later on {node}, and let the service use it. The cluster detects the repair within a minute.")
	CheckCertificateExpired   = phrase("check-certificate-expired", "its TLS certificate expired at {expiry}, whereas that on {from} is valid")
	CheckDirectoryNotWritable = phraseWithRemedy("check-directory-not-writable",
		"the file system of {directory} is full or read-only",
		"Check the disk and the free space on {node}.")
	CheckConfigBroken = phraseWithRemedy("check-config-broken",
		"{file} is not well-formed XML",
		"On {node}, correct {file}, or restore its previous version. The cluster detects the repair automatically.")
	CheckTLSFileUnreadable = phraseWithRemedy("check-tls-file-unreadable",
		"the user {user} cannot read {file}, which Tomcat needs for HTTPS",
		"On {node}, check that {file} exists, and that the user {user} can read the file and enter its directories. "+
			"The cluster detects the repair automatically.")
	CheckPartlyUnpacked = phraseWithRemedy("check-partly-unpacked",
		"the application in {directory} is only partly unpacked ({file} is missing or incomplete)",
		moveAsideRemedy)
	CheckWARHidden = phraseWithRemedy("check-war-hidden",
		"the directory {directory} hides {archive}, and is not a complete copy of it ({file} is missing or differs)",
		moveAsideRemedy+" If the directory is the right version, remove {archive} on every member instead.")
	CheckWelcomePage = phraseWithRemedy("check-welcome-page",
		"the welcome page of Tomcat's package in {directory} hides {archive}",
		"Run `hactl sync`, which replaces that page with the application.")
	CheckPortTaken = phraseWithRemedy("check-port-taken",
		"another program, {program} (process {pid}), listens on port {port}",
		"On {node}, move {program} to another port, or stop it if you do not need it.")
	CheckTimedOut = phraseWithRemedy("check-timed-out",
		"the files of the service cannot be checked: {error}",
		"Check that the service manager, the disks and the network file systems of {node} respond.")
	CheckStatusFails = phraseWithRemedy("check-status-fails",
		"the state of the service is unknown: {error}",
		"Check that the service manager or the status command responds on {node}.")
	CheckNetworkLost = phraseWithRemedy("check-network-lost",
		"the client network is unreachable: no other machine responds on interface {interface}",
		"Check the switch port, the VLAN or the virtual network of interface {interface} on {node}.")
)

// These phrases describe the readiness of a standby as a whole.
var (
	NodeFailsCheck = phrase("node-fails-check",
		"resource {resource} fails a readiness check on {node}[[: {details}]]")
	NodeFailedLastStart = phraseWithRemedy("node-failed-last-start",
		"the last start of resource {resource} on {node} failed at {at:time}[[: {details}]]",
		"Repair the service on {node}. The node is ready again when the files or the configuration of the service "+
			"change. If the cause was elsewhere, run `hactl group clear-failure {group} --node {node}`.")
	StartFailureCleared = phrase("start-failure-cleared",
		"the failed start of group {group}[[ on {node}]] was cleared[[ by {requester}]]")
)
