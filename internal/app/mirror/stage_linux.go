package mirror

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
)

// These are the directories of the spool. The first three have the same paths as the copy. A file in the first two
// is a mark, which applies to everything at and below its path.
const (
	spoolName  = "spool"
	loseName   = "lose"   // marks what is set aside as lost
	removeName = "remove" // marks what is removed
	putName    = "put"    // whole files, links and directories, to be renamed into the copy
	patchName  = "patch"  // sparse files with the changed blocks of large files
)

// These limit the receiver's memory. A file beyond maxPatches is sent whole.
const (
	maxPatches     = 10_000
	maxPatchBlocks = 16 << 20
)

// A stage collects the changes since the last publication in the spool. It has no state in memory for a small file.
type stage struct {
	*receiver
	plan  plan
	since int64 // by fileClock
	spool int

	isEmpty     bool
	isCommitted bool
	base        *cursor // in the copy
	// isBaseSuspect is true if a directory on the path of base has changed since the last common cut. It may have been
	// moved there, with files that are old but were never sent.
	isBaseSuspect bool
	lost, removed marks
	staged        *cursor // looks into the directory put
	staging       *cursor // creates directories there

	file        *stagedFile
	stale       map[string]bool // files that could not be patched
	requested   map[string]bool // paths that the sender has been asked to replace after a foreign change
	patchCount  int
	patchBlocks int
	unchecked   int64 // bytes that may be written before the free space is checked again
}

// A stagedFile is the file whose blocks are arriving.
type stagedFile struct {
	message
	fd    int // -1 if the blocks are ignored
	patch *patch
	// The kernel has been told to write the file up to here, so that the flush has little left to do.
	writtenBack int64
}

func openStage(r *receiver) (*stage, error) {
	spool, err := makeDir(r.work, spoolName)
	if err != nil {
		return nil, err
	}
	s := &stage{receiver: r, since: fileClock(), spool: spool, isEmpty: true, stale: map[string]bool{}, requested: map[string]bool{},
		plan: plan{Directories: map[string]attributes{}, Patches: map[string]*patch{}},
		lost: marks{spool: spool, name: loseName}, removed: marks{spool: spool, name: removeName},
		staged: newCursor(spool, openDir), staging: newCursor(spool, makeDir)}
	s.base = &cursor{root: r.root, step: s.enterBase}
	return s, nil
}

// discard closes the stage. It empties the spool, unless that has a plan which must still be carried out.
func (s *stage) discard() error {
	if s.file != nil && s.file.fd >= 0 {
		unix.Close(s.file.fd)
	}
	s.base.reset()
	s.resetCursors()
	defer unix.Close(s.spool)
	if s.isCommitted {
		return nil
	}
	return emptySpool(s.spool)
}

func (s *stage) resetCursors() {
	s.staged.reset()
	s.staging.reset()
}

func (s *stage) enterBase(dir int, name, p string) (int, error) {
	fd, err := s.enter(dir, name, p)
	if err != nil {
		return -1, err
	}
	st, err := statAt(fd, "")
	if err != nil {
		unix.Close(fd)
		return -1, err
	}
	s.isBaseSuspect = p != "." && (s.isBaseSuspect || !s.isExpendable(st))

	// The publication makes a read-only directory writable, so the plan must have the mode to restore.
	if _, isKnown := s.plan.Directories[p]; !isKnown && st.mode&0o200 == 0 {
		s.plan.Directories[p] = attributes{Mode: st.mode}
	}
	return fd, nil
}

// touches reports whether the stage changes a path.
func (s *stage) touches(p string) (bool, error) {
	if s.isEmpty || s.plan.Patches[p] != nil || s.stale[p] {
		return !s.isEmpty, nil
	}
	if _, st, err := s.staged.stat(putName + "/" + p); err != nil || st.exists() {
		return true, err
	}
	return s.removed.covers(p)
}

// prepare precedes every change of a path. It returns what the copy has there, and its directory as cursor.stat does.
func (s *stage) prepare(p string) (dir int, old status, err error) {
	s.isEmpty = false
	if dir, old, err = s.base.stat(p); err != nil {
		return -1, old, err
	}
	if reason := s.whyLeftOut(dir, p, old); reason != "" && !s.isLocal(p) && (old.isDir() || old.isMount) {
		return -1, old, &obstacle{p, reason}
	}
	return dir, old, nil
}

// protect marks the lost files among what a change replaces. That cannot wait for the publication, which changes the
// times of directories.
func (s *stage) protect(dir int, p string, old status, isSuspect bool) error {
	if !s.isComparing || !old.exists() {
		return nil
	}
	s.steps.Add(1)
	if isSuspect || !s.isExpendable(old) {
		return s.lost.add(p)
	}
	return s.forEachEntry(dir, p, func(fd int, child string, st status) error { return s.protect(fd, child, st, false) })
}

