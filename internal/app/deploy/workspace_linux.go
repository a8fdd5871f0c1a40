package deploy

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
)

const (
	privateName = ".had-deploy-0"
	// stagingName is the only entry of a private directory. The service's user can give any directory of root the name of
	// the private directory, so nothing else in there is removed with root's rights.
	stagingName = ".had-staging"
)

// A workspace is an open directory of the service. New entries are assembled in a private subdirectory, where the
// service's user cannot interfere, and then renamed into place.
type workspace struct {
	dir, private *handle
	writer       *account
}

// workspaces holds the workspaces of a job by directory.
type workspaces map[string]*workspace

// open returns the workspace for an entry, and creates the missing directories above the entry.
func (all workspaces) open(e entry) (*workspace, error) {
	if w := all[e.dir()]; w != nil {
		return w, nil
	}
	dir, err := makeDir(e.dir(), e.Writer)
	if err != nil {
		return nil, err
	}
	if err := e.checkRights(dir); err != nil {
		dir.close()
		return nil, err
	}

	w := &workspace{dir: dir, writer: e.Writer}
	w.removePrivate()
	err = os.Mkdir(dir.join(privateName), 0o700)
	afterStep()
	if err == nil {
		w.private, err = w.openPrivate()
	}
	if err != nil {
		dir.close()
		return nil, err
	}
	all[e.dir()] = w
	return w, os.Mkdir(w.private.join(stagingName), 0o700)
}

// stage returns the path at which the replacement for an entry is assembled.
func (all workspaces) stage(e entry) (string, error) {
	w, err := all.open(e)
	if err != nil {
		return "", err
	}
	return w.private.join(stagingName + "/" + e.name()), nil
}

func (all workspaces) close() {
	for _, w := range all { // order-free: closes all
		w.private.close()
		w.removePrivate()
		_ = fsutil.SyncDir(w.dir.path())
		w.dir.close()
	}
}

func (w *workspace) openPrivate() (*handle, error) {
	private, err := w.dir.open(privateName)
	if err != nil {
		return nil, err
	}
	if !private.is(unix.S_IFDIR) || !servicefs.IsRoot(int(private.Uid)) || private.Mode&0o077 != 0 {
		private.close()
		return nil, errors.New("other users have access to the temporary directory")
	}
	return private, nil
}

// removePrivate removes the private directory. After an error, the next job tries again.
func (w *workspace) removePrivate() {
	if private, err := w.openPrivate(); err == nil {
		_ = os.RemoveAll(private.join(stagingName))
		_ = unix.Rmdir(w.dir.join(privateName))
		private.close()
	}
	_ = w.writer.removeAll(w.dir, privateName)
}

// makeDir opens a directory. A missing directory is created by the writer, or else by the owner of its parent.
func makeDir(path string, writer *account) (*handle, error) {
	if dir, err := openDir(path); !errors.Is(err, fs.ErrNotExist) {
		return dir, err
	}
	parent, err := makeDir(filepath.Dir(path), writer)
	if err != nil {
		return nil, err
	}
	defer parent.close()

	// Root must not set an owner in a directory where the service's user can exchange the entry.
	if writer == nil && !servicefs.IsRoot(int(parent.Uid)) {
		writer = &account{UID: int(parent.Uid), GID: int(parent.Gid)}
	}
	if err := writer.mkdir(parent, filepath.Base(path)); err != nil {
		return nil, err
	}
	if err := fsutil.SyncDir(parent.path()); err != nil {
		return nil, err
	}
	return openDir(path)
}

// checkRights verifies that the writer of an entry could replace the entry in its directory, or at least its content.
func (e entry) checkRights(dir *handle) error {
	if e.OnBehalfOf != nil && !e.OnBehalfOf.canRenameAbove(dir) {
		return refuse(sameOwnerRemedy, "the service's user can change %s on the source, but not on this member. "+
			"Only the rights within its mount count", e.Path)
	}
	if e.Writer.canReplace(dir) {
		return nil
	}
	if file, err := dir.open(e.name()); err == nil {
		defer file.close()
		if e.Writer.canOverwrite(file) {
			return nil
		}
	}
	return refuseWriters(e)
}

// refuseWriters returns the error for entries that their writers may not replace.
func refuseWriters(denied ...entry) error {
	var paths, dirs []string
	for _, e := range denied {
		paths, dirs = append(paths, e.Path), append(dirs, cmp.Or(e.namedDir, e.dir()))
	}

	if slices.ContainsFunc(denied, func(e entry) bool { return e.isForUser }) {
		return refuse(sameOwnerRemedy, "the service's user can change %s on the source, but not on this member", strings.Join(paths, ", "))
	}

	// A directory includes those beneath it.
	slices.Sort(dirs)
	var assigned, quoted []string
	for _, dir := range dirs {
		if !slices.ContainsFunc(assigned, func(above string) bool { return fsutil.IsBeneath(dir, above) }) {
			assigned, quoted = append(assigned, dir), append(quoted, strconv.Quote(text.WithoutBackticks(dir)))
		}
	}

	remedy := fmt.Sprintf("if that destination is correct, add deploy_dirs = [%s] to the resource with `hactl config edit`", strings.Join(quoted, ", "))
	if slices.ContainsFunc(denied, func(e entry) bool { return e.namedDir == "" }) {
		remedy += ". If a link leads there, use the real path instead, in --to or in the service's configuration"
	}
	return refuse(remedy, "the service's user cannot write %s. Root does not write there either, because that user can change the link "+
		"or the setting that leads there", strings.Join(paths, ", "))
}

// publish replaces an entry with the staged one. If nothing is staged, it removes the entry.
func (all workspaces) publish(e entry) error {
	defer afterStep()
	staged, err := all.stage(e)
	if err != nil {
		return err
	}
	dir := all[e.dir()].dir
	replacement, err := openStored(staged)
	if errors.Is(err, fs.ErrNotExist) {
		return e.remove(dir)
	}
	if err != nil {
		return err
	}
	defer replacement.close()

	current, err := dir.open(e.name())
	if err == nil {
		defer current.close()
	}
	switch {
	case !e.Writer.canReplace(dir):
		// The user could change only the content. A rename has the same effect, and leaves no partial file after a crash.
		isReadable := replacement.is(unix.S_IFREG) && e.Writer.checkRead(replacement) == nil
		if err != nil || !isReadable || !e.Writer.canOverwrite(current) {
			return refuseWriters(e)
		}
		err = copyPermissions(current, staged)
	case err != nil:
		err = ignoreMissing(err)
	case current.is(unix.S_IFDIR) || replacement.is(unix.S_IFDIR): // Only a file can be replaced in one step.
		err = e.remove(dir)
	}
	if err := errors.Join(err, e.Readers.restrict(staged), syncEntry(staged)); err != nil {
		return err
	}
	return errors.Join(os.Rename(staged, dir.join(e.name())), fsutil.SyncDir(dir.path()))
}

// remove deletes an entry from its directory without following links, unless the entry contains a mount point.
func (e entry) remove(dir *handle) error {
	defer afterStep()
	if _, err := measure(dir, e.name(), 0); err != nil {
		return err
	}
	return errors.Join(e.Writer.removeAll(dir, e.name()), fsutil.SyncDir(dir.path()))
}
