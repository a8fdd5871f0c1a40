package mirror

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// The sender forgets the checksums of other files beyond these limits, and asks the receiver when it needs them.
	maxCachedFiles = 1024
	maxCachedSums  = 1 << 20
	// A reading is not abandoned if the last full one is older than maxReadingAge, so that the final pass has little to send.
	maxReadingAge = 10 * time.Second
)

// blockSums is what the receiver has of a file, in its spool or in its copy.
type blockSums struct {
	sums        []uint64 // 0 for an unknown block
	size, mtime int64
	inode       uint64
	readAt      time.Time // of the last full reading
	isComplete  bool      // The last reading was not abandoned.
	isTailOnly  bool      // The last reading skipped the beginning.
}

// isAppended reports whether reading the tail of a file is enough. This is the only heuristic of the mirror.
func (s *sender) isAppended(p string, e events, st status) bool {
	known := s.sums[p]
	return e == modified && s.silent.appendOnly[p] && known != nil && known.isComplete && known.inode == st.inode &&
		known.size <= st.size
}

func (s *sender) needsRereading(p string, e events) bool {
	known := s.sums[p]
	return known != nil && known.size >= largeSize && (e != modified || !s.silent.appendOnly[p])
}

// sendFile sends a small file whole, and the changed blocks of any other.
func (s *sender) sendFile(dir int, p string, e events) error {
	fd, st, err := openRegular(dir, path.Base(p), unix.O_RDONLY)
	if err == errGone || errors.Is(err, unix.EWOULDBLOCK) { // The second error means that a process has a lease.
		s.watcher.mark(p, suspected)
		return nil
	} else if isDenied(err) {
		return s.leaveOut(p, Unreadable)
	} else if err != nil {
		return err
	}
	defer unix.Close(fd)

	known := s.sums[p]
	if e&absent != 0 || st.size > maxPatchSize {
		known = nil
	} else if known == nil && st.size >= largeSize {
		if known, err = s.askForSums(p, st); err != nil {
			return err
		}
	} else if e == modified && s.needsRereading(p, e) && time.Since(s.silent.queriedAt) > time.Second {
		if _, err := s.queryWriters(); err != nil {
			return err
		}
	}
	if st, err = s.prepareReading(fd, p, e); err != nil {
		return err
	}

	m := s.describe(kindFile, p, st)
	s.noteACL(fd, p)
	if known != nil && st.size <= maxPatchSize {
		m.flags, m.baseSize, m.baseTime = flagPatch, known.size, known.mtime
	} else {
		known = &blockSums{}
		delete(s.sums, p)
	}
	if err := s.change(m); err != nil {
		return err
	}
	err = s.sendBlocks(fd, m, st, known, s.isAppended(p, e, st))
	if err == io.ErrUnexpectedEOF {
		s.watcher.mark(p, suspected)
	} else if err != nil {
		return err
	}
	s.remember(p, known)

	// A write that began during the reading has not caused its event yet.
	after, err := statAt(fd, "")
	if err != nil {
		return err
	} else if after.ctime != st.ctime || after.size != st.size {
		s.watcher.mark(p, modified)
	}
	return s.change(message{kind: kindFileEnd})
}

// prepareReading returns the status of a file. Every later write changes that status or causes an event.
func (s *sender) prepareReading(fd int, p string, e events) (status, error) {
	st, err := statAt(fd, "")
	if err != nil {
		return st, err
	}
	s.silent.noteReading(p, st, e)
	awaitWrite(fd)

	// The kernel updates the times of a mapped file only at a write to a clean page, and only once in a tick.
	if s.silent.polled[p].isMapped {
		waitForTick(st.ctime)
		if err := unix.Fdatasync(fd); err != nil {
			return st, os.NewSyscallError("fdatasync", err)
		}
	}
	return st, nil
}

// sendBlocks sends the blocks that differ from known, and updates known.
func (s *sender) sendBlocks(fd int, m message, st status, known *blockSums, isAppended bool) error {
	reader := blockReader{fd: fd, size: st.size, buffer: &s.buffer}
	count := countBlocks(st.size)

	// The last full block shows whether a log has been truncated and has grown again.
	var first int64
	if last := known.size/blockSize - 1; isAppended && last > 0 {
		if data, err := reader.read(last); err == nil && checksum(s.seed, data) == known.sums[last] {
			first = last + 1
		}
		reader.nextData = 0
	}
	isRereading := first == 0 && st.size >= largeSize && !known.readAt.IsZero()
	if isRereading {
		defer func(began time.Time) { s.rereadTime += time.Since(began) }(time.Now())
	}

	// The receiver changes the size first, which changes the block at the old or the new end.
	hasSums := st.size > blockSize && st.size <= maxPatchSize || m.has(flagPatch)
	if hasSums {
		known.sums = append(known.sums, make([]uint64, max(count-int64(len(known.sums)), 0))...)[:count]
		if end := min(known.size, st.size) / blockSize; known.size != st.size && end < count {
			known.sums[end] = 0
		}
	}
	known.size, known.mtime, known.inode, known.isComplete, known.isTailOnly = st.size, st.mtime, st.inode, false, first > 0

	for i := first; i < count; i++ {
		if err := context.Cause(s.ctx); err != nil {
			return err
		}
		// This reading cannot be part of a cut.
		if isRereading && i%16 == 15 && time.Since(known.readAt) < maxReadingAge && s.watcher.isDirty(m.path) {
			return io.ErrUnexpectedEOF
		}

		data, err := reader.read(i)
		if err != nil {
			return err
		}
		s.gauge.advance(int64(len(data)))
		if hasSums {
			sum := checksum(s.seed, data)
			if sum == known.sums[i] {
				continue
			}
			known.sums[i] = sum
		}
		if isZero(data) {
			if data = nil; !m.has(flagPatch) {
				continue
			}
		}
		if err := s.change(message{kind: kindBlock, index: i, data: data}); err != nil {
			return err
		}
	}
	if known.isComplete = true; first == 0 {
		known.readAt = time.Now()
	}
	return nil
}

// askForSums returns nil if the receiver has nothing to patch.
func (s *sender) askForSums(p string, st status) (*blockSums, error) {
	s.hasSent = true
	parts, _, err := s.link.ask(message{kind: kindSums, path: p, size: st.size}, kindSums)
	if err != nil || len(parts) == 0 {
		return nil, err
	}
	known := &blockSums{size: st.size}
	for _, part := range parts {
		for b := part.data; len(b) >= 8; b = b[8:] {
			known.sums = append(known.sums, binary.BigEndian.Uint64(b))
		}
	}
	return known, nil
}

// remember keeps the checksums of a file. Beyond the limits, it forgets those of the files that were read longest ago.
func (s *sender) remember(p string, known *blockSums) {
	if len(known.sums) < 2 {
		delete(s.sums, p)
		return
	}
	if s.sums[p] == known {
		return
	}
	s.sums[p] = known
	if s.addedSums += len(known.sums); len(s.sums) <= maxCachedFiles && s.addedSums <= maxCachedSums/4 {
		return
	}

	newestFirst := slices.SortedFunc(maps.Keys(s.sums), func(a, b string) int { return s.sums[b].readAt.Compare(s.sums[a].readAt) })
	total := 0
	for i, q := range newestFirst {
		total += len(s.sums[q].sums)
		if q != p && !s.silent.appendOnly[q] && (i >= maxCachedFiles/2 || total > maxCachedSums) {
			delete(s.sums, q)
		}
	}
	s.addedSums = 0
}
