package main

import (
	"archive/zip"
	"cmp"
	"fmt"
	"runtime"
	"slices"

	"hacluster/internal/app/installation"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/protect"
)

// summarizeLogins says what a move does to the login sessions of a new group, and how to keep them.
func summarizeLogins(group protect.Group) string {
	var storage installation.SessionStorage // The lowest that is known.
	var mayNotSave bool
	for _, r := range group.Resources {
		mayNotSave = mayNotSave || r.Tomcat.UnawaitedStop != ""
		storage = cmp.Or(min(storage, r.Tomcat.Sessions), storage, r.Tomcat.Sessions)
	}

	switch isHot := group.Standby == cluster.StandbyHot; {
	case storage == installation.StorageUnknown:
		return `may be lost at each move. See "Keep users logged in" in the manual`
	case storage == installation.StorageExternal:
		return "left to Tomcat's session store. Test them with a switchover"
	case storage == installation.StorageReplicated && isHot:
		return "replicated by Tomcat. Test them with a switchover"
	case storage == installation.StorageSaved && !isHot && mayNotSave:
		return "may be lost at each move, until you remove ExecStop= from the unit"
	case storage == installation.StorageSaved && !isHot && runtime.GOOS == "windows":
		return "lost in a crash. A switchover keeps them only after `had selftest` has passed on each member"
	case storage == installation.StorageSaved && !isHot:
		return "saved for a switchover, but lost in a crash"
	case storage == installation.StorageLocal && !isHot:
		return "lost at each move. Afterward, `hactl validate` shows a remedy"
	}
	return `lost at each move. See "Keep users logged in" in the manual`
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
