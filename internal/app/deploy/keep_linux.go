package deploy

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
)

// keepRemoved keeps what a job is about to remove, unless it is part of an archive. The saved previous version does not
// suffice, because the next deployment replaces it, and a rollback saves nothing. keepsFile selects the items whose own
// file is kept too.
//
// Each job gets a new directory, in which the files have their full paths.
func (s Store) keepRemoved(upload string, m manifest, keepsFile func(manifestItem) bool) (err error) {
	earlier, _ := filepath.Glob(filepath.Join(s.keptPath(upload), "*"))
	root := filepath.Join(s.keptPath(upload), time.Now().Format("2006-01-02T150405.000000"))
	defer func() {
		if err != nil {
			_ = os.RemoveAll(root) // The originals are still in place.
		}
	}()

	for _, f := range m.Files {
		if m.isNested(f) {
			continue
		}
		for _, e := range f.entries() {
			if e.Path == f.Path && !keepsFile(f) {
				continue
			}
			installed := readIndex(openEntry(f.archiveOf(e)))
			err := walkFiles(e.Path, func(dir, file *handle, name string) error {
				path := filepath.Join(e.Path, name)
				if name == installation.WARTracker || installed.has(name, file) || isKept(earlier, path, file) {
					return nil
				}
				return keepFile(dir, file, root, path)
			})
			if err != nil {
				return describe("keeping the files of", e.Path, err)
			}
		}
	}

	if !exists(root) {
		return nil
	}
	return errors.Join(syncEntry(root), fsutil.SyncDir(s.keptPath(upload)), fsutil.SyncDir(s.keptPath("")), fsutil.SyncDir(s.Dir))
}

// isKept reports whether an earlier job has kept a file. A job that fails is repeated, and must not fill the disk.
func isKept(roots []string, path string, file *handle) bool {
	for _, root := range roots {
		var kept unix.Stat_t
		if unix.Lstat(root+path, &kept) == nil && kept.Size == file.Size && kept.Mtim == file.Mtim {
			return true
		}
	}
	return false
}

// keepFile stores a file or link of a directory beneath root.
func keepFile(dir, file *handle, root, path string) error {
	// If the service's user exchanges a link and a directory during the walk, the path leads through a kept link.
	if err := os.MkdirAll(root, 0o700); err != nil {
		return err
	}
	confined, err := os.OpenRoot(root)
	if err != nil {
		return err
	}
	defer confined.Close()
	if err := confined.MkdirAll("."+filepath.Dir(path), 0o700); err != nil {
		return err
	}

	// A hard link needs no space, which matters if the failed version has filled the disk.
	if file.is(unix.S_IFREG) {
		if err := unix.Linkat(unix.AT_FDCWD, file.path(), unix.AT_FDCWD, root+path, unix.AT_SYMLINK_FOLLOW); err == nil {
			return nil
		}
	}
	return copyEntry(dir, filepath.Base(path), root+path, 0)
}
