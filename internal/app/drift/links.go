package drift

import (
	"path/filepath"
	"strings"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
)

// On Debian, Tomcat's conf is a link to a directory in /etc, so each file in it has two names. If server.xml names a keystore by
// the link's target, the inventory lists both. It must, because an earlier version would take a dropped name for a removal.

// A linkedDir is a compared directory that the service reaches through a link.
type linkedDir struct {
	in           installation.Installation
	path, target string
}

// addLinkedDirs notes such directories of an installation. It can block on a hung file system.
func (r *reading) addLinkedDirs(in installation.Installation) {
	if isWindows { // No link is followed there.
		return
	}
	for _, path := range in.Paths {
		if info, err := in.Files.Stat(path); err != nil || !info.IsDir() {
			continue
		}
		if target := fsutil.EvalLinks(path); target != path {
			r.linkedDirs = append(r.linkedDirs, linkedDir{in, path, target})
		}
	}
}

// findBothNames returns the keys of a file in a linkedDir: through the link, and in its target. They are empty for other files.
func (r *reading) findBothNames(key string) (linked, direct string) {
	for _, dir := range r.linkedDirs {
		if dir.in.Resource != parseKey(key).Resource {
			continue
		}
		for _, parent := range []string{dir.path, dir.target} {
			if rest, isInside := strings.CutPrefix(r.path(key), parent+"/"); isInside {
				return installedKey(dir.in, filepath.Join(dir.path, rest)), installedKey(dir.in, filepath.Join(dir.target, rest))
			}
		}
	}
	return "", ""
}

// isSettledByOtherName reports whether a file is excluded under its other name, or is compared only under that name.
func (c *comparison) isSettledByOtherName(key string) bool {
	linked, direct := c.here.findBothNames(key)
	if linked == "" {
		return false
	}
	if IsExcluded(c.here.tables, c.here.path(linked)) || IsExcluded(c.here.tables, c.here.path(direct)) {
		return true
	}

	// A member whose configuration does not name the file has it nevertheless.
	lacksOnlyName := func(inv *Inventory) bool { return inv.Files[direct].Sum == absent && inv.Files[linked].Sum != absent }
	return key == direct && c.isCompared(linked) && (lacksOnlyName(&c.here.Inventory) || lacksOnlyName(c.there))
}

// findEntries returns the entries of both members for a file. They are the same for both names of a key or a certificate. The
// name through the link has the longer history, because it is listed whatever the configuration says.
func (c *comparison) findEntries(key string) (mine, theirs File) {
	linked, direct := c.here.findBothNames(key)
	merge := func(inv *Inventory) (file File, isOneFile bool) {
		file, named := inv.Files[linked], inv.Files[direct]
		file.IsTLS, file.Expiry = named.IsTLS, named.Expiry
		return file, named.IsTLS && named.Sum == file.Sum
	}
	mine, isOneHere := merge(&c.here.Inventory)
	theirs, isOneThere := merge(c.there)
	if isOneHere && isOneThere {
		return mine, theirs
	}
	return c.here.Files[key], c.there.Files[key]
}
