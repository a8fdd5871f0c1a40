package mirror

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
)

const (
	maxPath  = 4095
	keptBits = 0o1777 // of a mode: the permissions and the sticky bit
)

// errGone means that a directory on a path is missing or is no directory. An I/O error is never reported as errGone.
var errGone = errors.New("the directory does not exist")

// A status describes a file. The zero value is a file that does not exist. Times are in nanoseconds since 1970.
type status struct {
	mode, uid, gid, links uint32
	size, mtime, ctime    int64
	device, inode         uint64
	isMount               bool
}

func (s status) exists() bool    { return s.mode != 0 }
func (s status) isDir() bool     { return s.mode&unix.S_IFMT == unix.S_IFDIR }
func (s status) isRegular() bool { return s.mode&unix.S_IFMT == unix.S_IFREG }
func (s status) isLink() bool    { return s.mode&unix.S_IFMT == unix.S_IFLNK }

// isMirrored is false for pipes, sockets, devices and missing files.
func (s status) isMirrored() bool { return s.isDir() || s.isRegular() || s.isLink() }

func (s status) isSameFile(other status) bool {
	return s.device == other.device && s.inode == other.inode
}

// copyMode returns the type and the permissions of a file's copy, which its new owner can always read.
func copyMode(mode uint32) uint32 {
	switch mode & unix.S_IFMT {
	case unix.S_IFDIR:
		return unix.S_IFDIR | mode&keptBits | 0o500
	case unix.S_IFREG:
		return unix.S_IFREG | mode&keptBits | 0o400
	}
	return mode & unix.S_IFMT
}

// isSameTime allows for a file system that stores whole seconds.
func isSameTime(a, b int64) bool {
	const second = int64(time.Second)
	return a == b || (a%second == 0 || b%second == 0) && a/second == b/second
}

// statAt describes a name in a directory without following a link. The empty name stands for dir itself.
func statAt(dir int, name string) (status, error) {
	return statx(dir, name, unix.AT_SYMLINK_NOFOLLOW|unix.AT_EMPTY_PATH)
}

func statx(dir int, name string, flags int) (status, error) {
	var st unix.Statx_t
	err := unix.Statx(dir, name, flags|unix.AT_NO_AUTOMOUNT|unix.AT_STATX_DONT_SYNC, unix.STATX_BASIC_STATS, &st)
	if err == unix.ENOENT {
		return status{}, nil
	} else if err != nil {
		return status{}, &os.PathError{Op: "stat", Path: name, Err: err}
	}
	convert := func(t unix.StatxTimestamp) int64 { return t.Sec*int64(time.Second) + int64(t.Nsec) }
	return status{mode: uint32(st.Mode), uid: st.Uid, gid: st.Gid, links: st.Nlink, size: int64(st.Size),
		mtime: convert(st.Mtime), ctime: convert(st.Ctime), device: unix.Mkdev(st.Dev_major, st.Dev_minor),
		inode: st.Ino, isMount: st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0}, nil
}

// openDir opens one name in a directory, and follows no link.
func openDir(dir int, name string) (int, error) {
	fd, err := fsutil.OpenAt(dir, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW)
	if err == unix.ENOENT || err == unix.ENOTDIR || err == unix.ELOOP {
		return -1, errGone
	} else if err != nil {
		return -1, &os.PathError{Op: "open", Path: name, Err: err}
	}
	return fd, nil
}

// makeDir is like openDir for the helper's own directories. It creates the directory in place of anything else.
func makeDir(dir int, name string) (int, error) {
	fd, err := openDir(dir, name)
	if err != errGone {
		return fd, err
	}
	if err := removeAll(dir, name); err != nil {
		return -1, err
	}
	if err := unix.Mkdirat(dir, name, 0o700); err != nil {
		return -1, &os.PathError{Op: "mkdir", Path: name, Err: err}
	}
	return openDir(dir, name)
}

// openRegular opens a regular file, and follows no link. It returns errGone if the name is anything else.
func openRegular(dir int, name string, flags int) (int, status, error) {
	fd, err := fsutil.OpenAt(dir, name, flags|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_NOCTTY)
	if err == unix.ENOENT || err == unix.ELOOP || err == unix.ENXIO || err == unix.EISDIR {
		return -1, status{}, errGone
	} else if err != nil {
		return -1, status{}, &os.PathError{Op: "open", Path: name, Err: err}
	}
	st, err := statAt(fd, "")
	if err == nil && !st.isRegular() {
		err = errGone
	}
	if err != nil {
		unix.Close(fd)
		return -1, status{}, err
	}
	return fd, st, nil
}

// readLink returns errGone if the name is no link.
func readLink(dir int, name string) ([]byte, error) {
	target := make([]byte, maxPath+1)
	n, err := unix.Readlinkat(dir, name, target)
	if err == unix.ENOENT || err == unix.EINVAL {
		return nil, errGone
	} else if err != nil {
		return nil, &os.PathError{Op: "readlink", Path: name, Err: err}
	}
	return target[:n], nil
}

