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

	"golang.org/x/sys/unix"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
)

// afterStep is called after each change on disk. Tests use it to end the process there.
var afterStep = func() {}

// savedPath returns the directory with the entries that a file of an upload has replaced.
func (s Store) savedPath(upload string, file int) string {
	return filepath.Join(s.path(upload, previousDir), strconv.Itoa(file))
}

// install carries out Install. It can be interrupted and repeated at any point.
func (s Store) install(upload string, m manifest) error {
	all := workspaces{}
	defer all.close()

	// Seal has just verified the upload, which only root can change. After a failed rollback, the upload may be weeks old.
	isRepeated := exists(s.path(upload, previousDir))
	stage := func(i int, f manifestItem) (err error) {
		defer afterStep()
		if f.hasContent() && isRepeated {
			_, err = s.verify(upload, i, f.SHA256, false)
		}
		if err == nil {
			err = all.stageItem(f, s.path(upload, strconv.Itoa(i)))
		}
		if err != nil {
			return describe("writing", f.Path, err)
		}
		return nil
	}

	// Everything that needs disk space comes first. If it fails, nothing has changed and nothing needs to be restored.
	for i, f := range m.Files {
		if m.isNested(f) {
			continue
		}
		if err := stage(i, f); err != nil {
			return err
		}
	}
	if err := s.keepRemoved(upload, m, func(manifestItem) bool { return false }); err != nil {
		return err
	}
	if err := s.savePrevious(upload, m); err != nil {
		return err
	}

	for i, f := range m.Files {
		if m.isNested(f) { // Its directory has only just been published.
			if err := stage(i, f); err != nil {
				return err
			}
		}
		if err := all.publishItem(m.Base, f); err != nil {
			return describe("replacing", f.Path, err)
		}
	}
	return nil
}

