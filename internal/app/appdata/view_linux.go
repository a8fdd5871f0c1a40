package appdata

import (
	"path"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
)

type mount struct {
	networkFS  string // Empty for a local file system.
	isReadOnly bool
}

// mountTable has the visible mount for each mount point.
type mountTable map[string]mount

func readMounts(pid int) (mountTable, error) {
	const maxBytes = 4 << 20
	mounts, err := proc.ReadMounts(pid, maxBytes)
	return newMountTable(mounts), err
}

func newMountTable(mounts []proc.Mount) mountTable {
	table := mountTable{}
	for _, m := range mounts {
		table[m.Point] = mount{isReadOnly: m.IsReadOnly, networkFS: m.NetworkType()}
	}
	return table
}

// find returns the mount that contains an absolute path without links.
func (t mountTable) find(name string) mount {
	for {
		if m, isMountPoint := t[name]; isMountPoint || name == path.Dir(name) {
			return m
		}
		name = path.Dir(name)
	}
}

// view is the file system as one process sees it.
type view struct {
	files  servicefs.FS
	mounts mountTable
}

// resolve replaces the links in an absolute path, up to the point at which the path enters a network file system.
func (v view) resolve(name string) (string, error) {
	return fsutil.ReplaceLinks(name, func(link string) (string, error) {
		if link == "/" || v.mounts.find(link).networkFS != "" {
			return "", nil
		}
		return v.files.Readlink(link)
	})
}

// resolveAll resolves the paths that exist, and omits the others.
func (v view) resolveAll(names ...string) (all []string) {
	for _, name := range names {
		if resolved, err := v.resolve(name); err == nil && resolved != "/" {
			all = append(all, resolved)
		}
	}
	return all
}
