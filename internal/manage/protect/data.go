package protect

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"hacluster/internal/app/appdata"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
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
	g.Data = new(m.SearchData(ctx, services, g.DeclaredData()))

	// The home of an application holds both data and settings.
	homes := slices.Clone(g.LocalData)
	for _, d := range g.Data.Directories {
		if d.NetworkFS == "" && !d.IsUnpacked {
			homes = append(homes, d.Path)
		}
	}
	for _, s := range services {
		for _, dir := range homes {
			if m.ListSettings != nil && s.User != "" {
				g.settingsInData = append(g.settingsInData, m.ListSettings(dir, s.User)...)
			}
		}
	}
}

// DeclaredData returns the data directories of all kinds.
func (r Request) DeclaredData() []string {
	return slices.Concat(r.MirroredData, r.SharedData, r.LocalData)
}

// CanMirror reports whether the group meets the conditions of a mirror that show without a look at the standby.
func (g Group) CanMirror() bool { return g.Standby == cluster.StandbyCold && len(g.Owners) <= 2 }

// UndeclaredData returns the directories that were found, and that DeclaredData does not cover.
func (g Group) UndeclaredData() []appdata.Directory {
	if g.Data == nil {
		return nil
	}
	declared := g.DeclaredData()
	return slices.DeleteFunc(slices.Clone(g.Data.Directories), func(d appdata.Directory) bool { return appdata.Covers(declared, d.Path) })
}

// ListDataThatPreventsMoves returns the undeclared directories because of which a switchover would be refused.
func (g Group) ListDataThatPreventsMoves() (dirs []string) {
	for _, d := range g.UndeclaredData() {
		if d.PreventsMove() {
			dirs = append(dirs, d.Path)
		}
	}
	return dirs
}

// DataWarnings returns a warning if directories are undeclared.
func (g Group) DataWarnings() []string {
	var local, unpacked, mounted, examples []string
	for _, d := range g.UndeclaredData() {
		if d.Example != "" {
			examples = append(examples, d.ExamplePath())
		}
		switch {
		case d.IsUnpacked:
			unpacked = append(unpacked, d.Path)
		case d.NetworkFS != "":
			mounted = append(mounted, d.Path)
		default:
			local = append(local, d.Path)
		}
	}

	var warning string
	if len(local) > 0 {
		warning += fmt.Sprintf("The cluster does not copy the files in %s, so users may miss them after a move. ", ListFew(local))
	}
	if len(unpacked) > 0 {
		warning += fmt.Sprintf("The files in %s are not copied, and Tomcat deletes them when the WAR file changes, "+
			"even behind a link or a mount. Move them out of the unpacked application. ", ListFew(unpacked))
	}
	if len(examples) > 0 {
		warning += fmt.Sprintf("The files include %s. ", ListFew(examples))
	}
	if len(mounted) > 0 {
		warning += fmt.Sprintf("The cluster does not check that every member has mounted %s. ", ListFew(mounted))
	}
	if dirs := g.ListDataThatPreventsMoves(); len(dirs) > 0 {
		warning += fmt.Sprintf("Planned moves are refused until you declare %s. ", ListFew(dirs))
	}
	if len(local) > 0 && g.CanMirror() {
		warning += fmt.Sprintf("To let the files follow the service, run `hactl group data %s --mirrored %s`. ", g.Name, text.QuotePath(local[0]))
	}
	if warning == "" {
		return nil
	}
	return []string{warning + "For the remedy, run `hactl explain " + string(catalog.DataUndeclared) + "`."}
}

// dataTOML returns the lines of the group's table that declare its data directories.
func (g Group) dataTOML() string {
	var b strings.Builder
	if len(g.MirroredData) > 0 {
		b.WriteString("# The cluster copies the files in these directories to the standby.\n")
		fmt.Fprintf(&b, "mirrored_data = [%s]\n", joinList(g.MirroredData, strconv.Quote))
	}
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
