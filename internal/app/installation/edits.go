package installation

import (
	"archive/zip"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// Edit is a file in which the unpacked directory differs from its WAR file.
type Edit struct {
	Path      string // Absolute.
	IsRemoved bool
	IsAdded   bool // The WAR file lacks this setting or program. Only FindEdits sets it.

	isLastEntry bool
}

// showsInterruption relies on the fact that Tomcat unpacks the entries in order.
func (e Edit) showsInterruption() bool { return e.IsRemoved && e.isLastEntry }

// maxEditPathBytes limits the copies of the unpacked directory's path, which each edit repeats.
const maxEditPathBytes = 16 << 20

// FindEdits returns the files from an application's WAR file that were changed or removed in its unpacked directory, sorted
// by path, then the settings that were added, and how many files it has checked. There are no edits while Tomcat unpacks the WAR file, or if its next start
// would do so. It never visits a directory that the WAR file lacks. ErrArchiveTooLarge and zip.ErrFormat mean that the
// application cannot be checked.
func FindEdits(ctx context.Context, files servicefs.FS, app Application) (edits []Edit, checked int, _ error) {
	if app.Unpacked == "" {
		return nil, 0, nil
	}
	before, err := files.Stat(app.Source)
	if err != nil {
		return nil, 0, ignoreMissing(err)
	}

	state := readUnpackState(files, app)
	isUnpacking := state == Untracked && mayBeUnpacking(files, app)
	if !state.IsServed() || isUnpacking {
		return nil, 0, nil
	}
	edits, checked, compareErr := compareUnpacked(ctx, files, app)

	// The result is worthless if a redeployment has begun in the meantime.
	after, err := files.Stat(app.Source)
	if err != nil {
		return nil, 0, ignoreMissing(err)
	}
	wasReplaced := !after.ModTime().Equal(before.ModTime()) || readUnpackState(files, app) != state
	isForeign := state == Untracked && slices.ContainsFunc(edits, Edit.showsInterruption) // UnpackChecker reports it.
	if wasReplaced || isForeign {
		return nil, 0, nil
	}
	if compareErr == nil {
		edits = append(edits, findAdded(ctx, files, app)...)
	}
	return edits, checked, compareErr
}

// findAdded looks only where vendors tell their users to put settings and drivers. It follows compareUnpacked.
func findAdded(ctx context.Context, files servicefs.FS, app Application) (added []Edit) {
	candidates := map[string]bool{}
	for _, dir := range []string{"WEB-INF", "WEB-INF/classes", "WEB-INF/lib"} {
		entries, _ := files.ReadDir(filepath.Join(app.Unpacked, dir))
		for _, e := range entries {
			name := filepath.Join(dir, e.Name())
			if e.Mode().IsRegular() && (isSetting(name) || filepath.Ext(name) == ".jar") && !IsBackup(e.Name()) {
				candidates[name] = true
			}
		}
	}

	p, _, err := checksums.acquire(ctx, app.Unpacked)
	if err != nil {
		return nil
	}
	defer p.release()
	index := p.index
	if index == nil { // The WAR file has only just changed.
		if index, err = listArchive(files, app.Source); err != nil {
			return nil
		}
	}
	for _, entry := range index {
		delete(candidates, entry.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(candidates)) {
		added = append(added, Edit{Path: filepath.Join(app.Unpacked, name), IsAdded: true})
	}
	return added
}

func ignoreMissing(err error) error {
	if servicefs.IsMissing(err) {
		return nil
	}
	return err
}

// checkMark identifies the stamp with which a file was compared with its entry, and the result. It is never zero. Whoever
// finds two stamps with the same mark can only hide an edit of their own.
func checkMark(s fsutil.Stamp, isEqual bool) uint64 {
	const prime = 0x9e3779b97f4a7c15
	var mark uint64
	for _, word := range [...]uint64{s.Inode, uint64(s.Size), uint64(s.Modified), uint64(s.Changed)} {
		mark = (mark ^ mark>>29 ^ word) * prime
	}
	if isEqual {
		return mark | 3
	}
	return mark&^1 | 2
}

// compareUnpacked returns the entries of the WAR file that differ in the unpacked directory, and the number of all entries.
func compareUnpacked(ctx context.Context, files servicefs.FS, app Application) (edits []Edit, _ int, _ error) {
	p, known, err := checksums.acquire(ctx, app.Unpacked)
	if err != nil {
		return nil, 0, err
	}
	defer p.release()

	// The table of contents is read only when the WAR file has changed.
	info, err := files.Stat(app.Source)
	if err != nil {
		return nil, 0, err
	}
	archive, began := fsutil.StampOf(info), time.Now()
	if p.index == nil || archive != known.Stamp {
		p.index = nil
		index, err := listArchive(files, app.Source)
		if err != nil {
			return nil, 0, err
		}
		if len(index)*len(app.Unpacked) > maxEditPathBytes || !checksums.reserve(p, len(index)) {
			return nil, 0, ErrArchiveTooLarge
		}
		p.index = index
	}
	marks := make([]uint64, len(p.index))
	if archive == known.Stamp {
		copy(marks, known.Checked)
	}
	defer func() { // What has been read so far is kept after an error too.
		if !archive.IsSettled(began) {
			p.index = nil
		} else if archive != known.Stamp || !slices.Equal(marks, known.Checked) {
			checksums.store(p, cachedResult{Stamp: archive, Checked: marks})
		}
	}()

	addEdit := func(i int, state servicefs.FileState) {
		edits = append(edits, Edit{Path: filepath.Join(app.Unpacked, p.index[i].Name), IsRemoved: state == servicefs.Missing,
			isLastEntry: i == len(p.index)-1})
	}

	// The stamps show which files have changed since they were last read.
	var changed []int
	names := make([]string, 0, servicefs.MaxBatchFiles)
	for first := 0; first < len(p.index); first += servicefs.MaxBatchFiles {
		names = names[:0]
		for _, entry := range p.index[first:min(first+servicefs.MaxBatchFiles, len(p.index))] {
			names = append(names, entry.Name)
		}
		found, err := files.Describe(ctx, app.Unpacked, names, -1)
		if err != nil {
			return nil, 0, err
		}
		checksums.countRead(1)
		for offset, file := range found {
			switch i := first + offset; {
			case file.State != servicefs.Regular, file.Stamp.Size != p.index[i].Size, marks[i] == checkMark(file.Stamp, false):
				addEdit(i, file.State)
			//safeguard:edit-keeps-date
			case marks[i] != checkMark(file.Stamp, true):
				changed = append(changed, i)
			}
		}
	}

	// Only those files are read.
	for len(changed) > 0 {
		readAt := time.Now()
		found, err := readBatch(ctx, files, app.Unpacked, p.index, changed)
		if err != nil {
			return nil, 0, err
		}
		for offset, file := range found {
			i := changed[offset]
			isEqual := file.State == servicefs.Regular && p.index[i].Matches(file.Stamp.Size, file.CRC32)
			if !isEqual {
				addEdit(i, file.State)
			}
			if file.State == servicefs.Regular && file.Stamp.IsSettled(readAt) {
				marks[i] = checkMark(file.Stamp, isEqual)
			}
		}
		changed = changed[len(found):]
	}

	slices.SortFunc(edits, func(a, b Edit) int { return strings.Compare(a.Path, b.Path) })
	return edits, len(p.index), nil
}

// readBatch describes the content of the first of the selected entries in dir, at least one.
func readBatch(ctx context.Context, files servicefs.FS, dir string, index []ArchiveEntry, selected []int) ([]servicefs.Description, error) {
	var names []string
	var bytes int64
	for _, i := range selected[:min(len(selected), servicefs.MaxBatchFiles)] {
		if bytes+index[i].Size > servicefs.MaxBatchBytes {
			break
		}
		names, bytes = append(names, index[i].Name), bytes+index[i].Size
	}
	if len(names) > 0 {
		defer checksums.countRead(bytes + 1)
		return files.Describe(ctx, dir, names, bytes)
	}

	// The first file alone is larger than a batch.
	path := filepath.Join(dir, index[selected[0]].Name)
	info, statErr := files.Stat(path)
	file, err := files.Open(path)
	if err == nil {
		defer file.Close()
	}
	switch err := errors.Join(statErr, err); {
	case servicefs.IsMissing(err):
		return []servicefs.Description{{State: servicefs.Missing}}, nil
	case servicefs.IsDenied(err):
		return []servicefs.Description{{State: servicefs.Denied}}, nil
	case err != nil:
		return nil, err
	}
	sum, err := servicefs.Checksum(ctx, file, min(info.Size(), MaxArchiveBytes), servicefs.CRC32, checksums.countRead)
	if err != nil {
		return nil, err
	}
	return []servicefs.Description{{Stamp: fsutil.StampOf(info), CRC32: binary.BigEndian.Uint32(sum)}}, nil
}

// An ArchiveEntry is a file that Tomcat unpacks from a WAR file.
type ArchiveEntry struct {
	Name  string // Relative and clean, with the separator of this system.
	Size  int64  // In bytes.
	CRC32 uint32
}

// Matches reports whether a file is unedited, given its size in bytes and its CRC-32.
func (e ArchiveEntry) Matches(size int64, crc uint32) bool { return e.Size == size && e.CRC32 == crc }

// ListEntries returns the files that Tomcat unpacks from a WAR file, in their order. If the archive repeats a name, the last
// entry counts. On Windows, that includes names that differ only in case.
func ListEntries(archive *zip.Reader) (entries []ArchiveEntry) {
	isListed := map[string]bool{}
	for _, f := range slices.Backward(archive.File) {
		name := filepath.Join(".", f.Name)
		isFile := filepath.IsLocal(name) && !strings.HasSuffix(f.Name, "/") && !strings.Contains(name, "\x00")
		if isFile && f.Name != WARTracker && !isListed[fsutil.FoldPath(name)] {
			isListed[fsutil.FoldPath(name)] = true
			entries = append(entries, ArchiveEntry{Name: name, Size: int64(min(f.UncompressedSize64, 1<<62)), CRC32: f.CRC32})
		}
	}
	slices.Reverse(entries)
	return entries
}
