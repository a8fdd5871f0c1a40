package deploy

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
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
				return keepFile(dir, file, root, path, true)
			})
			if err != nil {
				return describe("keeping the files of", e.Path, err)
			}
		}
	}
	return s.syncKept(upload, root)
}

// syncKept makes a directory with kept files durable, if there is one.
func (s Store) syncKept(upload, root string) error {
	if !exists(root) {
		return nil
	}
	removed := filepath.Dir(s.keptPath(upload))
	return errors.Join(syncEntry(root), fsutil.SyncDir(s.keptPath(upload)), fsutil.SyncDir(removed), fsutil.SyncDir(filepath.Dir(removed)))
}

const (
	// replacedDir holds the files that a sync has replaced or removed, in the directory of keptPath.
	replacedDir = "previous"
	// Settings and keys are no larger than maxSettingBytes. Of a larger file, only the last version is kept.
	maxSettingBytes = 1 << 20
)

// nearlyFullBytes is the free space below which a large file is no longer kept. Tests change it.
var nearlyFullBytes int64 = reserveBytes

// keepReplaced keeps the files that a stage of a sync is about to replace or remove. They have their full paths.
// checkManifest has verified that there is room for them.
func (s Store) keepReplaced(stage string, m manifest) error {
	if exists(s.path(stage, previousDir)) {
		return nil // The destinations may have the new content already.
	}
	root := filepath.Join(s.keptPath(stage), replacedDir)
	for _, f := range m.Files {
		err := walkFiles(f.Path, func(dir, file *handle, name string) error {
			if name != "." {
				return nil
			}
			// An interrupted job may have left a partial copy.
			return errors.Join(ignoreMissing(removeBeneath(root, f.Path)), keepFile(dir, file, root, f.Path, false))
		})
		if err != nil {
			return describe("keeping the previous version of", f.Path, err)
		}
	}
	return s.syncKept(stage, root)
}

func removeBeneath(root, path string) error {
	confined, err := os.OpenRoot(root)
	if err != nil {
		return err
	}
	defer confined.Close()
	return confined.Remove("." + path)
}

// pruneLargeFiles removes the large files that syncs have kept, if a later version is kept or the disk is nearly full.
func (s Store) pruneLargeFiles() error {
	type keptSync struct {
		root string
		at   time.Time
	}
	var syncs []keptSync
	uploads, _ := os.ReadDir(s.keptPath(""))
	for _, upload := range uploads {
		root := filepath.Join(s.keptPath(upload.Name()), replacedDir)
		if info, err := os.Lstat(root); err == nil {
			syncs = append(syncs, keptSync{root, info.ModTime()})
		}
	}
	slices.SortFunc(syncs, func(a, b keptSync) int { return b.at.Compare(a.at) })

	var failures []error
	var remaining []string // beginning with the latest
	hasLaterVersion := map[string]bool{}
	for _, kept := range syncs {
		failures = append(failures, walkFiles(kept.root, func(_, file *handle, name string) error {
			if file.Size <= maxSettingBytes {
				return nil
			}
			if hasLaterVersion[name] {
				return os.Remove(filepath.Join(kept.root, name))
			}
			hasLaterVersion[name], remaining = true, append(remaining, filepath.Join(kept.root, name))
			return nil
		}))
	}

	for _, path := range slices.Backward(remaining) {
		if free, err := freeBytes(s.Dir); err == nil && free < nearlyFullBytes {
			failures = append(failures, os.Remove(path))
		}
	}
	return errors.Join(failures...)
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

// keepFile stores a file or link of a directory beneath root. With mayLink, a later write to the original changes the copy.
func keepFile(dir, file *handle, root, path string, mayLink bool) error {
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
	if mayLink && file.is(unix.S_IFREG) {
		if err := unix.Linkat(unix.AT_FDCWD, file.path(), unix.AT_FDCWD, root+path, unix.AT_SYMLINK_FOLLOW); err == nil {
			return nil
		}
	}
	return copyEntry(dir, filepath.Base(path), root+path, 0)
}
