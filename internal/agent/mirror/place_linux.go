package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"hacluster/internal/agent/shares"
	"hacluster/internal/app/copyage"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
)

// homeName is the directory, at the top of a file system, that has the records and the work directories.
const homeName = ".had-mirror"

// A problem is an error that an administrator has to repair.
type problem struct{ catalog.Message }

func (p problem) Error() string { return p.Message.String() }

func newProblem(code catalog.Code, args ...any) problem { return problem{catalog.New(code, args...)} }

var errUnmounted = errors.New("a file system at or above the directory is not mounted")

// A place is a mirrored directory that root has opened. The service's user may own any part of its path, so every access
// goes through these descriptors.
type place struct {
	path  string
	dir   *os.File
	owner int      // the user ID of dir
	top   *os.File // the highest directory to which a file of dir can be renamed
	// topPath is the path of top, and mountPoint is that of its mount. They differ in a Btrfs subvolume.
	topPath, mountPoint string
}

// openPlace opens a directory without following a link. If creator is set, a missing directory is created for that account.
func openPlace(dir string, creator *account) (_ *place, err error) {
	mount, unmounted, err := shares.FindMount(dir)
	switch {
	case err != nil:
		return nil, err
	case unmounted != "":
		return nil, errUnmounted
	case mount.NetworkType() != "":
		return nil, newProblem(catalog.MirrorOnShare, "path", dir, "type", mount.NetworkType())
	case mount.IsReadOnly:
		return nil, unix.EROFS
	}

	p := &place{path: dir, topPath: "/", mountPoint: mount.Point}
	if p.top, err = os.Open("/"); err != nil {
		return nil, err
	}
	p.dir = p.top
	defer func() {
		if err != nil {
			p.close()
		}
	}()

	var stat unix.Stat_t
	if err := unix.Fstat(int(p.dir.Fd()), &stat); err != nil {
		return nil, err
	}
	reached := ""
	for name := range strings.SplitSeq(dir[1:], "/") {
		reached += "/" + name
		next, err := openDirectory(p.dir, name)
		if errors.Is(err, fs.ErrNotExist) && creator != nil {
			next, err = createDirectory(p.dir, name, *creator, reached == dir || int(stat.Uid) == creator.UID)
		}
		if errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
			target := text.QuotePath(fsutil.EvalLinks(dir))
			if target == text.QuotePath(dir) {
				target = ""
			}
			return nil, newProblem(catalog.MirrorBehindLink, "path", dir, "link", reached, "real", target)
		}
		if err != nil {
			return nil, err
		}
		if p.dir != p.top {
			p.dir.Close()
		}
		p.dir = next

		device := stat.Dev
		if err := unix.Fstat(int(next.Fd()), &stat); err != nil {
			return nil, err
		}
		if reached == mount.Point || stat.Dev != device {
			p.top.Close()
			p.top, p.topPath = next, reached
		}
	}
	p.owner = int(stat.Uid)
	return p, nil
}

func (p *place) close() {
	p.dir.Close()
	p.top.Close()
}

func openDirectory(parent *os.File, name string) (*os.File, error) {
	fd, err := fsutil.OpenAt(int(parent.Fd()), name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW)
	if err != nil {
		return nil, fmt.Errorf("opening %s: %w", path.Join(parent.Name(), name), err)
	}
	return os.NewFile(uintptr(fd), path.Join(parent.Name(), name)), nil
}

// createDirectory creates a directory for an account, or else for root. The account gets the mirrored directory, and those that
// it could have created itself, as in its home.
func createDirectory(parent *os.File, name string, a account, isForAccount bool) (*os.File, error) {
	dir, err := openPrivate(parent, name, true)
	if err != nil {
		return nil, err
	}

	// The owner of the parent may have put another directory of root in its place, whose files it must not get.
	if names, _ := dir.Readdirnames(1); len(names) > 0 {
		err = fmt.Errorf("%s was replaced while it was created", dir.Name())
	} else if isForAccount {
		err = dir.Chown(a.UID, a.GID)
	} else {
		err = dir.Chmod(0o755)
	}
	if err = errors.Join(err, parent.Sync()); err != nil {
		dir.Close()
		return nil, err
	}
	return dir, nil
}

// openPrivate opens a directory that only root can enter.
func openPrivate(parent *os.File, name string, mayCreate bool) (*os.File, error) {
	if mayCreate && unix.Mkdirat(int(parent.Fd()), name, 0o700) == nil {
		if err := parent.Sync(); err != nil {
			return nil, err
		}
	}
	dir, err := openDirectory(parent, name)
	foreign := newProblem(catalog.MirrorHomeForeign, "home", text.QuotePath(path.Join(parent.Name(), name)))
	if errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return nil, foreign
	}
	if err != nil {
		return nil, err
	}

	var stat unix.Stat_t
	//safeguard:mirror-trusts-foreign-record
	if err = unix.Fstat(int(dir.Fd()), &stat); err == nil && (int(stat.Uid) != os.Geteuid() || stat.Mode&0o077 != 0) {
		err = foreign
	}
	if err != nil {
		dir.Close()
		return nil, err
	}
	return dir, nil
}

// openHome opens the directory that has the record and the work directories of this place.
func (p *place) openHome(mayCreate bool) (*os.File, error) {
	all, err := openPrivate(p.top, homeName, mayCreate)
	if err != nil {
		return nil, err
	}
	defer all.Close()
	return openPrivate(all, copyage.Key(p.path), mayCreate)
}

// openWork opens a work directory for the helper of an account. The service itself cannot reach it through the home.
func (p *place) openWork(name string, a account) (*os.File, error) {
	home, err := p.openHome(false)
	if err != nil {
		return nil, err
	}
	defer home.Close()

	if err := unix.Mkdirat(int(home.Fd()), name, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("creating a directory in %s: %w", home.Name(), err)
	}
	work, err := openDirectory(home, name)
	if err != nil {
		return nil, err
	}

	// New files are created here, and would keep the SELinux label of this directory. Most machines have no labels.
	label := make([]byte, 256)
	if n, err := unix.Fgetxattr(int(p.dir.Fd()), "security.selinux", label); err == nil {
		_ = unix.Fsetxattr(int(work.Fd()), "security.selinux", label[:n], 0) // The policy may forbid that.
	}

	if err := errors.Join(work.Chown(a.UID, a.GID), home.Sync()); err != nil {
		work.Close()
		return nil, err
	}
	return work, nil
}

// pathIn returns a path that leads into an open directory, wherever that has been moved.
func pathIn(dir *os.File, name string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), name)
}
