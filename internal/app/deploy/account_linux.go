package deploy

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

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

// files returns the process that acts for the account, which must not be nil.
func (a *account) files() servicefs.FS { return servicefs.ForIDs(a.UID, a.GID, a.Groups) }

// resolve opens a path as the account, and follows every link. The nil account follows only links that root controls.
func (a *account) resolve(path string) (*handle, error) {
	if a == nil {
		return newHandle(servicefs.ResolveAsRoot(path))
	}
	h, err := newHandle(a.files().Resolve(path))
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok { // The callers name the path.
		err = pathErr.Err
	}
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

// removeAll removes an entry of a directory, as the account.
func (a *account) removeAll(dir *handle, name string) error {
	if a == nil {
		return os.RemoveAll(dir.join(name))
	}
	return a.files().Below(dir.fd).RemoveAll("/" + name)
}

// mkdir creates an entry of a directory, as the account.
func (a *account) mkdir(dir *handle, name string) error {
	if a == nil {
		return os.Mkdir(dir.join(name), 0o755)
	}
	return a.files().Below(dir.fd).Mkdir("/" + name)
}

// checkRead returns the error with which the kernel denies the account to read a file.
func (a *account) checkRead(file *handle) error {
	if a == nil {
		return nil
	}
	return a.files().Below(file.fd).CheckRead("/")
}

// canReplace reports whether the kernel lets the account replace the content of a file, or any entry of a directory.
func (a *account) canReplace(file *handle) bool {
	if a == nil {
		return true
	}
	isSharedDir := file.is(unix.S_IFDIR) && file.Mode&unix.S_ISVTX != 0 && int(file.Uid) != a.UID
	return !isSharedDir && a.files().Below(file.fd).CheckWrite("/") == nil
}

// canOverwrite is canReplace for a regular file.
func (a *account) canOverwrite(file *handle) bool { return file.is(unix.S_IFREG) && a.canReplace(file) }

// canRenameAbove reports whether the account can replace the entries of a directory, or of one above it in the same mount. It
// could then put other files at the same paths. A mount point cannot be renamed, and its files also have paths elsewhere.
func (a *account) canRenameAbove(dir *handle) bool {
	if a.canReplace(dir) {
		return true
	}
	parent, err := dir.open("..")
	if err != nil {
		return false
	}
	defer parent.close()
	isTop := parent.Ino == dir.Ino || dir.isMountedIn(parent)
	return !isTop && a.canRenameAbove(parent)
}
