package deploy

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/text"
)

const (
	reserveBytes = 200 << 20 // stays free for the Raft log and the logs of the service
	flushBytes   = 1 << 20   // is copied before it is written to disk
	maxDepth     = 100       // of an unpacked application
)

// A handle identifies a file or directory, whatever happens to its path afterwards.
type handle struct {
	fd int // opened with O_PATH, so a pipe or a device is never opened
	unix.Stat_t
}

func newHandle(fd int, err error) (*handle, error) {
	if err != nil {
		return nil, err
	}
	h := &handle{fd: fd}
	if err := unix.Fstat(fd, &h.Stat_t); err != nil {
		h.close()
		return nil, err
	}
	return h, nil
}

func (h *handle) close()                  { unix.Close(h.fd) }
func (h *handle) is(fileType uint32) bool { return h.Mode&unix.S_IFMT == fileType }

func (h *handle) stamp() fsutil.Stamp {
	return fsutil.Stamp{Inode: h.Ino, Size: h.Size, Modified: h.Mtim.Nano(), Changed: h.Ctim.Nano()}
}

// path returns a name that always leads to the file.
func (h *handle) path() string { return fmt.Sprintf("/proc/self/fd/%d", h.fd) }

// join names an entry of the directory. Use the result only in calls that do not follow a link in the last element.
func (h *handle) join(name string) string { return h.path() + "/" + name }

// open returns an entry of the directory. For a link, it returns the link itself.
func (h *handle) open(name string) (*handle, error) {
	return newHandle(fsutil.OpenAt(h.fd, name, unix.O_PATH|unix.O_NOFOLLOW))
}

// isMountedIn reports whether an entry of a directory is a mount point.
func (h *handle) isMountedIn(dir *handle) bool {
	var extended unix.Statx_t
	_ = unix.Statx(h.fd, "", unix.AT_EMPTY_PATH, 0, &extended) // Before Linux 5.8, only the device shows a mount.
	return extended.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 || h.is(unix.S_IFDIR) && h.Dev != dir.Dev
}

func openDir(path string) (*handle, error) {
	h, err := asRoot.resolve(path)
	if err == nil && !h.is(unix.S_IFDIR) {
		h.close()
		err = unix.ENOTDIR
	}
	if err != nil {
		return nil, fmt.Errorf("opening directory %s: %w", path, err)
	}
	return h, nil
}

// measure returns how many bytes a copy of an entry takes, or 0 if there is no such entry. It fails at a mount point,
// whose files must not be removed together with an application.
func measure(dir *handle, name string, depth int) (bytes int64, err error) {
	entry, err := dir.open(name)
	if err != nil {
		return 0, ignoreMissing(err)
	}
	defer entry.close()

	if entry.isMountedIn(dir) {
		if depth > 0 {
			return 0, refuse(sharedDataRemedy, "%q is a mount point", name)
		}
		return 0, fmt.Errorf("%q is a mount point", name)
	}

	bytes = entry.Size + blockBytes
	err = forEachChild(entry, depth, func(child string) error {
		size, err := measure(entry, child, depth+1)
		bytes += size
		return err
	})
	return bytes, err
}

// forEachChild calls visit for the entries of a directory. It does nothing for other files.
func forEachChild(dir *handle, depth int, visit func(name string) error) error {
	if !dir.is(unix.S_IFDIR) {
		return nil
	}
	if depth > maxDepth {
		return errors.New("the directories are nested too deeply")
	}
	list, err := os.Open(dir.path())
	if err != nil {
		return err
	}
	defer list.Close()

	for { // A directory of uploads can have millions of entries.
		names, err := list.Readdirnames(1024)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := visit(name); err != nil {
				return err
			}
		}
	}
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// copyEntry copies a file, link or directory with its permissions and modification time. It omits other types and
// missing entries. No other user may have access to the directory of the path to.
func copyEntry(dir *handle, name, to string) error { return duplicateEntry(dir, name, to, false, 0) }

// linkEntry is like copyEntry for an entry that is about to be replaced. It makes hard links where it can, so that the replacement
// has the effect of a rename. A file that has another name is copied, because somebody may overwrite it by that name.
func linkEntry(dir *handle, name, to string) error { return duplicateEntry(dir, name, to, true, 0) }

// link gives a regular file another name, which must be on the same mount.
func (h *handle) link(to string) error {
	return unix.Linkat(unix.AT_FDCWD, h.path(), unix.AT_FDCWD, to, unix.AT_SYMLINK_FOLLOW)
}

