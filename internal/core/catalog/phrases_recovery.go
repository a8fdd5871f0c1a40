package catalog

import "strings"

// The steps of the recovery policy.
var (
	FailoverAttempt = phrase("failover-attempt", "group {group} fails over to {to}, because {details}")
	RestartOwner    = phrase("restart-owner", "restarting resource {resource} on {owner}, because {details}")
	RestartStandby  = phrase("restart-standby",
		"restarting resource {resource} on the standby {node}, because it keeps failing its probes")
	StartStoppedStandby = phrase("start-stopped-standby",
		"starting resource {resource}, which was stopped manually on {node}, because group {group} runs on no other node")

	AttemptFailing        = phrase("attempt-failing", "the service has been failing since {since:time}")
	AttemptDead           = phrase("attempt-dead", "the service is down, and no other node is more promising")
	AttemptNodeChanged    = phrase("attempt-node-changed", "{node} has new files or has rebooted since the service failed there")
	AttemptDependencyBack = phrase("attempt-dependency-back", "an external dependency is reachable again")
	AttemptUntriedNode    = phrase("attempt-untried-node",
		"the service does not work on {owner}, and has not failed on {node} with its current files")

	CauseStartAfterAttempt = phraseWithRemedy("start-after-attempt",
		"the group is starting on {node}, because it was unavailable on {previous}",
		"Wait until the service has started on {node}. Then find and fix the cause on {previous}.")
	NodeWasUnreachable = phraseWithRemedy("node-was-unreachable",
		"group {group} left {node} at {at:time}, because it could not be reached there[[: {details}]]",
		"Check the firewall and the routes of {node}. After the repair, run `hactl group clear-failure {group} --node {node}`.")
)

// Notes about the next step.
var (
	WaitFailover = phraseWithRemedy("wait-failover",
		"if group {group} has not recovered on {owner} by {at:time}, it moves to {to}",
		"To postpone the move while you repair the service, run `hactl maintenance on --group {group} --for 1h`.")
	WaitOwnerRestart = phraseWithRemedy("wait-owner-restart",
		"if group {group} has not recovered by {at:time}, its service is restarted on {owner}",
		"To postpone the restart while you repair the service, run `hactl maintenance on --group {group} --for 1h`.")
	WaitRetry = phraseWithRemedy("wait-retry",
		"group {group} has failed, and the next attempt to start it is on {to} at {at:time}",
		"After a repair, run `hactl group online {group}`.")
	WaitSharedCause = phraseWithRemedy("wait-shared-cause",
		"group {group} is not restarted or moved before {until:time}, because {details}",
		"Check shared dependencies, such as the database, and recent deployments.")
	NodeFailedRepeatedly = phrase("node-failed-repeatedly",
		"the group has failed repeatedly after a move, so the next attempt on {node} is at {at:time}")
	WaitImpaired = phrase("wait-impaired",
		"resource {resource} is not restarted on {owner}, because it still serves clients")
	WaitMayBeServing = phrase("wait-may-be-serving",
		"group {group} is not restarted or moved, because it may be serving its users")
	WaitNewApplication = phrase("wait-new-application",
		"resource {resource} on {owner} is starting a new version, which gets up to {timeout} (ten times pending_timeout)")
	WaitTurnedOff = phraseWithRemedy("wait-turned-off",
		"group {group} is not restarted or moved automatically, because {key} is set to \"never\"",
		"Fix the cause. If the service has stopped, then run `hactl group online {group}`.")
	WaitRecoverySuppressed = phrase("wait-recovery-suppressed",
		"group {group} is not restarted or moved while maintenance mode is on for {scope}")
)

// nextStepHints repeats those notes in an incident, because the reader of an alert does not see the status.
const nextStepHints = "[[If the group has not recovered by {move_at:time}, it moves to {to}. To postpone the move while you repair the service, run " +
	"`hactl maintenance on --group {group} --for 1h`. ]]" +
	"[[If the group has not recovered by {restart_at:time}, its service is restarted. To postpone the restart while you repair the service, run " +
	"`hactl maintenance on --group {group} --for 1h`. ]]" +
	"[[The cluster tries again on {to} at {retry_at:time}. After a repair, run `hactl group online {group}`. ]]" +
	"[[While the cause is outside the owner, the group is not restarted or moved before {wait_until:time}. ]]" +
	"[[The cluster does not restart or move group {left_running}, because it may be serving its users. ]]" +
	"[[The group is not restarted or moved automatically, because {turned_off} is set to \"never\". ]]"

