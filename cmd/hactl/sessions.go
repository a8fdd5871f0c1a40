package main

import (
	"archive/zip"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"hacluster/internal/app/installation"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/protect"
)

// adviseOnSessions says what a new group needs to keep its users logged in, or returns "".
func adviseOnSessions(group protect.Group) string {
	if group.Standby == cluster.StandbyHot {
		return ""
	}
	uses := func(storage installation.SessionStorage) bool {
		return slices.ContainsFunc(group.Resources, func(r protect.Resource) bool { return r.Tomcat.Sessions == storage })
	}

	var advice []string
	if uses(installation.StorageLocal) {
		advice = append(advice, "A switchover logs users out.", catalog.New(catalog.SessionsNotSaved, "group", group.Name).Remedy(nil, nil))
	}
	needsMove := uses(installation.StorageLocal) || uses(installation.StorageSaved)
	if needsMove && runtime.GOOS == "windows" {
		advice = append(advice, "Saved sessions move only between members on which `had selftest` has passed. "+
			"`hactl validate` names the members that still need it.")
	}
	return strings.Join(advice, " ")
}

// warnSessionsLost returns the observed reasons why the owner of a group lacks sessions after a move.
func warnSessionsLost(st api.Status, group string) (warnings []string) {
	g, _ := st.FindGroup(group)
	if g.SessionsLost != "" {
		warnings = append(warnings, catalog.New(catalog.SessionsNotMoved, "node", g.Owner).With(catalog.Quote(g.SessionsLost)).String())
	}
	if g.SessionError != "" {
		warnings = append(warnings, fmt.Sprintf("Tomcat on %s has logged an error about its sessions, so users may have to "+
			"log in again: %s", g.Owner, g.SessionError))
	}
	return warnings
}

// warnReplicationEnds returns a warning for each WAR file that would turn off the session replication of its application.
func (cmd *deployCmd) warnReplicationEnds(plan api.Reply) (warnings []string) {
	for i, path := range cmd.Paths {
		if !slices.Contains(plan.ReplicatedFiles, i) {
			continue
		}
		war, err := zip.OpenReader(path)
		if err != nil { // The members refuse such a file.
			continue
		}
		isDistributable, overridesCluster := installation.InspectReplication(&war.Reader)
		war.Close()

		const format = "%s turns off session replication, because %s. Users would have to log in again after every " +
			"switchover and failover. Ask the application's developers for a version that supports replication"
		switch {
		case !isDistributable:
			warnings = append(warnings, fmt.Sprintf(format, path, "its WEB-INF/web.xml lacks <distributable/>"))
		case overridesCluster:
			warnings = append(warnings, fmt.Sprintf(format, path, "its META-INF/context.xml has a <Manager> element"))
		}
	}
	return warnings
}
