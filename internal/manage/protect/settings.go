package protect

import (
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/app/appdata"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/text"
	"hacluster/resources"
)

// A SettingsDir is a directory outside the installation in which an application probably has its settings, or one such file.
type SettingsDir struct {
	Path string
	// Obstacle says, as a phrase, why the directory is not proposed for the comparison. It is empty if it is.
	Obstacle string
}

// listSettingsDirs returns the settings directories of all services. Of one that holds data, it returns only single files.
func (g Group) listSettingsDirs() (dirs []SettingsDir) {
	data := g.DeclaredData()
	for _, d := range g.UndeclaredData() {
		data = append(data, d.Path)
	}
	for _, r := range g.Resources {
		for _, dir := range r.SettingsDirs {
			if !overlapsAny(dir.Path, data) && !slices.Contains(dirs, dir) {
				dirs = append(dirs, dir)
			}
		}
	}

	// A file that the service writes is data, unless the administrator has said that each member keeps its own.
	for _, file := range g.settingsInData {
		isRelevant := file.Obstacle == "" || appdata.Covers(g.LocalData, file.Path)
		if isRelevant && !appdata.Covers(slices.Concat(g.MirroredData, g.SharedData), file.Path) && !slices.Contains(dirs, file) {
			dirs = append(dirs, file)
		}
	}
	return dirs
}

// overlapsAny reports whether a directory contains one of the paths, or is inside one.
func overlapsAny(dir string, paths []string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return fsutil.IsBeneath(path, dir) || fsutil.IsBeneath(dir, path) })
}

// listProposedDirs returns the paths of the group's [[group.files]].
func (g Group) listProposedDirs() (paths []string) {
	for _, dir := range g.listSettingsDirs() {
		if dir.Obstacle == "" {
			paths = append(paths, dir.Path)
		}
	}
	return paths
}

func (g *Group) warnOfUncomparedSettings() {
	for _, dir := range g.listSettingsDirs() {
		if dir.Obstacle != "" {
			g.warnf("The members will not compare %s, because %s. If it has settings of the application, add those files to [[group.files]].",
				dir.Path, dir.Obstacle)
		}
	}
}

// backupPatterns match what editors, administrators and package managers leave beside a setting. It must not stop a patch night.
var backupPatterns = []string{"*~", "*.swp", "*.bak", "*.old", "*.orig", "*.dpkg-*", "*.ucf-*", "*.rpmnew", "*.rpmsave"}

// filesTOML returns the group's [[group.files]] table, or "".
func (g Group) filesTOML() string {
	paths := g.listProposedDirs()
	if len(paths) == 0 {
		return ""
	}
	return "\n# The application seems to have settings in these directories. The cluster compares them, and hactl sync copies them.\n" +
		fmt.Sprintf("[[group.files]]\npaths = [%s]\nexclude = [%s]\n", joinList(paths, quote), joinList(backupPatterns, quote))
}

// DescribeCompared says which files the members will compare, and how to add others.
func (g Group) DescribeCompared() string {
	var parts []string
	for _, r := range g.Resources {
		var part string
		switch {
		case r.Kind == resources.KindTomcat, r.Installation.Kind == installation.Tomcat:
			part = "WAR files, Tomcat's settings"
		case r.Installation.Kind == installation.Apache:
			part = "Apache's settings and keys"
		case r.Installation.Kind == installation.Jar:
			part = "the jar, the settings beside it"
		}
		if part != "" && !slices.Contains(parts, part) {
			parts = append(parts, part)
		}
	}

	// The administrator must see each directory, because the service may have suggested it.
	if parts = append(parts, g.listProposedDirs()...); len(parts) == 0 {
		return "nothing. List the application's files in [[group.files]]"
	}
	return strings.Join(parts, ", ") + ". Add other files in [[group.files]]" + text.Local.Choose(". To copy a change, run `hactl sync`", "")
}
