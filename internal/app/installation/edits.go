package installation

import (
	"archive/zip"
	"context"
	"errors"
	"hash/crc32"
	"hash/maphash"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// Edit is a file from a WAR file that was changed or removed in the unpacked directory.
type Edit struct {
	Path      string // Absolute.
	IsRemoved bool

	isLastEntry bool
}

// showsInterruption relies on the fact that Tomcat unpacks the entries in order.
func (e Edit) showsInterruption() bool { return e.IsRemoved && e.isLastEntry }

// EditScanner finds edits in unpacked applications. It reads a file only if its size or times have changed, and never
// visits a directory that the WAR file lacks. The zero value is ready for use, and it is safe for concurrent use.
type EditScanner struct {
	mu sync.Mutex
	// checksums holds the CRC-32 of each file, by a hash of its path.
	checksums map[uint64]checksum
}

type checksum struct {
	stamp fileStamp
	crc   uint32
}

// fileStamp changes whenever the content of a file does.
type fileStamp struct{ size, modified, changed int64 }

func stampOf(info fs.FileInfo) fileStamp {
	return fileStamp{info.Size(), info.ModTime().UnixNano(), fsutil.ChangeTime(info).UnixNano()}
}

var pathSeed = maphash.MakeSeed()

const (
	maxChecksums = 200_000
	// maxEditPathBytes limits the copies of the unpacked directory's path, which each edit repeats.
	maxEditPathBytes = 16 << 20
	// maxListedDirBytes is the size of a directory with about 2,000 entries.
	maxListedDirBytes = 64 << 10
	// stampResolution is the time within which two changes of a file may get the same stamp.
	stampResolution = 2 * time.Second
)

// Edits returns the files from an application's WAR file that were changed or removed in its unpacked directory, sorted by
// path. There are none while Tomcat unpacks the WAR file, or if its next start would do so.
func (s *EditScanner) Edits(ctx context.Context, files servicefs.FS, app Application) ([]Edit, error) {
	if app.Unpacked == "" {
		return nil, nil
	}
	before, err := files.Stat(app.Source)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	state := readUnpackState(files, app)
	isUnpacking := state == untracked && mayBeUnpacking(files, app)
	if state == notUnpacked || isUnpacking {
		return nil, nil
	}

	edits, compareErr := s.compare(ctx, files, app)

	// The result is worthless if a redeployment has begun in the meantime.
	after, err := files.Stat(app.Source)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	wasReplaced := !after.ModTime().Equal(before.ModTime()) || readUnpackState(files, app) != state
	isForeign := state == untracked && slices.ContainsFunc(edits, Edit.showsInterruption) // UnpackChecker reports it.
	if wasReplaced || isForeign {
		return nil, nil
	}
	return edits, compareErr
}

func ignoreMissing(err error) error {
	if servicefs.IsMissing(err) {
		return nil
	}
	return err
}

// compare returns the entries of the WAR file that differ in the unpacked directory.
func (s *EditScanner) compare(ctx context.Context, files servicefs.FS, app Application) (edits []Edit, _ error) {
	entries, err := listArchive(files, app.Source)
	hasLongPaths := len(entries)*len(app.Unpacked) > maxEditPathBytes
	if errors.Is(err, zip.ErrFormat) || errors.Is(err, ErrArchiveTooLarge) || hasLongPaths {
		return nil, nil // Such a file must not prevent the comparison of all others.
	}
	if err != nil {
		return nil, err
	}

	// If an archive repeats a name, the last entry counts. On Windows, that includes names that differ only in case.
	byDir := map[string]map[string]*zip.File{}
	for _, entry := range entries {
		dir, name := filepath.Split(fsutil.FoldPath(filepath.Clean(entry.Name)))
		if byDir[dir] == nil {
			byDir[dir] = map[string]*zip.File{}
		}
		byDir[dir][name] = entry
	}

	for dir, wanted := range byDir { // order-free: sorted below
		listed := listSmallDirectory(files, filepath.Join(app.Unpacked, dir))
		for name, entry := range wanted { // order-free: sorted below
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			path := filepath.Join(app.Unpacked, entry.Name)
			isEqual, err := s.matchesEntry(ctx, files, path, listed[name], entry)
			if ignoreMissing(err) != nil && !servicefs.IsDenied(err) {
				return nil, err
			}
			if !isEqual {
				edits = append(edits, Edit{Path: path, IsRemoved: servicefs.IsMissing(err), isLastEntry: entry == entries[len(entries)-1]})
			}
		}
	}
	slices.SortFunc(edits, func(a, b Edit) int { return strings.Compare(a.Path, b.Path) })
	return edits, nil
}

// listSmallDirectory describes the regular files of a directory, which is much cheaper than a request for each file. It
// returns nothing if the directory cannot be read or is large, as when it also holds uploads.
func listSmallDirectory(files servicefs.FS, dir string) map[string]fs.FileInfo {
	if runtime.GOOS == "windows" {
		return nil // A listing opens every entry there, and the size of a directory is not reliable.
	}
	if info, err := files.Stat(dir); err != nil || info.Size() > maxListedDirBytes {
		return nil
	}
	entries, _ := files.ReadDir(dir)
	byName := map[string]fs.FileInfo{}
	for _, entry := range entries {
		if entry.Mode().IsRegular() {
			byName[entry.Name()] = entry
		}
	}
	return byName
}

// matchesEntry reports whether a file has the content of an archive's entry. info describes the file, or is nil.
func (s *EditScanner) matchesEntry(ctx context.Context, files servicefs.FS, path string, info fs.FileInfo, entry *zip.File) (_ bool, err error) {
	if info == nil {
		if info, err = files.Stat(path); err != nil {
			return false, err
		}
	}
	if !info.Mode().IsRegular() {
		return false, fs.ErrNotExist
	}
	if uint64(info.Size()) != entry.UncompressedSize64 {
		return false, nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	key := maphash.String(pathSeed, path)
	//safeguard:edit-keeps-date
	if known := s.checksums[key]; known.stamp == stampOf(info) {
		return known.crc == entry.CRC32, nil
	}

	isSettled := time.Since(fsutil.ChangeTime(info)).Abs() > stampResolution
	file, err := files.Open(path)
	if err != nil {
		return false, err
	}
	defer file.Close()
	sum := crc32.NewIEEE()
	if err := fsutil.CopyThrottled(ctx, sum, file, min(info.Size(), maxArchiveBytes)); err != nil {
		return false, err
	}

	if s.checksums == nil || len(s.checksums) >= maxChecksums {
		s.checksums = map[uint64]checksum{}
	}
	if isSettled {
		s.checksums[key] = checksum{stampOf(info), sum.Sum32()}
	}
	return sum.Sum32() == entry.CRC32, nil
}
