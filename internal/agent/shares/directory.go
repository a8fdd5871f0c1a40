package shares

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"syscall"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/resources"
)

const (
	// accessTimeout limits one access to a share.
	accessTimeout = 3 * time.Second
	// retryDelay precedes the second attempt of an access. Package servicefs replaces its helper only after a second.
	retryDelay = 1100 * time.Millisecond
	// systemdTimeout limits the calls to systemd in one check.
	systemdTimeout = 10 * time.Second
)

// system is what this package needs of the operating system.
type system interface {
	mounts(pid int) (mountTable, error)
	// writtenMounts returns the mount IDs of the files beneath dir that a process has open for writing.
	writtenMounts(pid int, dir string) []string
	// watchMounts calls changed after each mount and unmount, until ctx is canceled.
	watchMounts(ctx context.Context, changed func()) error
	isConfigured(point string) bool
	// mount mounts what is configured for a mount point. The attempt continues after ctx is done.
	mount(ctx context.Context, point string) error
	// keepMounted delays the unmount at a shutdown until the agent has handed over its groups.
	keepMounted(ctx context.Context, point string) error
	describe(ctx context.Context, s resources.Spec, dir string) (writer, error)
}

// A writer is a service that is expected to write to a directory.
type writer struct {
	unit        string
	user        servicefs.User
	isUserKnown bool   // otherwise, files has the permissions of root, to whom a file server may deny everything
	restriction string // the setting of the unit that forbids writing, if any
	files       interface {
		CheckWritable(dir string) error
		CheckExists(name string) error
		Touch(name string) error
		Remove(name string) error
	}
}

// A Directory is a data directory with the services that may use it.
type Directory struct {
	Path     string           `json:"path"`
	Services []resources.Spec `json:"services,omitempty"`
}

// NewDirectory describes a data directory of a group.
func NewDirectory(g config.Group, path string) Directory {
	d := Directory{Path: path}
	for _, r := range g.Resources {
		if !r.ResourcePolicy.Address && !mayMount(g, r) {
			d.Services = append(d.Services, resources.Spec{Name: r.Name, Kind: r.Spec.Kind, Unit: r.Spec.Unit, User: r.Spec.User,
				CatalinaBase: r.Spec.CatalinaBase})
		}
	}
	return d
}

// mayMount reports whether a resource may be the one that mounts the share, so that it must start without the share.
func mayMount(g config.Group, r config.Resource) bool {
	// A script that no service waits for is a service itself.
	isAwaited := slices.ContainsFunc(g.Resources, func(other config.Resource) bool {
		return !other.ResourcePolicy.Address && other.DependsOn.Mentions(r.Name)
	})
	return r.Spec.MayBeStorage() && (isAwaited || !r.Spec.IsScripted())
}

// locate finds the directory as a service that starts now would. It does not access the share.
func (d Directory) locate(sys system) (location, error) {
	parent := os.Getpid()
	if slices.ContainsFunc(d.Services, func(s resources.Spec) bool { return s.Unit != "" }) {
		parent = 1
	}
	table, err := sys.mounts(parent)
	if err != nil {
		return location{}, err
	}

	hasUntrustedLink := false
	resolved := table.resolveLinks(d.Path, func(name string) (string, error) {
		target, err := os.Readlink(name)
		//safeguard:service-selects-mount
		if err == nil && !servicefs.IsRootsAlone(path.Dir(name)) {
			hasUntrustedLink = true
		}
		return target, err
	})

	at := table.locate(resolved, sys.isConfigured)
	at.hasUntrustedLink = hasUntrustedLink
	return at, nil
}

// checkStillAt returns an error if the directory has left the mount of at. An access may then have reached the bare mount
// point, and says nothing about the share.
func (d Directory) checkStillAt(sys system, at location) error {
	now, err := d.locate(sys)
	if err == nil && now.mount != at.mount {
		return errors.New("the mount has changed during the check")
	}
	return err
}

