package catalog

import "time"

// This file has the incidents about what Tomcat logs about its sessions. A failure to save or load them is informational,
// because the loss is over and the cluster can still fail over.

const serializationRemedy = "If the error names a class of the application, ask the application's developers to make the objects in a session " +
	"serializable and compatible between versions."

// earlyKillRemedy comes first, because Tomcat's error about a truncated file names a class too.
const earlyKillRemedy = "If the service has a stop script that calls Tomcat's shutdown script, make it wait until Tomcat has exited. " +
	"Otherwise Tomcat is killed while it saves the sessions. "

var SessionSaveFailed = incidentKind(Kind{
	Code: "session-save-failed", EventID: 3360, Severity: Info, Category: CategoryResource,
	Description: "Tomcat has logged in the last 10 minutes that it could not save sessions. Users may have to log in again.",
	Summary:     "Tomcat could not save all sessions on {node}",
	Resolved:    "Tomcat on {node} has logged no further failure to save sessions",
	Cause:       "The log of resource {resource} reports: {error}.",
	Remedy:      "Check Tomcat's log and the free disk space on {node}. " + earlyKillRemedy + serializationRemedy,
})

var SessionLoadFailed = incidentKind(Kind{
	Code: "session-load-failed", EventID: 3361, Severity: Info, Category: CategoryResource,
	Description: "Tomcat has logged in the last 10 minutes that it could not load saved sessions. Tomcat stops reading a " +
		"file at the first bad session, so other users may also have to log in again.",
	Summary:  "Tomcat could not load all saved sessions on {node}",
	Resolved: "Tomcat on {node} has logged no further failure to load sessions",
	Cause:    "The log of resource {resource} reports: {error}.",
	Remedy:   "Check Tomcat's log on {node}. " + earlyKillRemedy + serializationRemedy,
})

var SessionReplicationFailed = incidentKind(Kind{
	Code: "session-replication-failed", EventID: 3362, Severity: Warning, Category: CategoryResource,
	Description: "Tomcat has logged in the last 10 minutes that it could not replicate sessions. Users may have to log in " +
		"again after a switchover or a failover.",
	Summary:     "Tomcat could not replicate all sessions on {node}",
	Resolved:    "Tomcat on {node} has logged no further failure to replicate sessions",
	Cause:       "The log of resource {resource} reports: {error}.",
	Remedy:      "Check Tomcat's log on {node}. " + serializationRemedy,
	NotifyAfter: time.Minute, ExpectedInMaintenance: true,
})

var SessionsNotReplicated = incidentKind(Kind{
	Code: "sessions-not-replicated", EventID: 3363, Severity: Warning, Category: CategoryStandby,
	Description: "The Tomcats of the owner and of a hot standby are configured to replicate their sessions, but cannot. The standby " +
		"can still take over, and planned moves are not refused, but all users must then log in again.",
	Summary:  "the sessions of group {group} are not replicated to {node}, so a move would log out all users",
	Resolved: "the replication of group {group} to {node} is no longer known to be broken",
	Cause:    "A firewall, the <Cluster> element, the key or the version of Tomcat keeps the Tomcats apart.",
	Remedy:   "Follow the advice of `hactl status`, which names the cause.",
	// A snapshot interrupts the connections for a moment, and a patch night passes through two versions of Tomcat.
	RaiseAfter: 30 * time.Second, NotifyAfter: 15 * time.Minute, ResolveAfter: 30 * time.Second, ExpectedInMaintenance: true,
})

const restartForSessions = "Then restart Tomcat on the standby, so that it gets the existing sessions."

// These are the results of cluster.FindReplicationFault.
var (
	ReplicationVersionsDiffer = phraseWithRemedy("replication-versions-differ",
		"Tomcat {owner_version} on {owner} and Tomcat {version} on {node} cannot decrypt each other's messages",
		"Some updates of Tomcat change the format of its EncryptInterceptor. Install the same version on all members. "+
			"Users must log in again once, so choose a quiet time for the move.")
	ReplicationNotDecrypted = phraseWithRemedy("replication-not-decrypted",
		"the Tomcats on {owner} and {node} cannot decrypt each other's messages",
		"Give all members the same session.key in catalina.properties, and check that their clocks agree. "+restartForSessions)
	ReplicationPortClosed = phraseWithRemedy("replication-port-closed",
		"node {from} cannot connect to port {port} of {to}, on which Tomcat receives sessions",
		"Allow TCP port {port} from {from} in the firewall of {to}, and check the address of <Receiver> in its server.xml. "+restartForSessions)
	ReplicationWithoutPartner = phraseWithRemedy("replication-without-partner",
		"the Tomcats on {owner} and {node} have no connection to each other at port {port}",
		"Compare the <Cluster> element in server.xml on each member with the output of `hactl config render replication`. "+restartForSessions)

	MoveEndsSessions = phrase("move-ends-sessions", "a move of group {group} to {node} logs out all users, because {details}")
)
