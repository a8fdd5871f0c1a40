package resources

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// unitDirs lists the directories in which systemd looks for units, in order of precedence (systemd.unit(5)).
var unitDirs = []string{
	"/etc/systemd/system.control", "/run/systemd/system.control", "/run/systemd/transient", "/run/systemd/generator.early",
	"/etc/systemd/system", "/etc/systemd/system.attached", "/run/systemd/system", "/run/systemd/system.attached",
	"/run/systemd/generator", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system",
	"/run/systemd/generator.late",
}

// maxAliasDepth limits chains of aliases, which may be circular.
const maxAliasDepth = 8

// UnitName returns the canonical name of a unit, which systemd uses for its cgroup and its signals. It adds
// .service to a name without a type, as systemctl does, and follows aliases such as mysql for
// mariadb.service. It reads the links in the unit directories, so it works while systemd is unresponsive.
func UnitName(name string) string {
	names := UnitNames(name)
	return names[len(names)-1]
}

// UnitNames returns the chain of aliases from name to the canonical name. A unit that was renamed while
// running still has its cgroup under one of the earlier names.
func UnitNames(name string) []string {
	switch filepath.Ext(name) {
	case ".service", ".socket", ".target", ".mount", ".automount", ".timer", ".path", ".slice",
		".scope", ".swap", ".device":
	default:
		name += ".service"
	}
	var names []string
	for ; name != "" && len(names) <= maxAliasDepth; name = aliasOf(name) {
		names = append(names, name)
	}
	return names
}

// aliasOf returns the unit of which name is an alias, or "". An instance without a file of its own has the aliases of
// its template.
func aliasOf(name string) string {
	prefix, rest, _ := strings.Cut(name, "@")
	instance := strings.TrimSuffix(rest, filepath.Ext(name))
	for _, file := range []string{name, prefix + "@" + filepath.Ext(name)} {
		for _, dir := range unitDirs {
			if _, err := os.Lstat(filepath.Join(dir, file)); err != nil {
				continue
			}
			target, err := os.Readlink(filepath.Join(dir, file))
			if err != nil { // The file is the unit itself.
				return ""
			}
			if !filepath.IsAbs(target) {
				target = filepath.Join(dir, target)
			}
			if !isUnitDir(filepath.Dir(target)) { // A masked or linked unit keeps its name.
				return ""
			}
			return strings.Replace(filepath.Base(target), "@.", "@"+instance+".", 1)
		}
		if instance == "" {
			break
		}
	}
	return ""
}

// isUnitDir reports whether dir is one of unitDirs. It compares files instead of paths, because /lib may link
// to /usr/lib.
func isUnitDir(dir string) bool {
	info, err := os.Stat(dir)
	return err == nil && slices.ContainsFunc(unitDirs, func(known string) bool {
		st, err := os.Stat(known)
		return err == nil && os.SameFile(info, st)
	})
}