// checkMountPoint returns a message unless the parent of the mount point is root's alone. Any other user could replace the
// mount point by a link while systemd mounts the share, and so cover any directory. An error means that the result is unknown.
func (at location) checkMountPoint(ctx context.Context) (problem catalog.Message, err error) {
	if at.pending == "" && !at.isMounted {
		return problem, nil
	}
	point := cmp.Or(at.pending, at.mount.Point)

	// The parent may itself be on a file server.
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()
	isRootsAlone, err := fsutil.ReadGuarded(ctx, path.Dir(point), func(parent string) (bool, error) {
		return servicefs.IsRootsAlone(parent), nil
	})
	//safeguard:mount-below-service
	if err == nil && !isRootsAlone {
		problem = catalog.New(catalog.ShareInUnprotectedDir, "mount", point)
	}
	return problem, err
}

// describeUnmounted explains a location that is not mounted.
func (d Directory) describeUnmounted(at location) catalog.Message {
	if at.pending != "" {
		return catalog.New(catalog.ShareNotMounted, "directory", d.Path, "mount", at.pending)
	}
	return catalog.New(catalog.ShareIsLocal, "directory", d.Path)
}

// findWriter returns the service that stands for the group. Not all services need to write: a web server in front of
// the application does not.
func (d Directory) findWriter(ctx context.Context, sys system, at location) (writer, error) {
	ctx, cancel := context.WithTimeout(ctx, systemdTimeout)
	defer cancel()
	if len(d.Services) == 0 {
		return sys.describe(ctx, resources.Spec{}, at.path)
	}

	var best writer
	for i, s := range d.Services {
		w, err := sys.describe(ctx, s, at.path)
		if err != nil {
			return writer{}, err
		}

		isCandidate := w.isUserKnown && w.restriction == ""
		if isCandidate && len(d.Services) > 1 {
			if err := d.access(ctx, func() error { return w.files.CheckWritable(at.path) }); err == nil {
				return w, nil
			}
		}
		isBetter := w.isUserKnown && !best.isUserKnown
		if i == 0 || isBetter || s.Kind == resources.KindTomcat {
			best = w
		}
	}
	return best, nil
}

// access runs an operation on the share, and returns in time even if the file server does not respond.
func (d Directory) access(ctx context.Context, operation func() error) error {
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()
	_, err := fsutil.ReadGuarded(ctx, d.Path, func(string) (struct{}, error) { return struct{}{}, operation() })
	return err
}

// checkAccess returns why the writer cannot use a mounted directory, or the zero Message. It writes nothing, so a full
// share is no problem here. No other member would have more space.
func (d Directory) checkAccess(ctx context.Context, w writer, at location) (problem catalog.Message, isUnresponsive bool) {
	check := func() error { return w.files.CheckWritable(at.path) }
	isAnswer := func(err error) bool {
		return err == nil || servicefs.IsMissing(err) || servicefs.IsDenied(err) || errors.Is(err, syscall.EROFS)
	}

	// A pause of this machine can spoil one attempt.
	err := d.access(ctx, check)
	if !isAnswer(err) {
		clock.Sleep(ctx, retryDelay)
		err = d.access(ctx, check)
	}

	switch {
	case !isAnswer(err):
		reason := ""
		if errno, ok := errors.AsType[syscall.Errno](err); ok {
			reason = errno.Error()
		}
		return catalog.New(catalog.ShareNoResponse, "directory", d.Path, "error", reason), true
	case servicefs.IsMissing(err):
		problem = catalog.New(catalog.DataDirectoryMissing, "directory", d.Path)
	case errors.Is(err, syscall.EROFS):
		problem = catalog.New(catalog.ShareReadOnly, "directory", d.Path)
	case w.restriction != "":
		problem = catalog.New(catalog.ShareRestricted, "directory", d.Path, "unit", w.unit, "setting", w.restriction, "path", at.path)
	case errors.Is(err, fs.ErrPermission) && w.isUserKnown:
		problem = catalog.New(catalog.ShareDenied, "directory", d.Path, "user", w.user.Name)
	}
	return problem, false
}

// FindMount returns the mount in which this process finds a path without links. unmounted is a mount point at or above the path
// that an administrator has set up but that is not mounted, or "".
func FindMount(dir string) (_ proc.Mount, unmounted string, _ error) {
	table, err := machine{}.mounts(os.Getpid())
	at := table.locate(dir, machine{}.isConfigured)
	return proc.Mount(at.mount), at.pending, err
}
