package servicefs

import (
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"hacluster/internal/fsutil"
)

// Influence says in which ways a user can change what a path contains.
type Influence struct {
	CanRedirect bool // The user can replace some element of the path, or create a missing element.
	CanReplace  bool // The user can do so in the last directory of the path that exists.
	CanWrite    bool // The user owns the file, or can write to it.
}

// CanChange reports whether the user has any influence.
func (i Influence) CanChange() bool { return i.CanRedirect || i.CanWrite }

// FindInfluence returns the influence of a service's user on an absolute path, which need not exist. It is zero for root.
// The user cannot make the result false by changing files during the call, because that needs one of these rights.
func FindInfluence(u User, path string) (influence Influence) {
	a := ForUser(u).always
	if a == nil {
		return Influence{}
	}
	var last unix.Stat_t
	root, err := fsutil.OpenAt(unix.AT_FDCWD, "/", unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return Influence{CanRedirect: true, CanReplace: true, CanWrite: true}
	}
	defer unix.Close(root)

	fd, err := fsutil.Resolve(root, filepath.Clean(path), func(dir, entry *unix.Stat_t) error {
		influence.CanReplace, last = a.canReplace(dir, entry), *entry
		influence.CanRedirect = influence.CanRedirect || influence.CanReplace
		return nil
	})
	if err == nil {
		unix.Close(fd)
		influence.CanWrite = a.canWrite(&last)
	} else if last.Mode&unix.S_IFMT == unix.S_IFDIR {
		influence.CanReplace = a.canWrite(&last)
		influence.CanRedirect = influence.CanRedirect || influence.CanReplace
	}
	return influence
}

// canWrite reports whether the account can write to a file or directory, or give itself that right.
func (a account) canWrite(file *unix.Stat_t) bool {
	asMember := file.Mode&unix.S_IWGRP != 0 && slices.Contains(a.Groups, int(file.Gid))
	return int(file.Uid) == a.UID || asMember || file.Mode&unix.S_IWOTH != 0
}