func (s *stage) lose(p string) error {
	_, old, err := s.prepare(p)
	if isOutOfReach(err) || err == nil && !old.exists() {
		return nil
	} else if err != nil {
		return err
	}
	return s.lost.add(p)
}

func (s *stage) remove(p string) error {
	if err := s.unstage(p); err != nil {
		return err
	}
	s.notKept.set(p, "")
	dir, old, err := s.prepare(p)
	if isOutOfReach(err) || err == nil && !old.exists() {
		return nil
	} else if err != nil {
		return err
	}
	return s.removeOld(dir, p, old)
}

func (s *stage) removeOld(dir int, p string, old status) error {
	if old.isDir() {
		for q := range s.plan.Patches {
			if isWithin(q, p) {
				s.dropPatch(q)
			}
		}
		maps.DeleteFunc(s.stale, func(q string, _ bool) bool { return isWithin(q, p) })
		s.notKept.removeWithin(p)
	}
	if err := s.protect(dir, p, old, s.isBaseSuspect); err != nil {
		return err
	}
	return s.removed.add(p)
}

// unstage drops what the stage has for a path.
func (s *stage) unstage(p string) error {
	s.dropPatch(p)
	delete(s.stale, p)
	dir, st, err := s.staged.stat(putName + "/" + p)
	if err != nil || !st.exists() {
		return err
	}
	if st.isDir() {
		defer s.resetCursors()
		maps.DeleteFunc(s.stale, func(q string, _ bool) bool { return isWithin(q, p) })
		if err := s.forgetDirectories(dir, p); err != nil {
			return err
		}
	}
	return removeAll(dir, path.Base(p))
}

func (s *stage) forgetDirectories(dir int, p string) error {
	delete(s.plan.Directories, p)
	return forEachChild(dir, path.Base(p), func(dir int, name string) error { return s.forgetDirectories(dir, join(p, name)) })
}

func (s *stage) dropPatch(p string) {
	if old := s.plan.Patches[p]; old != nil {
		s.patchBlocks -= len(old.Blocks)
		delete(s.plan.Patches, p)
		if dir, err := openDir(s.spool, patchName); err == nil {
			_ = removeAll(dir, old.Name) // The publication empties the spool in any case.
			unix.Close(dir)
		}
	}
}

// stagingDir returns the directory in the spool that takes the new version of a path.
func (s *stage) stagingDir(p string) (int, error) {
	if err := s.needSpace(fileCost); err != nil {
		return -1, err
	}
	parent := path.Dir(putName + "/" + p)
	if s.staging.path != parent {
		s.staged.reset() // It may remember that the directory was missing.
	}
	return s.staging.open(parent)
}

// makeRoom prepares a path for a new file or link, and returns the directory in which to create it.
func (s *stage) makeRoom(p string) (int, error) {
	if err := s.unstage(p); err != nil {
		return -1, err
	}
	dir, old, err := s.prepare(p)
	switch {
	case err != nil:
	case old.isDir():
		if err = s.checkRemovable(dir, p); err == nil {
			err = s.removeOld(dir, p, old)
		}
	default:
		err = s.protect(dir, p, old, s.isBaseSuspect)
	}
	if err != nil {
		return -1, err
	}
	return s.stagingDir(p)
}

// checkRemovable returns an error if a directory has something that a publication would leave in place.
func (s *stage) checkRemovable(dir int, p string) error {
	fd, err := s.enter(dir, path.Base(p), p)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return forEachName(fd, func(name string) error {
		child := join(p, name)
		st, err := statAt(fd, name)
		switch {
		case s.isLocal(child), st.isMount:
			return fmt.Errorf("%w: %q is left out", ErrObstructed, child)
		case st.isDir():
			return s.checkRemovable(fd, child)
		}
		return err
	})
}

func (s *stage) putLink(m message) error {
	if len(m.data) == 0 || len(m.data) > maxPath || bytes.Contains(m.data, []byte{0}) {
		return violation("invalid target of a link")
	}
	dir, err := s.makeRoom(m.path)
	if err != nil {
		return err
	}
	return os.NewSyscallError("symlink", unix.Symlinkat(string(m.data), dir, path.Base(m.path)))
}

