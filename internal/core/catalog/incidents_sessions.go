package catalog

import "time"

// This file has the incidents about what Tomcat logs about its sessions. A failure to save or load them is informational,
// because the loss is over and the cluster can still fail over.

const serializationRemedy = "If the error names a class, ask the application's developers to make the objects in a session " +
	"serializable and compatible between versions."

var SessionSaveFailed = incidentKind(Kind{
	Code: "session-save-failed", EventID: 3360, Severity: Info, Category: CategoryResource,
	Description: "Tomcat has logged in the last 10 minutes that it could not save sessions. Users may have to log in again.",
	Summary:     "Tomcat could not save all sessions on {node}",
	Resolved:    "Tomcat on {node} has logged no further failure to save sessions",
	Cause:       "The log of resource {resource} reports: {error}.",
	Remedy:      "Check Tomcat's log and the free disk space on {node}. " + serializationRemedy,
})

var SessionLoadFailed = incidentKind(Kind{
	Code: "session-load-failed", EventID: 3361, Severity: Info, Category: CategoryResource,
	Description: "Tomcat has logged in the last 10 minutes that it could not load saved sessions. Tomcat stops reading a " +
		"file at the first bad session, so other users may also have to log in again.",
	Summary:  "Tomcat could not load all saved sessions on {node}",
	Resolved: "Tomcat on {node} has logged no further failure to load sessions",
	Cause:    "The log of resource {resource} reports: {error}.",
	Remedy:   "Check Tomcat's log on {node}. " + serializationRemedy,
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
