package servicefs

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
)

// IsRoot reports whether a user ID is that of root, or has the privileges of this process anyway.
func IsRoot(uid int) bool { return uid == 0 || uid == os.Geteuid() }

// Control says who besides root can change what a path contains.
type Control struct {
	redirect writers // can replace some element of the path, or create a missing element
	replace  writers // can do so in the last directory of the path that exists
	write    writers // can write to the file
	owners   []int   // of the directories and links on the way, without root
	// isUnknown means that the path cannot be examined. Everyone then counts as a writer, but nobody is known to be one.
	isUnknown bool
}

// unknownControl describes a path that cannot be examined.
var unknownControl = Control{redirect: everyone, replace: everyone, write: everyone, isUnknown: true}

// FindControl examines an absolute path, which need not exist, in one walk from "/". After an error, every user counts as
// able to change the path. A user cannot make the result false by changing files during the call, because that needs one
// of the rights that the result reports.
func FindControl(path string) Control {
	root, err := fsutil.OpenAt(unix.AT_FDCWD, "/", unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return unknownControl
	}
	defer unix.Close(root)
	return findControl(root, path)
}

func findControl(root int, path string) (c Control) {
	fd, err := fsutil.Walk(root, filepath.Clean(path), c.addStep)
	if errors.Is(err, unix.ENOENT) {
		return c
	}
	if err != nil {
		return unknownControl
	}
	defer unix.Close(fd)

	var file unix.Stat_t
	if err := unix.Fstat(fd, &file); err != nil {
		return unknownControl
	}
	c.write = findWriters(fd, &file)
	return c
}

var errProcessPath = errors.New("the path leads through /proc")

// addStep records who can replace or create the entry of a step.
func (c *Control) addStep(step fsutil.Step) error {
	// A name in /proc, such as self/fd/6, leads to another file in each process, or to none.
	var system unix.Statfs_t
	if isVirtual := unix.Major(uint64(step.Dir.Dev)) == 0; isVirtual && step.Dir.Ino == procRootInode {
		if err := unix.Fstatfs(step.DirFD, &system); err != nil || system.Type == unix.PROC_SUPER_MAGIC {
			return errProcessPath
		}
	}

	c.replace = findReplacers(step)
	c.redirect.add(c.replace)
	c.addOwner(step.Dir)
	if isLink(step.Entry) {
		c.addOwner(step.Entry)
	}
	return nil
}

// procRootInode spares other directories a call of statfs(2), which an NFS client would send to its server.
const procRootInode = 1

func (c *Control) addOwner(file *unix.Stat_t) {
	if uid := int(file.Uid); !IsRoot(uid) && !slices.Contains(c.owners, uid) {
		c.owners = append(c.owners, uid)
	}
}

func isLink(file *unix.Stat_t) bool { return file != nil && file.Mode&unix.S_IFMT == unix.S_IFLNK }

// IsRootsAlone reports whether only root can write, replace or create the file at an absolute path.
func IsRootsAlone(path string) bool {
	c := FindControl(path)
	return c.redirect.isEmpty() && c.write.isEmpty()
}

// IsNameRootsAlone reports whether only root can have chosen where the path leads. Others may still write to the file.
func (c Control) IsNameRootsAlone() bool { return c.redirect.isEmpty() }

// Owner returns the account that controls the path, if exactly one account besides root owns directories or links on the way.
func (c Control) Owner() (owner User, isKnown bool) {
	if len(c.owners) != 1 {
		return User{}, false
	}
	return User{Name: strconv.Itoa(c.owners[0])}, true
}

// Influence says in which ways one user can change what a path contains.
type Influence struct {
	CanRedirect bool // The user can replace some element of the path, or create a missing element.
	CanReplace  bool // The user can do so in the last directory of the path that exists.
	CanWrite    bool // The user owns the file, or can write to it.
}

// CanChange reports whether the user has any influence.
func (i Influence) CanChange() bool { return i.CanRedirect || i.CanWrite }

// InfluenceOf returns the influence of a service's user. It is zero for root.
func (c Control) InfluenceOf(u User) Influence {
	a := ForUser(u).always
	if a == nil {
		return Influence{}
	}
	return Influence{CanRedirect: c.redirect.include(*a), CanReplace: c.replace.include(*a), CanWrite: c.write.include(*a)}
}

// ErrUntrustedLink means that root does not follow a link, because the path up to the link is not root's alone.
var ErrUntrustedLink = errors.New("the path contains a symbolic link that a user other than root can replace")

// ResolveAsRoot returns an O_PATH descriptor for an absolute path. It follows a link only while the path is root's alone.
// The owner of the link does not show that, because a user can rename root's links in a writable directory.
func ResolveAsRoot(path string) (fd int, err error) {
	root, err := fsutil.OpenAt(unix.AT_FDCWD, "/", unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return -1, err
	}
	defer unix.Close(root)
	return fsutil.Walk(root, path, followRootsLinks())
}

// followRootsLinks returns the check of ResolveAsRoot for one walk.
func followRootsLinks() func(fsutil.Step) error {
	var c Control
	return func(step fsutil.Step) error {
		if err := c.addStep(step); err != nil {
			return err
		}
		if isLink(step.Entry) && !c.redirect.isEmpty() {
			return ErrUntrustedLink
		}
		return nil
	}
}

// writers is a set of users other than root.
type writers struct {
	users, groups []int
	hasEveryone   bool
}

var everyone = writers{hasEveryone: true}

func (w writers) isEmpty() bool { return !w.hasEveryone && len(w.users)+len(w.groups) == 0 }

func (w writers) include(a account) bool {
	isMember := slices.ContainsFunc(a.Groups, func(gid int) bool { return slices.Contains(w.groups, gid) })
	return w.hasEveryone || isMember || slices.Contains(w.users, a.UID)
}

func (w *writers) add(other writers) {
	w.users, w.groups = append(w.users, other.users...), append(w.groups, other.groups...)
	w.hasEveryone = w.hasEveryone || other.hasEveryone
}

func (w *writers) addUser(uid uint32) {
	if !IsRoot(int(uid)) {
		w.users = append(w.users, int(uid))
	}
}

// findReplacers returns who can replace or create the entry of a step.
func findReplacers(step fsutil.Step) (w writers) {
	// In a sticky directory such as /tmp, only the owners can replace an entry. Anyone may have made a hard link to a file there.
	isDirectory := step.Entry != nil && step.Entry.Mode&unix.S_IFMT == unix.S_IFDIR
	if step.Dir.Mode&unix.S_ISVTX != 0 && isDirectory {
		w.addUser(step.Dir.Uid)
		w.addUser(step.Entry.Uid)
		return w
	}
	return findWriters(step.DirFD, step.Dir)
}

// findWriters returns who can write to a file or directory, or can give themselves that right.
func findWriters(fd int, file *unix.Stat_t) (w writers) {
	if file.Mode&unix.S_IWOTH != 0 {
		return everyone
	}
	w.addUser(file.Uid)

	// An ACL grants no more than the group bits show.
	if file.Mode&unix.S_IWGRP == 0 {
		return w
	}
	w.groups = append(w.groups, int(file.Gid))
	acl, err := fsutil.ReadACL(fd)
	if err != nil {
		return everyone
	}
	for _, entry := range acl {
		switch {
		case entry.Rights&unix.W_OK == 0:
		case entry.Tag == fsutil.ACLUser:
			w.addUser(entry.ID)
		case entry.Tag == fsutil.ACLGroup:
			w.groups = append(w.groups, int(entry.ID))
		}
	}
	return w
}
