package deploy

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"hacluster/internal/fsutil"
)

// afterStep is called after each change on disk. Tests use it to end the process there.
var afterStep = func() {}

// A destination is the open directory of one file. New entries are assembled in a private subdirectory, where the
// service's user cannot interfere, and then renamed into place.
type destination struct {
	Change
	dir, private *handle
	privateName  string
}

func openDestination(c Change, number int) (*destination, error) {
	dir, err := openDir(filepath.Dir(c.Path))
	if err != nil {
		return nil, err
	}
	d := &destination{Change: c, dir: dir, privateName: fmt.Sprintf(".had-deploy-%d", number)}

	err = errors.Join(os.RemoveAll(dir.join(d.privateName)), os.Mkdir(dir.join(d.privateName), 0o700))
	afterStep()
	if err == nil {
		d.private, err = dir.open(d.privateName)
	}
	if err == nil && (!d.private.is(unix.S_IFDIR) || !isTrustedOwner(&d.private.Stat_t) || d.private.Mode&0o077 != 0) {
		err = errors.New("other users have access to the temporary directory")
	}
	if err != nil {
		d.close()
		return nil, describe("preparing", c, err)
	}
	return d, nil
}

func (d *destination) close() {
	if d.private != nil {
		d.private.close()
	}
	_ = os.RemoveAll(d.dir.join(d.privateName)) // The next job tries again.
	_ = fsutil.SyncDir(d.dir.path())
	d.dir.close()
}

// publish replaces the entries with those in the private directory, and removes those that it lacks.
func (d *destination) publish() error {
	for _, name := range d.entries() {
		from, to := d.private.join(name), d.dir.join(name)
		if err := syncEntry(from); err != nil {
			return err
		}

		// Only a file can be replaced in one step.
		current, err := os.Lstat(to)
		if !exists(from) || err == nil && current.IsDir() {
			if err := d.remove(name); err != nil {
				return err
			}
		}
		if exists(from) {
			if err := os.Rename(from, to); err != nil {
				return err
			}
		}
		afterStep()
	}
	return fsutil.SyncDir(d.dir.path())
}

// remove deletes an entry without following links, unless it contains a mount point.
func (d *destination) remove(name string) error {
	defer afterStep()
	if _, err := measure(d.dir, name, 0); err != nil {
		return err
	}
	return os.RemoveAll(d.dir.join(name))
}

// install carries out Install. It can be interrupted and repeated at any point.
func (s Store) install(upload string, m manifest) error {
	// After the first change, the destinations no longer hold the previous version, so it is saved only once.
	saved := s.path(upload, previousDir)
	isFirstAttempt := !exists(saved)
	if isFirstAttempt {
		saved += ".partial"
		if err := os.RemoveAll(saved); err != nil {
			return err
		}
		defer os.RemoveAll(saved)
	}

	// Everything that needs disk space comes first. If it fails, nothing has changed and nothing needs to be restored.
	var destinations []*destination
	for i, f := range m.Files {
		dest, err := openDestination(f.Change, i)
		if err != nil {
			return err
		}
		defer dest.close()
		destinations = append(destinations, dest)

		savedDir := filepath.Join(saved, strconv.Itoa(i))
		if isFirstAttempt {
			if err := dest.save(savedDir); err != nil {
				return describe("saving the previous version of", f.Change, err)
			}
		}
		if _, err = s.verify(upload, i, f.SHA256, false); err == nil {
			err = dest.prepare(s.path(upload, strconv.Itoa(i)), savedDir, m.GID)
		}
		if err != nil {
			return describe("writing", f.Change, err)
		}
		afterStep()
	}

	if isFirstAttempt {
		if err := syncEntry(saved); err != nil {
			return err
		}
		if err := os.Rename(saved, s.path(upload, previousDir)); err != nil {
			return err
		}
		afterStep()
	}
	if err := fsutil.SyncDir(s.path(upload, "")); err != nil {
		return err
	}

	for _, dest := range destinations {
		if err := errors.Join(dest.publish(), removeCompiledPages(m.Base, dest.Change)); err != nil {
			return describe("replacing", dest.Change, err)
		}
	}
	return nil
}

