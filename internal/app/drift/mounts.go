package drift

import (
	"os"
	"path/filepath"
	"strings"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
)

// If a member has not mounted a share, all files on the share look removed there, or changed if the mount point has files of its
// own. A sync from that member would remove or replace them on the share itself, through the other member.

// maxMounts limits Inventory.Mounts, which must fit into one message.
const maxMounts = 1_000

// addMounts sets Inventory.Mounts. It can block on a hung file system.
func (r *reading) addMounts(mounts []proc.Mount) {
	r.Mounts, r.Shares = map[string]string{}, map[string]bool{}
	record := func(key string, m proc.Mount) {
		if len(m.Point) >= len(r.Mounts[key]) { // Of nested mounts, the innermost has the files.
			r.Mounts[key], r.Shares[m.Point] = m.Point, m.NetworkType() != ""
		}
	}
	add := func(root string, keyOf func(path string) string) {
		root = filepath.Clean(trimPatterns(root))
		resolved := fsutil.EvalLinks(root)
		for _, m := range mounts {
			switch {
			case m.FSType == "autofs", len(r.Mounts) >= maxMounts: // An autofs entry is there even if the share is not.
			case fsutil.IsBeneath(m.Point, resolved):
				record(keyOf(filepath.Join(root, strings.TrimPrefix(m.Point, resolved))), m)

			// Above the compared files, the members may simply have different partitions.
			case fsutil.IsBeneath(resolved, m.Point) && m.NetworkType() != "":
				record(keyOf(root), m)
			}
		}
	}

	// A wildcard can match a link, which leads out of the directory in which the pattern begins.
	addLinks := func(resource string, keyOf func(path string) string) {
		for _, dir := range r.matchedDirs[resource] {
			if info, err := os.Lstat(dir); err == nil && info.Mode()&os.ModeSymlink != 0 {
				add(dir, keyOf)
			}
		}
	}

	listedKey := func(path string) string { return FileID{Name: path}.key() }
	for _, table := range r.tables {
		for _, root := range table.Paths {
			add(root, listedKey)
		}
	}
	addLinks("", listedKey)
	for _, in := range r.installations {
		keyOf := func(path string) string { return installedKey(in, path) }
		for _, root := range in.Paths {
			add(root, keyOf)
		}
		for _, app := range in.Applications {
			if app.Form == installation.FormDirectory {
				add(app.Source, keyOf)
			}
		}
		addLinks(in.Resource, keyOf)
	}
}

// findMissingMount returns the mount point below which one member has a file, if the other member has mounted nothing there.
func findMissingMount(key string, one, other *Inventory) string {
	for len(one.Mounts) > 0 {
		point, isMounted := one.Mounts[key]
		theirs := other.Mounts[key]
		hasOnlyOuterMount := theirs != point && fsutil.IsBeneath(point, theirs)
		end := strings.LastIndexAny(key, `/\`)
		switch {
		case isMounted && (theirs == "" || hasOnlyOuterMount):
			return point
		case isMounted, end < 0:
			return ""
		}
		key = key[:end]
	}
	return ""
}
