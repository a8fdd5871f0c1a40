// Package motd words the message that pam_motd(8) shows at a login, and writes it to a file.
//
// Every user of the machine can read that file. The message therefore consists only of the names of the cluster, its
// nodes, groups and resources, the summaries of the catalog, and counts.
package motd

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/notify"
)

// MessageWithoutState returns the message of a node that cannot tell whether its state is current.
func MessageWithoutState(quorum notify.QuorumStatus, isStarting bool) string {
	hasOtherCause := isStarting || quorum.Removed || quorum.DiskFailure.Code != ""
	if !quorum.HasQuorum && !hasOtherCause {
		return "had: CRITICAL: this node cannot reach enough nodes. The service may be down. Run: hactl status\n"
	}
	return "had: WARNING: the role of this node is unknown. Run: hactl status\n"
}

// maxListedGroups is the number of groups up to which each group gets a line.
const maxListedGroups = 3

// Message returns the role of a node, any maintenance, and one line for the open incidents. st must be the current state.
func Message(st cluster.State, node string, now time.Time) string {
	incidents := slices.DeleteFunc(incident.DescribeAll(st.Incidents.Active(), now), func(d incident.Description) bool {
		return d.Severity == catalog.Info
	})
	lines := append(describeRoles(st, node), describeMaintenance(st, node)...)
	if len(incidents) > 0 {
		lines = append(lines, describeIncidents(st, incidents))
	}

	var message strings.Builder
	for _, line := range lines {
		message.WriteString("had: " + text.OneLine(line) + "\n")
	}
	return message.String()
}

func describeRoles(st cluster.State, node string) (lines []string) {
	if st.Nodes[node].Role == cluster.RoleWitness {
		return []string{fmt.Sprintf("this node is the WITNESS of cluster %s.", st.Cluster)}
	}
	if len(st.Policy.Groups) == 0 {
		return []string{fmt.Sprintf("this node is a member of cluster %s, which protects no service yet.", st.Cluster)}
	}

	owned := 0
	for _, g := range st.Policy.Groups {
		gs := st.Groups[g.Name]
		if gs.Owner == node && !gs.Offline {
			owned++
		}

		var line string
		switch {
		case gs.Offline:
			line = fmt.Sprintf("%s is OFFLINE.", g.Name)
		case g.RunsEverywhere():
			line = fmt.Sprintf("%s is configured to run on all members.", g.Name)
		case gs.Owner == "":
			line = fmt.Sprintf("%s has no active node.", g.Name)
		case gs.Owner == node:
			line = fmt.Sprintf("this node is the ACTIVE node of %s.", g.Name)
		case !g.IsPossibleOwner(node):
			line = fmt.Sprintf("the active node of %s is %s.", g.Name, gs.Owner)
		default: // The group may not be running.
			line = fmt.Sprintf("this node is the STANDBY of %s. The active node is %s.", g.Name, gs.Owner)
		}
		lines = append(lines, line)
	}
	if len(lines) > maxListedGroups {
		return []string{fmt.Sprintf("this node is the active node of %d of the %d groups of cluster %s.", owned, len(lines), st.Cluster)}
	}
	return lines
}

// describeMaintenance says what currently restricts failover. It omits reasons, which are free text.
func describeMaintenance(st cluster.State, node string) (lines []string) {
	switch {
	case st.Rolling.IsWorkingOn(node) && st.Rolling.Patch != nil:
		lines = append(lines, "this node is being patched.")
	case st.Nodes[node].Admin == cluster.AdminDrain:
		lines = append(lines, "this node is DRAINED.")
	case st.Nodes[node].Admin == cluster.AdminPaused:
		lines = append(lines, "this node is PAUSED.")
	}

	var scopes []string
	for _, m := range st.Maintenance {
		scopes = append(scopes, m.Scope.String())
	}
	if len(scopes) > 0 {
		lines = append(lines, "MAINTENANCE mode is on for "+strings.Join(scopes, ", ")+".")
	}
	return lines
}

// describeIncidents names the most urgent fault and counts the others. incidents has the most severe first.
func describeIncidents(st cluster.State, incidents []incident.Description) string {
	stories := incident.Stories(incidents)

	// The cause says the most, but an outage comes before a cause that is only a warning.
	first := stories[0].Description
	if first.Severity != incidents[0].Severity {
		first = incidents[0]
	}

	line := strings.ToUpper(string(first.Severity)) + ": " + publicSummary(st, first)
	if len(stories) > 1 {
		line += fmt.Sprintf(" (1 of %d open incidents)", len(stories))
	}
	return line + ". Run: hactl status"
}

// publicSummary returns the summary of an incident if it has only configured names in it, and otherwise the code. The
// service can choose other values, such as the name of a file or of a web application.
func publicSummary(st cluster.State, d incident.Description) string {
	isConfigured := map[string]bool{}
	for name := range st.Nodes { // order-free: fills a set
		isConfigured[name] = true
	}
	for _, g := range st.Policy.Groups {
		isConfigured[g.Name] = true
		for _, r := range g.Resources {
			isConfigured[r.Name] = true
		}
	}

	s := d.Subject
	args := catalog.NewArgs("node", s.Node, "group", s.Group, "resource", s.Resource, "name", s.Name)
	maps.Copy(args, d.Args)
	maps.DeleteFunc(args, func(_, value string) bool { return !isConfigured[value] })
	kind, _ := catalog.Lookup(d.Code)
	if kind.Describe(args, catalog.Message{}, nil).Summary == d.Summary {
		return d.Summary
	}
	if isConfigured[s.Node] {
		return fmt.Sprintf("%s on %s", d.Code, s.Node)
	}
	return string(d.Code)
}