// save copies the current entries into a new directory. The unpacked directory is included, because it may be the only
// form of the application, or contain files that an administrator has edited.
func (d *destination) save(to string) error {
	if _, err := inspect(d.Change); err != nil {
		return err
	}
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	for _, name := range d.entries() {
		if err := copyEntry(d.dir, name, filepath.Join(to, name), 0); err != nil {
			return err
		}
		afterStep()
	}
	return nil
}

// prepare copies an uploaded file into the private directory, with the permissions of the file that it replaces.
func (d *destination) prepare(uploaded, savedDir string, gid int) error {
	name := filepath.Base(d.Path)
	path := d.private.join(name)
	if err := copyContent(uploaded, path); err != nil {
		return err
	}

	previous, err := newHandle(fsutil.OpenAt(unix.AT_FDCWD, filepath.Join(savedDir, name), unix.O_PATH|unix.O_NOFOLLOW))
	if err == nil {
		defer previous.close()
		if previous.is(unix.S_IFREG) {
			return copyPermissions(previous, path)
		}
	}

	// A new file may be a private key, so only the service gets access.
	if gid < 0 {
		gid = int(d.dir.Gid)
	}
	return errors.Join(ignoreMissing(err), os.Chown(path, int(d.dir.Uid), gid), os.Chmod(path, 0o640))
}

// restore carries out Restore. It can be interrupted and repeated at any point.
func (s Store) restore(upload string, m manifest) error {
	_, err := os.Lstat(s.path(upload, previousDir))
	if err != nil {
		for i, f := range m.Files { // An interrupted installation may have left its private directories behind.
			if dest, err := openDestination(f.Change, i); err == nil {
				dest.close()
			}
		}
		return ignoreMissing(err)
	}

	for i, f := range m.Files {
		dest, err := openDestination(f.Change, i)
		if err != nil {
			return err
		}
		err = dest.restore(filepath.Join(s.path(upload, previousDir), strconv.Itoa(i)))
		dest.close()
		if err := errors.Join(err, removeCompiledPages(m.Base, f.Change)); err != nil {
			return describe("restoring", f.Change, err)
		}
	}
	return nil
}

func (d *destination) restore(savedDir string) error {
	saved, err := newHandle(fsutil.OpenAt(unix.AT_FDCWD, savedDir, unix.O_PATH))
	if err != nil {
		return errFilesGone
	}
	defer saved.close()

	// The unpacked new version may have filled the disk.
	if d.IsApplication {
		if err := d.remove(d.entries()[1]); err != nil {
			return err
		}
	}
	for _, name := range d.entries() {
		if err := copyEntry(saved, name, d.private.join(name), 0); err != nil {
			return err
		}
		afterStep()
	}
	return d.publish()
}

// removeCompiledPages removes the classes of an application's JSPs from work/ENGINE/HOST/APPLICATION. Tomcat would keep
// using them if the new pages have the same timestamps, as in a reproducible build. The saved sessions there must stay.
func removeCompiledPages(base string, c Change) error {
	if base == "" || !c.IsApplication {
		return nil
	}
	work, err := openDir(filepath.Join(base, "work"))
	if err != nil {
		return nil // The directory is missing, or behind a link that is not followed.
	}
	defer work.close()
	return removeMatches(work, "*", "*", c.entries()[1], "org")
}

// removeMatches removes the paths beneath dir that consist of the given names, where "*" stands for any name.
func removeMatches(dir *handle, names ...string) error {
	return forEachChild(dir, 0, func(name string) error {
		if names[0] != "*" && names[0] != name {
			return nil
		}
		if len(names) == 1 {
			return errors.Join(os.RemoveAll(dir.join(name)), fsutil.SyncDir(dir.path()))
		}
		child, err := dir.open(name)
		if err != nil {
			return ignoreMissing(err)
		}
		defer child.close()
		return removeMatches(child, names[1:]...)
	})
}

// describe adds the destination to an error. It omits the paths in system errors, which are those of handles.
func describe(action string, c Change, err error) error {
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		err = errno
	}
	return fmt.Errorf("%s %s: %w", action, c.Path, err)
}
