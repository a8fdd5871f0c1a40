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
	// replacedDir holds the files that a job has replaced or removed, in the directory of keptPath.
	replacedDir = "previous"
	// followUpMark exists beside replacedDir if the files are from a later sync of the same command, or were restored.
	followUpMark = "follow-up"
	// Settings and keys are no larger than maxSettingBytes. See pruneLargeFiles for the other files.
	maxSettingBytes = 1 << 20
)

// keepReplaced keeps the files that some items of an upload, or of a stage of a sync, are about to replace or remove. They have
// their full paths. checkManifest has verified that there is room for them.
func (s Store) keepReplaced(upload string, items []manifestItem) error {
	if exists(s.path(upload, previousDir)) {
		return nil // The destinations may have the new content already.
	}
	root := filepath.Join(s.keptPath(upload), replacedDir)
	for _, f := range items {
		err := walkFiles(f.Path, func(dir, file *handle, name string) error {
			// A WAR file that only needs unpacking is replaced by itself. Its copy would displace one that differs.
			if name != "." || file.Size > maxSettingBytes && f.hasContent() && file.checksum() == f.SHA256 {
				return nil
			}
			// An interrupted job may have left a partial copy.
			return errors.Join(ignoreMissing(removeBeneath(root, f.Path)), keepFile(dir, file, root, f.Path, false))
		})
		if err != nil {
			return describe("keeping the previous version of", f.Path, err)
		}
	}
	return s.syncKept(upload, root)
}

// listSettings returns the items that are not applications. A build can restore an application, but a member's own key or
// setting may exist nowhere else.
func (m manifest) listSettings() []manifestItem {
	return slices.DeleteFunc(slices.Clone(m.Files), manifestItem.isArchive)
}

// isArchive reports whether the service loads an application from the file of the item.
func (f manifestItem) isArchive() bool { return f.Application.Source != "" }

// markFollowUp durably notes that the files of an upload must not displace those that earlier uploads have kept.
func (s Store) markFollowUp(upload string) error {
	if err := os.MkdirAll(s.keptPath(upload), 0o700); err != nil {
		return err
	}
	return fsutil.WritePrivateFile(filepath.Join(s.keptPath(upload), followUpMark), nil)
}

// markRestored notes that the kept files of an upload are in place again, so that they displace no copy that differs.
func (s Store) markRestored(upload string) {
	if exists(filepath.Join(s.keptPath(upload), replacedDir)) {
		_ = s.markFollowUp(upload) // A full disk must not fail the rollback.
	}
}

func removeBeneath(root, path string) error {
	confined, err := os.OpenRoot(root)
	if err != nil {
		return err
	}
	defer confined.Close()
	return confined.Remove("." + path)
}

// A largeCopy is a kept file of more than maxSettingBytes.
type largeCopy struct {
	path, original string
	keptAt         time.Time
	isFollowUp     bool
}

// listLargeCopies returns the large files that jobs have replaced, beginning with the latest. Those of the running upload count
// as follow-ups, because they may still be restored.
func (s Store) listLargeCopies(running string) (all []largeCopy, err error) {
	uploads, _ := os.ReadDir(s.keptPath(""))
	for _, upload := range uploads {
		root := filepath.Join(s.keptPath(upload.Name()), replacedDir)
		info, statErr := os.Lstat(root)
		if statErr != nil {
			continue
		}
		isFollowUp := upload.Name() == running || exists(filepath.Join(s.keptPath(upload.Name()), followUpMark))
		err = errors.Join(err, walkFiles(root, func(_, file *handle, name string) error {
			if file.Size > maxSettingBytes {
				all = append(all, largeCopy{filepath.Join(root, name), name, info.ModTime(), isFollowUp})
			}
			return nil
		}))
	}
	slices.SortStableFunc(all, func(a, b largeCopy) int { return b.keptAt.Compare(a.keptAt) })
	return all, err
}

// pruneLargeFiles removes large files before KeptDays have passed, so that daily syncs of an application do not fill the disk.
func (s Store) pruneLargeFiles(running string, now time.Time) error {
	all, err := s.listLargeCopies(running)
	failures := []error{err}

	// The first copy of a command is what the member had before. Only a later command displaces it.
	var earlier, followUps, latest []largeCopy
	isDisplaced := map[string]bool{}
	for _, kept := range all {
		switch {
		case isDisplaced[kept.original]:
			earlier = append(earlier, kept)
		case kept.isFollowUp:
			followUps = append(followUps, kept)
		default:
			latest, isDisplaced[kept.original] = append(latest, kept), true
		}
	}

	for _, kept := range slices.Backward(earlier) {
		free, total, err := measureDisk(s.Dir)
		isExpired := now.Sub(kept.keptAt) > EarlierLargeDays*24*time.Hour
		if isExpired || err == nil && free < total/5 {
			failures = append(failures, os.Remove(kept.path))
		}
	}
	for _, kept := range slices.Backward(slices.Concat(latest, followUps)) {
		if free, _, err := measureDisk(s.Dir); err == nil && free < reserveBytes {
			failures = append(failures, os.Remove(kept.path))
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
		if err := file.link(root + path); err == nil {
			return nil
		}
	}
	return copyEntry(dir, filepath.Base(path), root+path)
}