// A listing reads the names of a directory a few at a time, because a directory may have millions.
type listing struct{ *os.File }

func newListing(dir int) (listing, error) {
	fd, err := openDir(dir, ".")
	if err != nil {
		return listing{}, err
	}
	return adoptListing(fd), nil
}

// adoptListing returns a listing that owns the descriptor.
func adoptListing(dir int) listing { return listing{os.NewFile(uintptr(dir), "directory")} }

// next returns no names at the end, and for a directory that has been removed.
func (l listing) next() ([]string, error) {
	names, err := l.Readdirnames(256)
	if err == io.EOF || errors.Is(err, unix.ENOENT) {
		err = nil
	}
	return names, err
}

// forEachName calls visit for each name in a directory. The function may remove the name.
func forEachName(dir int, visit func(name string) error) error {
	l, err := newListing(dir)
	if err == errGone {
		return nil
	} else if err != nil {
		return err
	}
	defer l.Close()
	for {
		names, err := l.next()
		if len(names) == 0 || err != nil {
			return err
		}
		for _, name := range names {
			if err := visit(name); err != nil {
				return err
			}
		}
	}
}

// forEachChild is like forEachName for a name that may be a directory. It does nothing if the name is anything else.
func forEachChild(parent int, name string, visit func(dir int, name string) error) error {
	dir, err := openDir(parent, name)
	if err == errGone {
		return nil
	} else if err != nil {
		return err
	}
	defer unix.Close(dir)
	return forEachName(dir, func(child string) error { return visit(dir, child) })
}

// removeAll is only for the work directory. Files of the copy go through publication.dispose.
func removeAll(dir int, name string) error {
	err := unix.Unlinkat(dir, name, 0)
	if err == unix.EISDIR {
		if err := forEachChild(dir, name, removeAll); err != nil {
			return err
		}
		err = unix.Unlinkat(dir, name, unix.AT_REMOVEDIR)
	}
	if err != nil && err != unix.ENOENT {
		return &os.PathError{Op: "remove", Path: name, Err: err}
	}
	return nil
}

// A cursor opens directories below a root one name at a time, and keeps the last one open.
type cursor struct {
	root int
	// step opens the directory name in dir. Its path is p.
	step func(dir int, name, p string) (int, error)

	path string // empty if nothing is cached
	fd   int
	err  error
}

func newCursor(root int, open func(dir int, name string) (int, error)) *cursor {
	return &cursor{root: root, step: func(dir int, name, _ string) (int, error) { return open(dir, name) }}
}

// open returns a descriptor that is valid until the next call.
func (c *cursor) open(p string) (int, error) {
	if p == c.path {
		return c.fd, c.err
	}
	c.reset()
	c.path = p
	c.fd, c.err = c.step(c.root, ".", ".")
	for start := 0; p != "." && start < len(p) && c.err == nil; {
		name, _, _ := strings.Cut(p[start:], "/")
		parent := c.fd
		c.fd, c.err = c.step(parent, name, p[:start+len(name)])
		unix.Close(parent)
		start += len(name) + 1
	}
	return c.fd, c.err
}

// stat describes a path, and returns its directory as open does. A path without a directory does not exist.
func (c *cursor) stat(p string) (dir int, st status, err error) {
	dir, err = c.open(path.Dir(p))
	if err == errGone {
		return -1, st, nil
	} else if err != nil {
		return -1, st, err
	}
	st, err = statAt(dir, path.Base(p))
	return dir, st, err
}

func (c *cursor) reset() {
	if c.path != "" && c.err == nil {
		unix.Close(c.fd)
	}
	c.path = ""
}

// A tree is a mirrored directory. It knows what is left out.
type tree struct {
	Directory
	root int
	top  status
}

func newTree(d Directory) (*tree, error) {
	t := &tree{Directory: d, root: int(d.Root.Fd())}
	var err error
	if t.top, err = statAt(t.root, ""); err != nil {
		return nil, err
	}
	return t, t.checkPresent()
}

// checkPresent returns ErrReplaced unless the directory is still at its path.
func (t *tree) checkPresent() error {
	st, err := statAt(t.root, "")
	if err == nil && t.Path != "" {
		st, err = statAt(unix.AT_FDCWD, t.Path)
	}
	if err == nil && (!st.isSameFile(t.top) || st.links == 0) {
		return ErrReplaced
	}
	return err
}

func isReserved(p string) bool { return p == ".had-mirror" || p == "lost+found" }

// isLocal reports whether the configuration leaves out this very path.
func (t *tree) isLocal(p string) bool { return isReserved(p) || slices.Contains(t.LeftOut, p) }

