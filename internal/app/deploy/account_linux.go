package deploy

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// An account holds the IDs of a service's user. The nil account stands for the user of this process.
type account struct {
	UID    int   `json:"uid"`
	GID    int   `json:"gid"`
	Groups []int `json:"groups,omitempty"`
}

// asRoot is the nil account.
var asRoot *account

func (t Target) user() servicefs.User { return servicefs.User{Name: t.User, Groups: t.Groups} }

// account returns the service's user, or nil if that user is root or unknown.
func (t Target) account() *account { return findAccount(t.user()) }

func findAccount(u servicefs.User) *account {
	uid, gid, groups, isKnown := servicefs.ForUser(u).IDs()
	if !isKnown {
		return nil
	}
	return &account{UID: uid, GID: gid, Groups: groups}
}

// do calls a function with the account's access to files. The function must not start goroutines. It must not have the
// kernel follow a foreign link either, because /proc still treats the thread as this process.
func (a *account) do(call func() error) error {
	if a == nil {
		return call()
	}
	ownGroups, err := unix.Getgroups()
	if err != nil {
		return err
	}

	// These calls affect only this thread, and do not allow the user to signal or trace it. See setfsuid(2).
	become := func(uid, gid int, groups []int) error {
		err := errors.Join(unix.Setgroups(groups), unix.Setfsgid(gid), unix.Setfsuid(uid))
		if current, _ := unix.SetfsuidRetUid(-1); err != nil || current != uid {
			return fmt.Errorf("cannot switch to the user with ID %d", uid)
		}
		return nil
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err = become(a.UID, a.GID, a.Groups); err == nil {
		err = call()
	}
	return errors.Join(err, become(os.Geteuid(), os.Getegid(), ownGroups))
}

// resolve opens a path as the account, and follows every link. The nil account follows only links that root controls.
func (a *account) resolve(path string) (h *handle, err error) {
	if a == nil {
		return newHandle(servicefs.ResolveAsRoot(path))
	}
	root, err := newHandle(fsutil.OpenAt(unix.AT_FDCWD, "/", unix.O_PATH))
	if err != nil {
		return nil, err
	}
	defer root.close()

	err = a.do(func() (err error) {
		h, err = newHandle(fsutil.Resolve(root.fd, path, func(_, _ *unix.Stat_t) error { return nil }))
		return err
	})
	return h, err
}

// realPath removes the links from a path. The last elements of the path need not exist.
func (a *account) realPath(path string) (string, error) {
	h, err := a.resolve(path)
	if errors.Is(err, fs.ErrNotExist) {
		dir, err := a.realPath(filepath.Dir(path))
		return filepath.Join(dir, filepath.Base(path)), err
	}
	if err != nil {
		return "", fmt.Errorf("opening %s: %w", path, err)
	}
	defer h.close()
	return os.Readlink(h.path())
}

// tryOpen returns the error with which the kernel denies the account an access to a file.
func (a *account) tryOpen(file *handle, flags int) error {
	return a.do(func() error {
		fd, err := fsutil.OpenAt(unix.AT_FDCWD, file.path(), flags|unix.O_NONBLOCK)
		if err == nil {
			unix.Close(fd)
		}
		return err
	})
}

// canChange reports whether the account can create, replace and remove any entry of a directory.
func (a *account) canChange(dir *handle) bool {
	if a == nil {
		return true
	}
	if dir.Mode&unix.S_ISVTX != 0 && int(dir.Uid) != a.UID {
		return false
	}

	// access(2) would check root. O_TMPFILE leaves no trace, and the kernel checks the permission before the support.
	err := a.tryOpen(dir, unix.O_TMPFILE|unix.O_WRONLY)
	return err == nil || errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSPC)
}

// canOverwrite reports whether the account can replace the content of a file.
func (a *account) canOverwrite(file *handle) bool {
	return file.is(unix.S_IFREG) && a.tryOpen(file, unix.O_WRONLY) == nil
}
