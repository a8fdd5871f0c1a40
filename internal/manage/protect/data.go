package protect

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"hacluster/internal/app/appdata"
)

// findData searches the services of the group, including a proxy that has joined it, for undeclared data directories.
func (g *Group) findData(ctx context.Context, m Machine) {
	if m.SearchData == nil {
		return
	}
	var services []appdata.Service
	for _, r := range g.Resources {
		services = append(services, r.Processes)
	}
	g.Data = new(m.SearchData(ctx, services, slices.Concat(g.SharedData, g.LocalData)))
}

// UndeclaredData returns the directories that were found, and that are neither in SharedData nor in LocalData.
func (g Group) UndeclaredData() []appdata.Directory {
	if g.Data == nil {
		return nil
	}
	declared := slices.Concat(g.SharedData, g.LocalData)
	return slices.DeleteFunc(slices.Clone(g.Data.Directories), func(d appdata.Directory) bool { return appdata.Covers(declared, d.Path) })
}

// DataWarnings returns a warning with a remedy for each undeclared directory.
func (g Group) DataWarnings() (warnings []string) {
	for _, d := range g.UndeclaredData() {
		argument := d.Path
		if strings.Contains(argument, " ") {
			argument = "'" + argument + "'"
		}
		declareShared := fmt.Sprintf("`hactl group data %s --shared %s`", g.Name, argument)
		declareLocal := fmt.Sprintf("`hactl group data %s --local %s`", g.Name, argument)

		var warning string
		switch {
		case d.IsUnpacked:
			warning = fmt.Sprintf("The cluster does not copy the files in %s, and Tomcat deletes them when the WAR file changes, "+
				"even behind a link or a mount. Move them out of the unpacked application. If they are only a cache, run %s.",
				d.Path, declareLocal)
		case d.NetworkFS != "":
			warning = fmt.Sprintf("The cluster does not check that every member has mounted %s. To turn on that check, run %s.",
				d.Path, declareShared)
		default:
			warning = fmt.Sprintf("The cluster does not copy the files in %s, so users may miss them after a switchover or failover. "+
				"Move them to a file share, and run %s. If they are only a cache, run %s.", d.Path, declareShared, declareLocal)
		}
		warnings = append(warnings, warning+` See "Your application's files" in the manual.`)
	}
	return warnings
}

// DataTOML returns the lines of the group's table that declare its data directories.
func (g Group) DataTOML() string {
	var b strings.Builder
	if len(g.SharedData) > 0 {
		b.WriteString("# The cluster checks that these directories are the same storage on all members.\n")
		fmt.Fprintf(&b, "shared_data = [%s]\n", joinList(g.SharedData, strconv.Quote))
	}
	if len(g.LocalData) > 0 {
		b.WriteString("# Each member has its own files in these directories. They do not move with the group.\n")
		fmt.Fprintf(&b, "local_data = [%s]\n", joinList(g.LocalData, strconv.Quote))
	}
	return b.String()
}
