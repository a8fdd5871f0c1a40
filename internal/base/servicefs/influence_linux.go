package servicefs

import (
	"encoding/binary"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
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

	// An ACL grants no more than the group bits show. If those allow writing and the ACL is unknown, the user is assumed to
	// have the right.
	grants := a.readACLsAlong(path)
	hasGrant := func(file *unix.Stat_t) bool {
		isGranted, isKnown := grants[inodeOf(file)]
		if file.Mode&unix.S_IWGRP == 0 {
			return false
		}
		return isGranted || !isKnown
	}

	fd, err := fsutil.Resolve(root, filepath.Clean(path), func(dir, entry *unix.Stat_t) error {
		influence.CanReplace, last = a.canReplace(dir, entry) || hasGrant(dir), *entry
		influence.CanRedirect = influence.CanRedirect || influence.CanReplace
		return nil
	})
	if err == nil {
		unix.Close(fd)
		influence.CanWrite = a.canWrite(&last) || hasGrant(&last)
	} else if last.Mode&unix.S_IFMT == unix.S_IFDIR {
		influence.CanReplace = a.canWrite(&last) || hasGrant(&last)
		influence.CanRedirect = influence.CanRedirect || influence.CanReplace
	}
	return influence
}

type inode struct{ device, number uint64 }

func inodeOf(file *unix.Stat_t) inode { return inode{uint64(file.Dev), file.Ino} }

// readACLsAlong returns for the elements of a path, and for the directories above their targets, whether an ACL lets the
// account write.
func (a account) readACLsAlong(path string) map[inode]bool {
	grants, acl := map[inode]bool{}, make([]byte, 64<<10)
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		name, _ := filepath.EvalSymlinks(path)
		for ; name != filepath.Dir(name); name = filepath.Dir(name) {
			var file unix.Stat_t
			if unix.Lstat(name, &file) != nil || file.Mode&unix.S_IWGRP == 0 {
				continue
			}
			size, err := unix.Lgetxattr(name, "system.posix_acl_access", acl)
			isGranted := err == nil && a.isWriterIn(acl[:size])
			grants[inodeOf(&file)] = grants[inodeOf(&file)] || isGranted
		}
	}
	return grants
}

// isWriterIn reports whether an ACL, as the kernel encodes it, names the account as a writer. See linux/posix_acl_xattr.h.
func (a account) isWriterIn(acl []byte) bool {
	const headerBytes, entryBytes, namedUser, namedGroup = 4, 8, 0x02, 0x08
	for at := headerBytes; at+entryBytes <= len(acl); at += entryBytes {
		tag, rights, id := acl[at], acl[at+2], int(binary.LittleEndian.Uint32(acl[at+4:]))
		switch {
		case rights&unix.W_OK == 0:
		case tag == namedUser && id == a.UID, tag == namedGroup && slices.Contains(a.Groups, id):
			return true
		}
	}
	return false
}

// canWrite reports whether the account can write to a file or directory, or give itself that right.
func (a account) canWrite(file *unix.Stat_t) bool {
	asMember := file.Mode&unix.S_IWGRP != 0 && slices.Contains(a.Groups, int(file.Gid))
	return int(file.Uid) == a.UID || asMember || file.Mode&unix.S_IWOTH != 0
}
