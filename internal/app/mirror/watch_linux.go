package mirror

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// events is a set of inotify flags.
type events uint32

const (
	renamed  events = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVE
	modified events = unix.IN_MODIFY
	closed   events = unix.IN_CLOSE_WRITE
	// rewritten has every event that can change the content at a path.
	rewritten = renamed | modified | closed
	// suspected is no flag of inotify. The sender itself has found a reason to read the whole file.
	suspected events = 1 << 20
	// absent is no flag of inotify either. The copy is known to lack the file.
	absent events = 1 << 21
	// newDirectory makes the sender replace the copy's directory with everything in it.
	newDirectory events = unix.IN_ISDIR | unix.IN_CREATE
)

// replacesDirectory reports whether a directory has appeared at the path or has left it.
func (e events) replacesDirectory() bool { return e&unix.IN_ISDIR != 0 && e&renamed != 0 }

// A watcher collects the paths that have changed since they were last taken.
type watcher struct {
	file     *os.File
	fd       int
	mask     events
	maxDirty int
	isLocal  func(p string) bool
	done     chan struct{}

	mu            sync.Mutex
	dirs          map[int32]string
	dirty         map[string]events
	hasOverflowed bool
	lastEvent     time.Time
	buffer        [64 << 10]byte
}

func newWatcher(mask events, maxDirty int, isLocal func(p string) bool) (*watcher, error) {
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoWatches, err)
	}
	w := &watcher{file: os.NewFile(uintptr(fd), "inotify"), fd: fd, mask: mask, maxDirty: maxDirty, isLocal: isLocal,
		done: make(chan struct{}),
		dirs: map[int32]string{}, dirty: map[string]events{}}
	raw, err := w.file.SyscallConn()
	if err != nil {
		w.file.Close()
		return nil, err
	}

	// The kernel's queue must not fill up while the sender waits for the network. Read returns when the file is closed.
	go func() {
		defer close(w.done)
		_ = raw.Read(func(uintptr) bool {
			time.Sleep(5 * time.Millisecond) // The kernel merges repeated events meanwhile.
			w.lock()
			w.mu.Unlock()
			return false
		})
	}()
	return w, nil
}

func (w *watcher) close() {
	w.file.Close()
	<-w.done
}

// add watches an open directory, or gives its watch a new path.
func (w *watcher) add(dir int, p string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	wd, err := unix.InotifyAddWatch(w.fd, "/proc/self/fd/"+strconv.Itoa(dir), uint32(w.mask)|unix.IN_EXCL_UNLINK)
	switch {
	case err == unix.ENOSPC:
		return fmt.Errorf("%w after %d directories", ErrNoWatches, len(w.dirs))
	case err != nil:
		return fmt.Errorf("watching %q: %w", p, err)
	case len(w.dirs) > MaxDirectories:
		return fmt.Errorf("%w: it has more than %d directories", ErrTooLarge, MaxDirectories)
	}
	w.dirs[int32(wd)] = p
	return nil
}

// forget ends the watches of a directory that was moved away.
func (w *watcher) forget(top string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for wd, p := range w.dirs {
		if isWithin(p, top) {
			_, _ = unix.InotifyRmWatch(w.fd, uint32(wd)) // It fails if the directory has been removed.
			delete(w.dirs, wd)
		}
	}
}

// lock takes the mutex, and reads every event that the kernel has queued.
func (w *watcher) lock() {
	w.mu.Lock()
	for {
		n, err := unix.Read(w.fd, w.buffer[:])
		if err != nil {
			w.hasOverflowed = w.hasOverflowed || err != unix.EAGAIN
			return
		}
		for b := w.buffer[:n]; len(b) > 0; {
			wd, mask := int32(binary.NativeEndian.Uint32(b)), binary.NativeEndian.Uint32(b[4:])
			end := unix.SizeofInotifyEvent + binary.NativeEndian.Uint32(b[12:])
			name := bytes.TrimRight(b[unix.SizeofInotifyEvent:end], "\x00")
			b = b[end:]

			dir, isWatched := w.dirs[wd]
			switch {
			case mask&(unix.IN_Q_OVERFLOW|unix.IN_UNMOUNT) != 0:
				w.hasOverflowed, w.lastEvent = true, time.Now()
			case mask&unix.IN_IGNORED != 0:
				delete(w.dirs, wd)
			case isWatched && len(name) > 0:
				// A busy local file must not prevent a cut.
				if p := join(dir, string(name)); mask&unix.IN_ISDIR != 0 || !w.isLocal(p) {
					w.note(p, events(mask))
					w.lastEvent = time.Now()
				}
			}
		}
		// An event has at most 272 bytes, so the queue was empty.
		if n < len(w.buffer)/2 {
			return
		}
	}
}

func (w *watcher) note(p string, e events) {
	if w.hasOverflowed = w.hasOverflowed || len(w.dirty) >= w.maxDirty; !w.hasOverflowed {
		w.dirty[p] |= e
	}
}

// mark adds a path as if the kernel had reported it.
func (w *watcher) mark(p string, e events) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.note(p, e)
}

// unmark drops the events that a path has had so far.
func (w *watcher) unmark(p string) {
	w.lock()
	defer w.mu.Unlock()
	delete(w.dirty, p)
}

// state returns the number of changed paths, and when the kernel last reported one.
func (w *watcher) state() (count int, hasOverflowed bool, lastEvent time.Time) {
	w.lock()
	defer w.mu.Unlock()
	return len(w.dirty), w.hasOverflowed, w.lastEvent
}

// isDirty reports whether a path has changed, or a directory above it has been replaced.
func (w *watcher) isDirty(p string) bool {
	w.lock()
	defer w.mu.Unlock()
	isDirty := w.hasOverflowed || w.dirty[p] != 0
	for dir := path.Dir(p); dir != "." && !isDirty; dir = path.Dir(dir) {
		isDirty = w.dirty[dir].replacesDirectory()
	}
	return isDirty
}

// find returns the changed paths that match.
func (w *watcher) find(matches func(p string, e events) bool) (paths []string) {
	w.lock()
	defer w.mu.Unlock()
	for p, e := range w.dirty {
		if matches(p, e) {
			paths = append(paths, p)
		}
	}
	return paths
}

func (w *watcher) take() map[string]events {
	w.lock()
	defer w.mu.Unlock()
	dirty := w.dirty
	w.dirty = map[string]events{}
	return dirty
}

// awaitRename returns when the events of every visible change of a directory's names are in the queue. The kernel
// queues them before it unlocks the directory, and reading the directory needs that lock.
func awaitRename(dir int) {
	var buffer [512]byte
	_, _ = unix.Getdents(dir, buffer[:])
}

// awaitWrite returns when no write to a file is half done, because SEEK_DATA needs the lock that a write holds.
func awaitWrite(fd int) { _, _ = unix.Seek(fd, 0, unix.SEEK_DATA) }
