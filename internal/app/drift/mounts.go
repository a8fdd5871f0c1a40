package drift

import (
	"path/filepath"
	"strings"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
)

// If a member has not mounted a share, all files on the share look removed there. A sync from that member would remove them
// from the share itself, through the other member.

// maxMounts limits Inventory.Mounts, which must fit into one message.
const maxMounts = 1_000

// addMounts sets Inventory.Mounts. It can block on a hung file system.
func (r *reading) addMounts(mounts []proc.Mount) {
	r.Mounts = map[string]string{}
	add := func(root string, keyOf func(path string) string) {
		root = filepath.Clean(trimPatterns(root))
		resolved := fsutil.EvalLinks(root)
		for _, m := range mounts {
			switch {
			case m.FSType == "autofs", len(r.Mounts) >= maxMounts: // An autofs entry is there even if the share is not.
			case fsutil.IsBeneath(m.Point, resolved):
				r.Mounts[keyOf(filepath.Join(root, strings.TrimPrefix(m.Point, resolved)))] = m.Point

			// Above the compared files, the members may simply have different partitions.
			case fsutil.IsBeneath(resolved, m.Point) && m.NetworkType() != "":
				r.Mounts[keyOf(root)] = m.Point
			}
		}
	}

	for _, table := range r.tables {
		for _, root := range table.Paths {
			add(root, func(path string) string { return FileID{Name: path}.key() })
		}
	}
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
	}
}

// findMissingMount returns the mount point below which this member has a file, if the other member has mounted nothing there.
func (c *comparison) findMissingMount(key string) string {
	for len(c.here.Mounts) > 0 {
		point, isMounted := c.here.Mounts[key]
		end := strings.LastIndexAny(key, `/\`)
		switch {
		case isMounted && c.there.Mounts[key] == "":
			return point
		case isMounted, end < 0:
			return ""
		}
		key = key[:end]
	}
	return ""
}
