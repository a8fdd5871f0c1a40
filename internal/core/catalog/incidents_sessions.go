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
	Remedy:      "Check Tomcat's log on {node}, and that all members have the same encryption key. " + serializationRemedy,
	NotifyAfter: time.Minute, ExpectedInMaintenance: true,
})
