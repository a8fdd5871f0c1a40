package admin

import (
	"fmt"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// maxBrowserWait is the longest start that Chromium outlasts with its two attempts at a TLS handshake.
const maxBrowserWait = 50 * time.Second

// sessionEffects holds the sentence that follows the description of a move.
var sessionEffects = map[cluster.Sessions]string{
	cluster.SessionsMoved:  ". Saved sessions move with the group",
	cluster.SessionsShared: ". Tomcat is configured to share its sessions",
	cluster.SessionsLost:   ". Users must log in again",
}

// addMoveCost adds to a reply what clients lose when a group leaves its owner. to is empty if the target is not known yet.
func addMoveCost(reply *api.Reply, st *cluster.State, view scheduler.View, g api.GroupStatus, to string) {
	reply.Warnings = append(reply.Warnings, warnFilesDiffer(st, view, g.Name, to)...)
	reply.Warnings = append(reply.Warnings, warnSessionsNotReplicated(st, view, g.Name, to)...)

	// A service that fails its probes may still have users, so only a group that has stopped moves at no cost.
	policy, _ := st.Policy.Group(g.Name)
	if isRunning := g.State == api.GroupOnline || g.State == api.GroupPartial; isRunning && policy.NeedsColdStart() {
		reply.Outage = true
		reply.Effects = append(reply.Effects, describeDowntime(st, g.Name)+describeHolding(g, to)+sessionEffects[g.Sessions])
		if took := st.LastStartDuration(g.Name); g.Hold.WorksOn(to) && took > maxBrowserWait {
			reply.Warnings = append(reply.Warnings, fmt.Sprintf("the last start of group %s took %s. Browsers that use HTTPS show an "+
				"error after about %s", g.Name, timefmt.Duration(took), timefmt.Duration(maxBrowserWait)))
		}
		if nodes := strings.Join(g.SessionsNeedSelftest, ", "); nodes != "" {
			reply.Warnings = append(reply.Warnings, catalog.New(catalog.SessionsNeedSelftest, "group", g.Name, "nodes", nodes).Explain(nil))
		}
	}
}

// describeDowntime says how long clients wait while the services of a group stop and start.
func describeDowntime(st *cluster.State, group string) string {
	text := "group " + group + " is unavailable until it has started again"
	if policy, _ := st.Policy.Group(group); !policy.NeedsColdStart() {
		return text // The moves of a hot group include no start of its service.
	}
	if took := st.LastStartDuration(group); took > 0 {
		return text + ". Its last start took " + timefmt.Duration(took)
	}
	return text + ". Its start time has not been measured yet"
}

// describeHolding returns the sentence that follows describeDowntime if connections are held on the node to.
func describeHolding(g api.GroupStatus, to string) string {
	if !g.Hold.WorksOn(to) {
		return ""
	}
	return ". Clients wait for the start instead of getting an error"
}

// warnFilesDiffer names the files, such as a WAR, that are known to differ between the owner and the standby to, or any
// standby if to is empty. These include the differences that refuse nothing, such as the version of Java.
func warnFilesDiffer(st *cluster.State, view scheduler.View, group, to string) (warnings []string) {
	policy, _ := st.Policy.Group(group)
	owner := st.Groups[group].Owner
	for _, node := range st.PossibleOwners(policy) {
		if node == owner || to != "" && node != to {
			continue
		}
		for _, c := range view.Nodes[node].Report.Conditions {
			if c.Code == catalog.FilesDiffer && c.Subject.Group == group {
				warnings = append(warnings, fmt.Sprintf("at the last comparison, group %s had different files on %s and %s, "+
					"including %s. Run `hactl config drift` to see the differences", group, c.Args["owner"], node, c.Args["files"]))
			}
		}
	}
	return warnings
}
