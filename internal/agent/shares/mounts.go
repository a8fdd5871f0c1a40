package shares

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
)

// mount adds the rules for shares to a proc.Mount.
type mount proc.Mount

// A mountTable holds the mounts that one process sees.
type mountTable []mount

func newMountTable(mounts []proc.Mount) (table mountTable) {
	for _, m := range mounts {
		table = append(table, mount(m))
	}
	return table
}

var (
	// localTypes are the file systems that only one machine can mount.
	localTypes = []string{"bcachefs", "btrfs", "erofs", "exfat", "ext2", "ext3", "ext4", "f2fs", "fuseblk", "jfs", "ntfs3",
		"overlay", "ramfs", "reiserfs", "rootfs", "squashfs", "tmpfs", "vfat", "xfs", "zfs"}
	// systemDirectories are bind mounts in some distributions and sandboxes.
	systemDirectories = []string{"/etc", "/home", "/mnt", "/opt", "/run", "/srv", "/tmp", "/usr", "/usr/local", "/var", "/var/lib"}
)

// isRemote reports whether a file server may provide the mount, so that any access can hang.
func (m mount) isRemote() bool { return m.Point != "/" && !slices.Contains(localTypes, m.FSType) }

// canShare reports whether dir, which is on this mount, can be the same storage as on another member.
func (m mount) canShare(dir string) bool {
	if m.isRemote() {
		return true
	}
	if m.Point == "/" || slices.Contains(systemDirectories, m.Point) {
		return false
	}

	// Containers on one host share a directory through a bind mount. A disk above the directory only holds the mount point.
	isBindMount := m.Root != "/" && !m.IsSubvolume
	return isBindMount || m.Point == dir
}

// identify returns a name for dir, which is on this mount. The name is the same in all mount namespaces of a machine.
func (m mount) identify(dir string) string {
	return m.Device + " " + m.Source + " " + path.Join(m.Root, strings.TrimPrefix(dir, m.Point))
}

// pathsTo returns "/", the other directories above dir, and dir.
func pathsTo(dir string) []string {
	if parent := path.Dir(dir); parent != dir {
		return append(pathsTo(parent), dir)
	}
	return []string{dir}
}

// layers returns the mounts through which a path without links leads. The last one has the files and covers the others.
func (t mountTable) layers(dir string) (layers []mount) {
	for _, point := range pathsTo(dir) {
		// A service can stack thousands of mounts in a user namespace, so the table is scanned only once for each point.
		byParent := map[string]mount{}
		for _, m := range t {
			if m.Point != point {
				continue
			}
			if len(layers) == 0 {
				layers = append(layers, m)
			} else if _, exists := byParent[m.Parent]; !exists {
				byParent[m.Parent] = m
			}
		}

		for len(byParent) > 0 {
			next, exists := byParent[layers[len(layers)-1].ID]
			if !exists {
				break
			}
			delete(byParent, next.Parent)
			layers = append(layers, next)
		}
	}
	return layers
}

// top returns the mount that has the files of a path without links. The table of a chroot may lack that mount.
func (t mountTable) top(dir string) mount {
	layers := t.layers(dir)
	if len(layers) == 0 {
		return mount{Point: "/"}
	}
	return layers[len(layers)-1]
}

// resolveLinks follows the symbolic links of a path until the path enters a remote file system, which it never accesses.
func (t mountTable) resolveLinks(dir string, readLink func(string) (string, error)) string {
	resolved, _ := fsutil.ReplaceLinks(dir, func(link string) (target string, _ error) {
		if link != "/" && !t.top(link).isRemote() {
			target, _ = readLink(link) // The path need not exist.
		}
		return target, nil
	})
	return cmp.Or(resolved, dir)
}

// A location says where a directory is on this machine.
type location struct {
	path      string   // without local links
	mount     mount    // has the files now
	isMounted bool     // mount is the share
	pending   string   // the configured mount point that is not mounted, if any
	bare      []string // the result of mount.identify for each directory that is at path while the share is not mounted

	// hasUntrustedLink is set if a service may have redirected a link on the way to path. Root then leaves the mount alone.
	hasUntrustedLink bool
}

// locate finds a path without links. isConfigured reports whether the machine is set up to mount something at a path.
func (t mountTable) locate(dir string, isConfigured func(point string) bool) location {
	at := location{path: dir, mount: t.top(dir)}
	for _, point := range pathsTo(dir) {
		if len(point) > len(at.mount.Point) && isConfigured(point) {
			at.pending = point
		}
	}

	// An automount point counts as mounted, because each access either mounts the share or fails.
	at.isMounted = at.pending == "" && at.mount.canShare(dir)

	for _, m := range t.layers(dir) {
		isShare := at.isMounted && m.identify(dir) == at.storage()
		if !isShare && m.FSType != "autofs" {
			at.bare = append(at.bare, m.identify(dir))
		}
	}
	return at
}

// storage returns a value that changes when something else is mounted.
func (at location) storage() string { return at.mount.identify(at.path) }

// isBareIn reports whether a process with the given mounts sees the bare mount point instead of the share.
func (at location) isBareIn(view mountTable) bool {
	return slices.Contains(at.bare, view.top(at.path).identify(at.path))
}