func (s *stage) putDirectory(m message) error {
	if m.path == "." {
		s.plan.Directories["."], s.isEmpty = s.attributesOf(m, unix.S_IFDIR), false
		return nil
	}
	_, old, err := s.prepare(m.path)
	if err != nil || s.isLocal(m.path) && old.exists() {
		return err
	}
	if len(s.plan.Directories) > MaxDirectories {
		return fmt.Errorf("%w: it has more than %d directories", ErrTooLarge, MaxDirectories)
	}
	s.dropPatch(m.path)
	delete(s.stale, m.path)
	s.plan.Directories[m.path] = s.attributesOf(m, unix.S_IFDIR)
	_, err = s.stagingDir(m.path + "/child")
	return err
}

func (s *stage) attributesOf(m message, fileType uint32) attributes {
	a := attributes{Mode: copyMode(fileType | m.mode&keptBits), Time: m.time}
	if a.Group, a.HasGroup = s.Groups[m.group]; m.group != "" && !a.HasGroup {
		s.notKept.set(m.path, ForeignGroup)
	} else {
		s.notKept.set(m.path, "")
	}
	return a
}

// findBase returns the file of the copy that a patch of a path would change, or no file.
func (s *stage) findBase(p string) (dir int, old status, err error) {
	dir, old, err = s.prepare(p)
	if err != nil || !old.isRegular() || s.whyLeftOut(dir, p, old) != "" {
		return -1, status{}, err
	}
	if isRemoved, err := s.removed.covers(p); err != nil || isRemoved {
		return -1, status{}, err
	}
	return dir, old, nil
}

func (s *stage) newPatch(p string, old status) *patch {
	s.patchCount++
	s.plan.Patches[p] = &patch{Name: strconv.Itoa(s.patchCount), Size: old.size, base: old,
		Attributes: attributes{Mode: copyMode(old.mode), Time: old.mtime},
		isLost:     s.isComparing && (s.isBaseSuspect || !s.isExpendable(old))}
	return s.plan.Patches[p]
}

// answerSums sends the checksums of the staged file, or else those of the copy's file, or none.
func (s *stage) answerSums(m message) error {
	s.dropPatch(m.path)
	delete(s.stale, m.path)
	dir, st, err := s.staged.stat(putName + "/" + m.path)
	if err == nil && !st.exists() && len(s.plan.Patches) < maxPatches {
		if dir, st, err = s.findBase(m.path); st.exists() {
			s.newPatch(m.path, st)
		}
	}
	if err != nil {
		return err
	} else if !st.isRegular() {
		return s.endAnswer(message{})
	}

	fd, st, err := openRegular(dir, path.Base(m.path), unix.O_RDONLY)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	reader := blockReader{fd: fd, size: st.size, buffer: &s.buffer}
	var sums []byte
	for i, count := int64(0), countBlocks(min(st.size, m.size, maxPatchSize)); i < count; i++ {
		data, err := reader.read(i)
		if err := errors.Join(err, context.Cause(s.ctx)); err != nil {
			return err
		}
		s.steps.Add(1)
		if sums = binary.BigEndian.AppendUint64(sums, checksum(s.seed, data)); len(sums) == blockSize || i == count-1 {
			s.answer(message{kind: kindSums, data: sums})
			if err := s.flushAnswer(); err != nil {
				return err
			}
			sums = sums[:0]
		}
	}
	return s.endAnswer(message{})
}

func (s *stage) beginFile(m message) (err error) {
	f := &stagedFile{message: m, fd: -1}
	s.file = f
	if m.has(flagPatch) {
		err = s.openPatch(f)
	} else {
		var dir int
		if dir, err = s.makeRoom(m.path); err == nil {
			f.fd, err = fsutil.OpenAt(dir, path.Base(m.path), unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL)
		}
	}
	if err != nil || f.fd < 0 {
		return err
	}
	return os.NewSyscallError("truncate", unix.Ftruncate(f.fd, m.size))
}

// openPatch opens the file that takes the changed blocks, unless the sender is wrong about what the receiver has.
func (s *stage) openPatch(f *stagedFile) error {
	if f.size > maxPatchSize {
		return violation("the file is too large for a patch")
	}
	dir, staged, err := s.staged.stat(putName + "/" + f.path)
	if err != nil || s.stale[f.path] {
		return err
	} else if staged.isRegular() {
		f.fd, err = openWritable(dir, path.Base(f.path))
		return err
	}

	if f.patch = s.plan.Patches[f.path]; f.patch == nil || staged.exists() {
		_, old, err := s.findBase(f.path)
		if err != nil {
			return err
		}
		isChanged := old.exists() && (old.size != f.baseSize || !isSameTime(old.mtime, f.baseTime))
		if isChanged { // by another process on this machine
			if err := s.lost.add(f.path); err != nil {
				return err
			}
		}
		if isChanged || !old.exists() || staged.exists() || len(s.plan.Patches) >= maxPatches {
			if s.stale[f.path], f.patch = true, nil; len(s.stale) > maxBatch {
				return errors.New("too many files of the copy have changed")
			}
			return nil
		}
		f.patch = s.newPatch(f.path, old)
	}

	kept := min(int(countBlocks(f.size)), len(f.patch.Blocks))
	s.patchBlocks -= len(f.patch.Blocks) - kept
	f.patch.Size, f.patch.Blocks = f.size, f.patch.Blocks[:kept]
	if dir, err = s.staging.open(patchName); err == nil {
		f.fd, _, err = openRegular(dir, f.patch.Name, unix.O_WRONLY|unix.O_CREAT)
	}
	return err
}

