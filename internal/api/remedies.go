package api

import (
	"fmt"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/text"
)

// MaintenanceOffCommand is the command that ends a maintenance.
func MaintenanceOffCommand(m cluster.Maintenance) string {
	end := "hactl maintenance off"
	switch {
	case m.Node != "":
		end += " --node " + m.Node
	case m.Resource != "":
		end += " --resource " + m.Group + "/" + m.Resource
	case m.Group != "":
		end += " --group " + m.Group
	}
	return end
}

// DescribeMaintenance describes a maintenance: until when, why, and what ends it.
func DescribeMaintenance(m cluster.Maintenance) string {
	text := m.String() + " is in maintenance"
	if !m.Until.IsZero() {
		text += " until " + m.Until.UTC().Format(time.RFC3339)
	}
	if m.Reason != "" {
		text += " (" + m.Reason + ")"
	}
	return text + ", so the cluster leaves it alone: `" + MaintenanceOffCommand(m) + "` ends that"
}

// Remedy is what to do about a node that is not as it should be; empty: nothing.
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
		return fmt.Sprintf("%s is down: start it, or its agent (`%s`), or look at its network", n.Name, text.StartCommand("had"))
	}
	return ""
}
