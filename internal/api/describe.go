package api

import (
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/cluster"
	"hacluster/internal/text"
	"hacluster/internal/timefmt"
)

// MaintenanceOffCommand returns the hactl command that turns m off.
func MaintenanceOffCommand(m cluster.Maintenance) string {
	end := "hactl maintenance off"
	switch {
	case m.Node != "":
		end += " --node " + m.Node
	case m.Resource != "":
		end += " --resource " + m.Group + "/" + m.Resource
	case m.Group != "":
		end += " --group " + m.Group
	default:
		end += " --all"
	}
	return end
}

// DescribeMaintenance returns a sentence with the scope, expiry and reason of m, and how to turn it off.
func DescribeMaintenance(m cluster.Maintenance) string {
	text := m.String() + " is in maintenance"
	if !m.Until.IsZero() {
		text += " until " + timefmt.Timestamp(m.Until)
	}
	if m.Reason != "" {
		text += " (" + m.Reason + ")"
	}
	return text + ", so the cluster leaves it alone: `" + MaintenanceOffCommand(m) + "` ends that"
}

// Remedy returns advice for a node that needs attention, or "".
func (n NodeStatus) Remedy() string {
	switch {
	case n.State != NodeDown && slices.Contains(n.Flags, FlagQuarantine):
		return fmt.Sprintf("%s was lost again and again, and is the last choice for a while: look at its cable, its power "+
			"and its log; `hactl node resume %[1]s` ends that", n.Name)
	case n.State == NodePaused:
		return fmt.Sprintf("%s takes no group: `hactl node resume %[1]s` when the work on it is done", n.Name)
	case n.State != NodeDown && slices.Contains(n.Flags, FlagNoRequests):
		return fmt.Sprintf("%s gets no requests of web servers: `hactl balancer activate %[1]s` when the work on it is done",
			n.Name)
	case n.State == NodeDown && slices.Contains(n.Flags, FlagMustRejoin):
		return n.Name + " " + RejoinAdvice(n.Name)
	case n.State == NodeDown:
		return fmt.Sprintf("%s is down: start it, or its agent (`%s`), or look at its network", n.Name,
			text.StartCommand("had"))
	}
	return ""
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