func duplicateEntry(dir *handle, name, to string, mayLink bool, depth int) error {
	entry, err := dir.open(name)
	if err != nil {
		return ignoreMissing(err)
	}
	defer entry.close()

	switch entry.Mode & unix.S_IFMT {
	case unix.S_IFREG:
		if mayLink && entry.Nlink == 1 {
			if err := entry.link(to); err == nil {
				return nil
			}
		}
		err = copyContent(entry.path(), to)
	case unix.S_IFDIR:
		if err = os.Mkdir(to, 0o700); err == nil {
			err = forEachChild(entry, depth, func(child string) error { return duplicateEntry(entry, child, to+"/"+child, mayLink, depth+1) })
		}
	case unix.S_IFLNK:
		target := make([]byte, unix.PathMax)
		n, err := unix.Readlinkat(entry.fd, "", target)
		if err != nil {
			return err
		}
		return errors.Join(os.Symlink(string(target[:n]), to), os.Lchown(to, int(entry.Uid), int(entry.Gid)))
	default:
		return nil
	}
	if err != nil {
		return err
	}

	// Tomcat keeps an unpacked directory only if its tracker has the modification time of the WAR file.
	return errors.Join(copyPermissions(entry, to), os.Chtimes(to, time.Time{}, time.Unix(entry.Mtim.Unix())))
}

func copyContent(from, to string) error {
	source, err := os.OpenFile(from, os.O_RDONLY|unix.O_NONBLOCK, 0) // A file lease would block the call.
	if err != nil {
		return err
	}
	defer source.Close()
	return writeContent(source, to)
}

// writeContent creates a file. It writes to disk as it goes, so that it does not delay an fsync of the Raft log.
func writeContent(source io.Reader, to string) (err error) {
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, target.Close()) }()

	for {
		// The service's user can enlarge the source after the free space was checked.
		if free, err := freeBytes(to); err == nil && free < reserveBytes/4 {
			return unix.ENOSPC
		}
		_, err := io.CopyN(target, source, flushBytes)
		if errors.Is(err, io.EOF) {
			_ = unix.SyncFileRange(int(target.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // syncEntry waits for the result.
			return nil
		}
		if err := errors.Join(err, target.Sync()); err != nil {
			return err
		}
	}
}

// copyPermissions copies the owner, mode, ACL and SELinux label. It drops everything that gives a program privileges.
func copyPermissions(from *handle, to string) error {
	mode := from.Mode & 0o777
	if from.is(unix.S_IFDIR) {
		mode = from.Mode & 0o3777
	}
	if err := errors.Join(os.Chown(to, int(from.Uid), int(from.Gid)), unix.Chmod(to, mode)); err != nil {
		return err
	}

	const label = "security.selinux"
	value := make([]byte, 64<<10)
	for _, name := range []string{fsutil.ACLAttribute, "system.posix_acl_default", label} {
		n, err := unix.Getxattr(from.path(), name, value)
		if err != nil {
			_ = unix.Removexattr(to, name) // The copy may have inherited an ACL.
			continue
		}
		err = unix.Setxattr(to, name, value[:n], 0)
		hasFixedLabel := name == label && errors.Is(err, unix.ENOTSUP)
		if err != nil && !hasFixedLabel {
			return fmt.Errorf("copying attribute %s: %v", name, err)
		}
	}
	return nil
}

// syncEntry makes a copy durable. An application has thousands of files, and concurrent calls share one flush of the disk.
func syncEntry(path string) error {
	var tasks errgroup.Group
	tasks.SetLimit(32)
	err := filepath.WalkDir(path, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type() == fs.ModeSymlink {
			return ignoreMissing(err)
		}
		f, err := os.Open(path)
		if err == nil {
			tasks.Go(func() error { return errors.Join(f.Sync(), f.Close()) })
		}
		return err
	})
	return errors.Join(err, tasks.Wait())
}

func freeBytes(path string) (int64, error) {
	free, _, err := measureDisk(path)
	return free, err
}

// measureDisk returns the free space and the size of the file system of a path, in bytes. Tests replace it.
var measureDisk = func(path string) (free, total int64, err error) {
	var system unix.Statfs_t
	err = unix.Statfs(path, &system)
	return int64(system.Bavail) * int64(system.Bsize), int64(system.Blocks) * int64(system.Bsize), err
}

// checkSpace verifies that each directory has room for a number of bytes. Directories may share a file system.
func checkSpace(needs map[string]int64) error {
	devices, totals := map[string]uint64{}, map[uint64]int64{}
	for dir, bytes := range needs {
		var info unix.Stat_t
		if err := unix.Stat(dir, &info); err != nil {
			return fmt.Errorf("checking %s: %w", dir, err)
		}
		devices[dir] = uint64(info.Dev)
		totals[devices[dir]] += bytes
	}

	for _, dir := range slices.Sorted(maps.Keys(needs)) {
		needed := totals[devices[dir]] + reserveBytes
		if free, err := freeBytes(dir); err == nil && free < needed {
			return refuse("free up disk space, and run the command again",
				"the disk of %s has %s free, but the deployment needs %s", dir, text.FormatSize(free), text.FormatSize(needed))
		}
	}
	return nil
}