// savePrevious stores everything that an upload replaces. The unpacked directory is included, because it may be the only
// form of the application, or contain files that an administrator has edited.
func (s Store) savePrevious(upload string, m manifest) error {
	// After the first change, the destinations no longer hold the previous version, so it is saved only once.
	saved := s.path(upload, previousDir)
	if exists(saved) {
		return fsutil.SyncDir(s.path(upload, ""))
	}
	partial := saved + ".partial"
	if err := errors.Join(os.RemoveAll(partial), os.MkdirAll(partial, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(partial)

	for i, f := range m.Files {
		if err := f.save(filepath.Join(partial, strconv.Itoa(i))); err != nil {
			return describe("saving the previous version of", f.Path, err)
		}
	}
	if err := syncEntry(partial); err != nil {
		return err
	}
	defer afterStep()
	return errors.Join(os.Rename(partial, saved), fsutil.SyncDir(s.path(upload, "")))
}

// save stores the current entries in a new directory.
func (f manifestItem) save(to string) error {
	if _, err := f.inspect(); err != nil {
		return err
	}
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}

	// A setting is small, and an administrator may still edit it in place if the job is interrupted.
	duplicate := copyEntry
	if f.isArchive() {
		duplicate = linkEntry
	}
	for _, e := range f.entries() {
		dir, err := openDir(e.dir())
		if err == nil {
			err = duplicate(dir, e.name(), filepath.Join(to, e.savedName()))
			dir.close()
		}
		if ignoreMissing(err) != nil {
			return err
		}
		afterStep()
	}
	return nil
}

// stageItem assembles the file of an item, with the permissions of the file that it replaces, and its unpacked directory.
func (all workspaces) stageItem(f manifestItem, content string) error {
	if f.IsRemoved {
		return nil
	}
	staged, err := all.stage(f.File)
	if err != nil {
		return err
	}
	dir, writer := all[f.File.dir()].dir, f.File.Writer

	// A new file may be a private key, so by default only the service gets access.
	uid, gid := f.UID, f.GID
	if uid < 0 {
		uid = int(dir.Uid)
	}
	if gid < 0 {
		gid = int(dir.Gid)
	}
	if writer != nil {
		uid, gid = writer.UID, writer.GID
	}
	if f.Link != "" {
		return errors.Join(os.Symlink(f.Link, staged), os.Lchown(staged, uid, gid))
	}
	if err := copyContent(content, staged); err != nil {
		return err
	}

	previous, err := dir.open(f.File.name())
	if err == nil {
		defer previous.close()
	}
	switch {
	case err != nil || !previous.is(unix.S_IFREG):
		err = errors.Join(ignoreMissing(err), os.Chown(staged, uid, gid), os.Chmod(staged, cmp.Or(f.Mode.Perm(), 0o640)))
	case writer != nil && !writer.canOverwrite(previous): // The user could replace the file only by one of their own.
		err = errors.Join(copyPermissions(previous, staged), os.Chown(staged, uid, gid))
	default:
		err = copyPermissions(previous, staged)
	}
	if err != nil {
		return err
	}
	return all.stageUnpacked(f, staged)
}

// stageUnpacked unpacks a staged WAR file, as Tomcat would have done on a single server. A cold standby may not start for
// weeks, and in the meantime Debian's package would fill a missing ROOT directory with its welcome page.
func (all workspaces) stageUnpacked(f manifestItem, war string) error {
	if f.Application.Unpacked == "" || f.Directory.Path == "" {
		return nil
	}

	// The previous tracker shows with which user and umask Tomcat creates files.
	owner, mode := f.Account, fs.FileMode(0o750)
	if tracker, exists := statEntry(filepath.Join(f.Directory.Path, installation.WARTracker)); exists {
		owner = cmp.Or(owner, &account{UID: int(tracker.Uid), GID: int(tracker.Gid)})
		mode = fs.FileMode(0o700 | tracker.Mode&0o064 | tracker.Mode&0o044>>2)
	}
	if owner == nil || len(readIndex(openStored(war))) == 0 {
		return nil // Tomcat unpacks the file, or reports that a restored file is damaged.
	}

	staged, err := all.stage(f.Directory)
	if err != nil || exists(staged) {
		return err
	}
	if !f.Account.canReplace(all[f.Directory.dir()].dir) {
		return nil // An administrator has made the appBase read-only, so the service's user must own nothing in there.
	}
	return unpack(war, staged, *owner, mode)
}

func (all workspaces) publishItem(base string, f manifestItem) error {
	for _, e := range f.entries() {
		if !exists(e.dir()) && all[e.dir()] == nil {
			continue // There is nothing to install and nothing to remove.
		}
		if err := all.publish(e); err != nil {
			return err
		}
	}
	return f.removeCompiledPages(base)
}

// restore carries out Restore. It can be interrupted and repeated at any point.
func (s Store) restore(upload string, m manifest) error {
	m.Files = slices.Clone(m.Files)
	for i := range m.Files {
		m.Files[i].Earlier, m.Files[i].File.Readers = nil, nil
	}
	if err := s.revert(upload, m); err != nil {
		return err
	}
	s.markRestored(upload)
	return nil
}

// revert carries out Revert. It can be interrupted and repeated at any point.
func (s Store) revert(upload string, m manifest) error {
	// A member that has never installed the upload may still have to install the earlier version of another member.
	if slices.ContainsFunc(m.Files, func(f manifestItem) bool { return f.Earlier != nil }) {
		if err := s.savePrevious(upload, m); err != nil {
			return err
		}
	}

	all := workspaces{}
	defer all.close()
	if _, err := os.Lstat(s.path(upload, previousDir)); err != nil {
		for _, f := range m.Files { // An interrupted installation may have left its private directories behind.
			for _, e := range f.entries() {
				if exists(e.dir()) {
					_, _ = all.open(e)
				}
			}
		}
		return ignoreMissing(err)
	}

	if err := s.keepRemoved(upload, m, manifestItem.wasChangedSince); err != nil {
		return err
	}
	for i, f := range m.Files {
		if m.isNested(f) {
			continue
		}
		var err error
		if f.Earlier != nil {
			err = all.stageEarlier(f, s.earlierPath(upload, i), s.editsPath(upload, i))
		} else {
			err = all.stageSaved(f, s.savedPath(upload, i))
		}
		if err == nil {
			err = all.publishItem(m.Base, f)
		}
		if err != nil {
			return describe("restoring", f.Path, err)
		}
	}
	return nil
}

// wasChangedSince reports whether the destination holds another file than the uploaded one.
func (f manifestItem) wasChangedSince() bool {
	return exists(f.Path) && checksumOf(openEntry(f.Path)) != f.SHA256
}

// stageEarlier assembles the version that the item has adopted from another member.
func (all workspaces) stageEarlier(f manifestItem, content, edits string) error {
	f.IsRemoved = f.Earlier.SHA256 == ""
	if name := f.Earlier.Name; name != "" {
		f.File, f.Directory = f.Directory.sibling(name+".war"), f.Directory.sibling(name)
	}
	if err := all.stageItem(f, content); err != nil || f.Directory.Path == "" {
		return err
	}
	unpacked, err := all.stage(f.Directory)
	if err != nil {
		return err
	}
	return applyEdits(edits, unpacked)
}

// stageSaved assembles the entries that the item has replaced on this member.
func (all workspaces) stageSaved(f manifestItem, savedDir string) error {
	saved, err := openStored(savedDir)
	if err != nil {
		return errFilesGone
	}
	defer saved.close()

	// The unpacked new version may have filled the disk.
	if f.Directory.Path != "" {
		if err := all.publish(f.Directory); err != nil {
			return err
		}
	}
	for _, e := range f.entries() {
		if !exists(saved.join(e.savedName())) {
			continue
		}
		staged, err := all.stage(e)
		if err != nil {
			return err
		}
		if err := copyEntry(saved, e.savedName(), staged); err != nil {
			return err
		}
		afterStep()
	}

	// A cold standby may never have unpacked the previous version.
	if f.Directory.Path == "" {
		return nil
	}
	war, err := all.stage(f.File)
	if err != nil {
		return err
	}
	return all.stageUnpacked(f, war)
}

// removeCompiledPages removes the classes of an application's JSPs from its work directory. Tomcat would keep using them if
// the new pages have the same timestamps, as in a reproducible build. The saved sessions there must stay.
func (f manifestItem) removeCompiledPages(base string) error {
	if f.Directory.Path == "" {
		return nil
	}

	// Root clears the standard place, work/ENGINE/HOST/APPLICATION, where a manual start may have left files of root.
	if base != "" {
		if work, err := openDir(filepath.Join(base, "work")); err == nil {
			defer work.close()
			if err := asRoot.removeMatches(work, "*", "*", f.Directory.name(), "org"); err != nil {
				return err
			}
		}
	}

	dirs := append([]string{f.Application.WorkDir}, f.OtherWorkDirs...)
	for _, e := range f.Superseded {
		dirs = append(dirs, filepath.Join(filepath.Dir(f.Application.WorkDir), e.name()))
	}
	for _, dir := range dirs {
		if !filepath.IsAbs(dir) {
			continue
		}

		work, err := f.Account.resolve(dir)
		if err != nil {
			continue // Tomcat cannot reach the directory either.
		}
		err = f.Account.removeMatches(work, "org", "apache", "jsp")
		work.close()
		if err != nil {
			return fmt.Errorf("removing the compiled pages in %s: %v", dir, err)
		}
	}
	return nil
}

// removeMatches removes the paths beneath dir that consist of the given names, where "*" stands for any name.
func (a *account) removeMatches(dir *handle, names ...string) error {
	return forEachChild(dir, 0, func(name string) error {
		if names[0] != "*" && names[0] != name {
			return nil
		}
		if len(names) == 1 {
			return errors.Join(a.removeAll(dir, name), fsutil.SyncDir(dir.path()))
		}
		child, err := dir.open(name)
		if err != nil {
			return ignoreMissing(err)
		}
		defer child.close()
		return a.removeMatches(child, names[1:]...)
	})
}

// describe adds the destination to an error. It omits the paths in system errors, which are those of handles.
func describe(action, path string, err error) error {
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		err = errno
	}
	return fmt.Errorf("%s %s: %w", action, path, err)
}