func (s *stage) putBlock(m message) error {
	f := s.file
	if m.index >= countBlocks(f.size) {
		return violation("block %d is beyond the end of %q", m.index, f.path)
	}
	offset := m.index * blockSize
	length := min(blockSize, f.size-offset)
	if len(m.data) == 0 {
		m.data = zeros[:length]
	} else if int64(len(m.data)) != length {
		return violation("block %d of %q has %d bytes", m.index, f.path, len(m.data))
	}
	if f.fd < 0 {
		return nil
	}

	if f.patch != nil {
		if missing := int(m.index) + 1 - len(f.patch.Blocks); missing > 0 {
			if s.patchBlocks += missing; s.patchBlocks > maxPatchBlocks {
				return fmt.Errorf("%w: the changed files exceed 1 TiB", ErrTooLarge)
			}
			f.patch.Blocks = append(f.patch.Blocks, make([]bool, missing)...)
		}
		f.patch.Blocks[m.index] = true
	}
	if err := s.needSpace(length); err != nil {
		return err
	}
	s.stagedBytes.Add(length)
	if err := writeBlock(f.fd, offset, m.data); err != nil {
		return fmt.Errorf("receiving %q: %w", f.path, err)
	}
	if pending := offset - f.writtenBack; pending >= 8<<20 && !f.has(flagPatch) {
		_ = unix.SyncFileRange(f.fd, f.writtenBack, pending, unix.SYNC_FILE_RANGE_WRITE) // The flush reports errors.
		f.writtenBack = offset
	}
	return nil
}

func (s *stage) endFile() error {
	f := s.file
	if s.file = nil; f.fd < 0 {
		return nil
	}
	defer unix.Close(f.fd)
	a := s.attributesOf(f.message, unix.S_IFREG)
	if f.patch == nil {
		return s.setAttributes(f.fd, f.path, a)
	}

	old := f.patch.base
	f.patch.Attributes = a
	if !f.patch.changesContent() && copyMode(old.mode) == a.Mode && old.mtime == a.Time && (!a.HasGroup || a.Group == old.gid) {
		// The patch stays if it shields the file from a mark.
		if isMarked, err := s.lost.covers(f.path); err != nil || isMarked {
			return err
		}
		s.dropPatch(f.path)
	}
	return nil
}

// commit stores the plan. From then on it must be carried out.
func (s *stage) commit(cut *Cut) error {
	s.base.reset()
	var growth int64
	for p, patch := range s.plan.Patches {
		isInPlace, err := s.settlePatch(p, patch)
		if err != nil {
			return fmt.Errorf("preparing %q: %w", p, err)
		} else if !isInPlace {
			s.dropPatch(p)
			continue
		}
		for _, isChanged := range patch.Blocks {
			if isChanged {
				growth += blockSize
			}
		}
	}
	s.unchecked = 0
	if err := s.needSpace(growth); err != nil {
		return err
	}

	s.plan.Cut, s.plan.Since, s.plan.IsComparison = cut, s.since, s.isComparing
	if err := s.plan.write(s.spool); err != nil {
		return err
	}
	if err := s.flush(); err != nil {
		return err
	}
	if err := errors.Join(context.Cause(s.ctx), s.agent.BeforePublish(cut == nil)); err != nil {
		return err
	}
	s.isCommitted = true
	return advance(s.spool, phaseDraft, phaseRemoving)
}

