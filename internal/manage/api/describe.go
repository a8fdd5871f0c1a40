package api

import (
	"cmp"
	"slices"
	"strings"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// MaintenanceOffCommand returns the hactl command that turns m off.
func MaintenanceOffCommand(m cluster.Maintenance) string {
	return "hactl maintenance off " + m.Scope.Flags()
}

// MaintenanceNote states the scope, expiry and reason of m. Its remedy says how to turn it off.
func MaintenanceNote(m cluster.Maintenance) catalog.Message {
	return catalog.New(catalog.NoteMaintenance, "scope", m.Scope, "until", m.Until, "reason", m.Reason,
		"command", MaintenanceOffCommand(m))
}

// DescribeEvent returns the event with a message in its reason, and with its subject. The event of an incident is stored
// without the former, and that of maintenance mode without the latter. formatTime may be nil.
func DescribeEvent(e cluster.Event, formatTime catalog.TimeFormat) cluster.Event {
	if changesMaintenance(e) {
		e.Group, e.Node = e.Reason.Message.Args["group"], e.Reason.Message.Args["node"]
	}
	if e.Incident == nil {
		return e
	}
	in := e.Incident.Incident.Describe(e.Time, formatTime)
	switch {
	case e.Incident.Transition == incident.Alerted:
		e.Reason.Message = catalog.New(catalog.IncidentAlerted, "summary", in.Summary)
	case e.Incident.Transition == incident.Opened:
		e.Reason.Message = catalog.New(catalog.IncidentOpened, "summary", in.Summary)
	case in.Downtime > 0:
		e.Reason.Message = catalog.New(catalog.IncidentResolved, "summary", in.Resolution, "downtime", in.Downtime)
	default:
		e.Reason.Message = catalog.New(catalog.IncidentResolved, "summary", in.Resolution)
	}
	return e
}

func changesMaintenance(e cluster.Event) bool {
	return e.Kind == string(cluster.CmdMaintenance) || e.Kind == string(cluster.CmdEndMaintenance)
}

// AffectsWholeCluster reports whether a described event concerns every group and node, so that a filter by name keeps it.
func AffectsWholeCluster(e cluster.Event) bool {
	return EventCode(e) == string(catalog.QuorumLost) || changesMaintenance(e) && e.Group == "" && e.Node == ""
}

// EventCode returns the code of an incident, or else the rule behind the event.
func EventCode(ev cluster.Event) string {
	if ev.Incident != nil {
		return string(ev.Incident.Incident.Code)
	}
	return cmp.Or(string(ev.Reason.Rule), ev.Kind)
}

// EventSeverity returns the severity of an incident, also for its end. Other events are warnings if they record a
// failure or a drastic measure.
func EventSeverity(ev cluster.Event) catalog.Severity {
	if ev.Incident != nil {
		return ev.Incident.Incident.Kind().Severity
	}
	switch ev.Reason.Rule {
	case cluster.RuleFailover, cluster.RuleNodeLost, cluster.RuleEscalation, cluster.RuleFence, cluster.RuleFenced,
		cluster.RuleFenceFailed, cluster.RuleQuorumForce:
		return catalog.Warning
	}
	if ev.Kind == string(cluster.CmdRestart) {
		return catalog.Warning
	}
	return catalog.Info
}

// IsCompletedRelease reports whether ev starts a change of owner that one of the later events completes.
func IsCompletedRelease(ev cluster.Event, later []cluster.Event) bool {
	return ev.Kind == string(cluster.CmdRelease) &&
		slices.ContainsFunc(later, func(e cluster.Event) bool { return e.Group == ev.Group && e.ChangesOwner() })
}

// DescribeTurn describes the progress of one node in a rolling run.
func DescribeTurn(t cluster.RollingTurn) string {
	switch t.Step {
	case cluster.RollingWaiting:
		return t.Node + " is next"
	case cluster.RollingFree:
		return t.Node + " is ready for the command"
	case cluster.RollingRunning:
		return "the command is running for " + t.Node
	case cluster.RollingRan:
		return "the command for " + t.Node + " has finished"
	case cluster.RollingFailed:
		return t.Node + " has failed"
	}
	return t.Node + " is " + string(t.Step)
}

// shellSafe lists the characters that need no quoting. It includes braces because placeholders such as {node}
// are replaced before a shell sees them.
const shellSafe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+=:,./@%{}"

// QuoteCommand formats a command for display, with POSIX shell quoting where it is needed.
func QuoteCommand(command []string) string {
	out := make([]string, len(command))
	for i, arg := range command {
		out[i] = arg
		if arg == "" || strings.Trim(arg, shellSafe) != "" {
			out[i] = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
	}
	return strings.Join(out, " ")
}