// An obstacle is a directory on a path that the mirror does not enter. A local directory has no reason.
type obstacle Finding

func (o *obstacle) Error() string { return fmt.Sprintf("%q is left out (%s)", o.Path, o.Reason) }

// whyLeftOut returns the reason why the mirror cannot handle a file, or "". The file is in dir, and its path is p.
func (t *tree) whyLeftOut(dir int, p string, st status) Reason {
	isOwn := st.uid == t.top.uid
	switch {
	case !st.isMirrored():
		return ""
	case len(p) > maxPath:
		return PathTooLong
	case st.isMount, st.isDir() && st.device != t.top.device:
		return NestedMount
	case st.isDir() && !isOwn:
		return ForeignDirectory
	case st.isDir() && st.mode&0o500 != 0o500, st.isRegular() && isOwn && st.mode&0o400 == 0:
		return Unreadable
	case st.isRegular() && !isOwn && unix.Faccessat(dir, path.Base(p), unix.R_OK, 0) == unix.EACCES:
		return Unreadable
	}
	return ""
}

// enter is like openDir, but returns an *obstacle for a directory that is left out.
func (t *tree) enter(dir int, name, p string) (int, error) {
	if p == "." {
		return openDir(dir, ".")
	}
	if t.isLocal(p) {
		return -1, &obstacle{Path: p}
	}

	// The check uses the open directory if possible, because the service may exchange the name at any time.
	fd, openErr := openDir(dir, name)
	var st status
	var err error
	switch {
	case openErr == nil:
		st, err = statAt(fd, "")
	case errors.Is(openErr, unix.EACCES):
		st, _ = statAt(dir, name)
	default:
		return -1, openErr
	}
	if reason := t.whyLeftOut(dir, p, st); reason != "" {
		err = &obstacle{p, reason}
	} else if openErr != nil {
		err = &obstacle{p, Unreadable}
	}
	if err == nil {
		return fd, nil
	}
	if openErr == nil {
		unix.Close(fd)
	}
	return -1, err
}

func (t *tree) newCursor() *cursor { return &cursor{root: t.root, step: t.enter} }

// isOutOfReach reports whether an error of enter means that the mirror has nothing to do in the directory.
func isOutOfReach(err error) bool {
	_, isObstacle := err.(*obstacle)
	return isObstacle || err == errGone
}

// within calls use with the directory p, which is in parent. It does nothing if the mirror does not enter p.
func (t *tree) within(parent int, p string, use func(dir int) error) error {
	dir, err := t.enter(parent, path.Base(p), p)
	if isOutOfReach(err) {
		return nil
	} else if err != nil {
		return err
	}
	defer unix.Close(dir)
	return use(dir)
}

// forEachEntry is like within, and calls visit with the path and the status of each name in the directory.
func (t *tree) forEachEntry(parent int, p string, visit func(dir int, child string, st status) error) error {
	return t.within(parent, p, func(dir int) error {
		return forEachName(dir, func(name string) error {
			st, err := statAt(dir, name)
			if err != nil {
				return err
			}
			return visit(dir, join(p, name), st)
		})
	})
}

// walk calls visit for everything below the directory p in dir, except for the contents of left-out directories.
func (t *tree) walk(dir int, p string, visit func(p string, st status) error) error {
	return t.forEachEntry(dir, p, func(fd int, child string, st status) error {
		if t.isLocal(child) {
			return nil
		}
		if err := visit(child, st); err != nil || !st.isDir() {
			return err
		}
		return t.walk(fd, child, visit)
	})
}

// join is path.Join for a clean path and a name.
func join(p, name string) string {
	if p == "." {
		return name
	}
	return p + "/" + name
}

// isWithin reports whether p is top or is below it.
func isWithin(p, top string) bool {
	return strings.HasPrefix(p, top) && (len(p) == len(top) || p[len(top)] == '/')
}

// isValidPath reports whether p names something below the root. Unlike fs.ValidPath, it allows invalid UTF-8.
func isValidPath(p string) bool {
	for name := range strings.SplitSeq(p, "/") {
		if name == "" || name == "." || name == ".." || len(name) > unix.NAME_MAX {
			return false
		}
	}
	return len(p) <= maxPath && !strings.Contains(p, "\x00")
}

// fileClock returns the time by the coarse clock of file systems. No later change gets an earlier change time.
func fileClock() int64 {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now) // It only fails for an unknown clock.
	return now.Nano()
}

// waitForTick returns fileClock as soon as that is later than t. It gives up if t is in the future.
func waitForTick(t int64) int64 {
	for tries := 0; fileClock() <= t && tries < 25; tries++ {
		time.Sleep(time.Millisecond)
	}
	return fileClock()
}

// nanoseconds converts the zero time to 0.
func nanoseconds(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func isDenied(err error) bool { return errors.Is(err, unix.EACCES) }