// settlePatch decides whether a file may be patched in place. Otherwise it completes the patch to a whole file.
func (s *stage) settlePatch(p string, patch *patch) (isInPlace bool, err error) {
	if _, staged, err := s.staged.stat(putName + "/" + p); err != nil || staged.exists() {
		return false, err
	}
	dir, err := s.base.open(path.Dir(p))
	if err != nil {
		return false, err
	}
	base, st, err := openRegular(dir, path.Base(p), unix.O_RDONLY)
	if err != nil {
		return false, err
	}
	defer unix.Close(base)
	if !st.isSameFile(patch.base) || st.ctime != patch.base.ctime || st.size != patch.base.size {
		return false, errors.New("another process has changed the file")
	}

	if dir, err = s.staging.open(patchName); err != nil {
		return false, err
	}
	fd, _, err := openRegular(dir, patch.Name, unix.O_WRONLY|unix.O_CREAT)
	if err != nil {
		return false, err
	}
	defer unix.Close(fd)
	if err := unix.Ftruncate(fd, patch.Size); err != nil {
		return false, err
	}

	isMarked, err := s.lost.covers(p)
	if err != nil {
		return false, err
	}
	isLost := (isMarked || patch.isLost) && patch.changesContent()
	if !isLost && st.links == 1 && st.uid == s.top.uid {
		return true, nil
	}

	reader := blockReader{fd: base, size: min(st.size, patch.Size), buffer: &s.buffer}
	for i := range countBlocks(reader.size) {
		if s.steps.Add(1); i < int64(len(patch.Blocks)) && patch.Blocks[i] {
			continue
		}
		data, err := reader.read(i)
		if err == nil && !isZero(data) {
			err = errors.Join(context.Cause(s.ctx), s.needSpace(blockSize), writeBlock(fd, i*blockSize, data))
		}
		if err != nil {
			return false, err
		}
	}
	if isLost {
		if err := s.lost.add(p); err != nil {
			return false, err
		}
	}
	if err := s.setAttributes(fd, p, patch.Attributes); err != nil {
		return false, err
	}
	if dir, err = s.stagingDir(p); err != nil {
		return false, err
	}
	patches, err := openDir(s.spool, patchName)
	if err != nil {
		return false, err
	}
	defer unix.Close(patches)
	return false, os.NewSyscallError("rename", unix.Renameat(patches, patch.Name, dir, path.Base(p)))
}

// needSpace returns ErrDiskFull unless the bytes fit on the disk beside the reserve. Removals need no space.
func (s *stage) needSpace(bytes int64) error {
	if s.unchecked -= bytes; s.unchecked >= 0 || bytes == 0 {
		return nil
	}
	spare, err := spareSpace(s.work)
	if err == nil && spare < bytes {
		// XFS frees the space of a removed file in the background, which the flush waits for.
		if err = errors.Join(s.removeReplaced(0), s.flush()); err == nil {
			spare, err = spareSpace(s.work)
		}
	}
	if err != nil {
		return err
	} else if spare < bytes {
		return ErrDiskFull
	}
	s.unchecked = min(spare-bytes, 8<<20)
	return nil
}

// spareSpace returns the free bytes beyond the reserve, which is 1 GB, or a tenth of a small disk.
func spareSpace(fd int) (int64, error) {
	var fs unix.Statfs_t
	if err := unix.Fstatfs(fd, &fs); err != nil {
		return 0, os.NewSyscallError("statfs", err)
	}
	// A publication needs inodes for the directories of the files that it sets aside.
	if fs.Ffree < min(100_000, fs.Files/10) {
		return 0, nil
	}
	return int64(fs.Bavail)*int64(fs.Bsize) - min(1<<30, int64(fs.Blocks)*int64(fs.Bsize)/10), nil
}

// marks is a set of paths in a directory of the spool.
type marks struct {
	spool  int
	name   string
	hasAny bool
}

// covers reports whether a path, or a directory above it, is marked.
func (m *marks) covers(p string) (bool, error) {
	if !m.hasAny {
		return false, nil
	}
	dir, err := openDir(m.spool, m.name)
	for name := range strings.SplitSeq(p, "/") {
		if err != nil {
			return false, err
		}
		st, statErr := statAt(dir, name)
		if !st.isDir() {
			unix.Close(dir)
			return st.exists(), statErr
		}
		parent := dir
		dir, err = openDir(parent, name)
		unix.Close(parent)
	}
	if err == nil {
		unix.Close(dir)
	}
	return false, err
}

func (m *marks) add(p string) error {
	if isCovered, err := m.covers(p); err != nil || isCovered {
		return err
	}
	c := newCursor(m.spool, makeDir)
	defer c.reset()
	dir, err := c.open(path.Dir(m.name + "/" + p))
	if err != nil {
		return err
	}
	m.hasAny = true
	if err := removeAll(dir, path.Base(p)); err != nil {
		return err
	}
	return os.NewSyscallError("mknod", unix.Mknodat(dir, path.Base(p), unix.S_IFREG|0o600, 0))
}