// NextStepArgs returns the arguments with which an incident states the step that a note announces. It returns nil for any
// other note.
func NextStepArgs(note Message) Args {
	switch note.Code {
	case WaitFailover:
		return Args{"move_at": note.Args["at"], "to": note.Args["to"]}
	case WaitOwnerRestart:
		return Args{"restart_at": note.Args["at"]}
	case WaitRetry:
		return Args{"retry_at": note.Args["at"], "to": note.Args["to"]}
	case WaitSharedCause:
		return Args{"wait_until": note.Args["until"]}
	case WaitMayBeServing:
		return Args{"left_running": note.Args["group"]}
	case WaitTurnedOff:
		return Args{"turned_off": note.Args["key"]}
	}
	return nil
}

// Causes outside the owner.
var (
	StandbyFailsToo = phrase("standby-fails-too", "resource {resource} has failed in the same way on the standby")
	DependencyDown  = phraseWithRemedy("dependency-down", "{details} is unreachable from all members",
		"Check that server and the network to it. The cluster continues by itself when it is reachable again."+
			"[[ It has been unreachable for more than {longer_than}. Is its address still right? If the server was replaced, run "+
			"`hactl config edit` and correct `external_dependencies`.]]")
	DependencyCutOff = phraseWithRemedy("dependency-cut-off", "{details} is unreachable from {nodes}",
		"Check that server, and the firewall, the routes and the name resolution of {nodes}.")
	WaitOwnerConnects = phrase("wait-owner-connects",
		"{node} reaches {details}. Group {group} waits a few seconds to see whether {owner} does so too")
	WaitFileServer       = phrase("wait-file-server", "group {group} is not restarted or moved while {details}")
	StopAwaitsFileServer = phraseWithRemedy("stop-awaits-file-server",
		"resource {resource} on {node} has not exited, and the file server of {directory} does not respond there",
		"Restore the file server, or the connection to it from {node}. A process cannot exit until the server has closed "+
			"its files. The cluster then continues by itself.")
	DependencyAwaited = phraseWithRemedy("dependency-awaited", "resource {resource} on {node} is waiting for {details}",
		"Check whether that server responds to queries. If it does, the service may hold dead connections, which a "+
			"socket timeout in its driver prevents. "+restartStep("To close them"))
	CauseThreadsWait = phraseWithRemedy("threads-wait", "resource {resource} on {node} is running, but does not respond[[: {details}]]",
		"Check the server or the lock for which its threads are waiting. The diagnostics in `hactl why` show where they wait. "+
			rescueSteps("If you cannot end the wait"))
	OnlyOwnerCutOff = phraseWithRemedy("only-owner-cut-off", "{details} is unreachable from {owner}, but {node} reaches it",
		"Check the firewall, the routes and the name resolution of {owner}. If users get errors, run "+
			"`hactl group move {group} --to {node}`.")
	DependencyReturned = phraseWithRemedy("dependency-returned", "{details} was unreachable until {at:time}",
		"Wait until the service has reconnected. "+restartStep("If users still get errors after a minute")+"Then find out why that server was unreachable.")

	DependencyDatabase   = phrase("dependency-database", "the database at {endpoint}")
	DependencyDirectory  = phrase("dependency-directory", "the directory server at {endpoint}")
	DependencyFileServer = phrase("dependency-file-server", "the file server of {endpoint}")
	DependencyOther      = phrase("dependency-other", "the dependency at {endpoint}")
)

// NameDependency describes an external dependency, given as HOST:PORT, by what usually listens on its port. A path
// stands for its file server.
func NameDependency(endpoint string) Message {
	if strings.ContainsAny(endpoint, `/\`) {
		return New(DependencyFileServer, "endpoint", endpoint)
	}

	code := DependencyOther
	switch endpoint[strings.LastIndex(endpoint, ":")+1:] {
	case "1433", "1521", "3306", "5432", "6432", "27017", "50000": // SQL Server, Oracle, MySQL, PostgreSQL, PgBouncer, MongoDB, Db2
		code = DependencyDatabase
	case "389", "636", "3268", "3269":
		code = DependencyDirectory
	}
	return New(code, "endpoint", endpoint)
}
