package mirror

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// A foreign change is one that another process makes in the copy. The receiver watches the copy, and publishes no cut
// until such changes are undone. Otherwise the service could start without a file that the owner has sent, and the
// former owner would take that for a deletion.

// maxForeignChanges limits the paths that are repaired one at a time. Beyond it, the copy counts as incomplete.
const maxForeignChanges = maxBatch

// watch adds a directory of the copy to the watcher, unless the mirror does not enter it. The directory is in parent.
func (c *replica) watch(parent int, p string) error {
	return c.within(parent, p, func(dir int) error { return c.watcher.add(dir, p) })
}

// watchDirectories watches the directories of a plan. A new one is watched before it enters the copy.
func (p *publication) watchDirectories() error {
	if p.watcher == nil {
		return nil
	}
	c := p.newCursor()
	defer c.reset()
	for q := range p.Directories {
		dir, st, err := c.stat(q)
		if err == nil && !st.isDir() {
			dir, st, err = p.staged.stat(putName + "/" + q)
		}
		if err == nil && st.isDir() {
			err = p.watch(dir, q)
		}
		if err != nil && !isOutOfReach(err) {
			return err
		}
	}
	return nil
}

// hasForeignChange reports whether another process has changed a path since the receiver accepted the cut.
func (c *replica) hasForeignChange(p string) bool { return c.watcher != nil && c.watcher.isDirty(p) }

// noteOwnChange must follow every change of a name or of a file's content, because events do not say who caused them.
func (c *replica) noteOwnChange(p string) {
	if c.watcher != nil {
		c.watcher.unmark(p)
	}
}

// undoForeignChanges marks what other processes have written as lost. It returns the paths that the sender must replace.
func (s *stage) undoForeignChanges() (paths []string, err error) {
	if count, hasOverflowed, _ := s.watcher.state(); hasOverflowed || len(s.requested) > maxForeignChanges {
		return nil, fmt.Errorf("%w: more than %d files are affected", ErrDamaged, maxForeignChanges)
	} else if count == 0 {
		return nil, nil
	}

	// The cursors may have a directory that has been moved.
	s.base.reset()
	s.cursor.reset()
	for p, e := range s.watcher.take() {
		if e.replacesDirectory() && e&unix.IN_MOVED_FROM != 0 {
			s.watcher.forget(p)
		}
		if s.isLocal(p) || !isValidPath(p) {
			continue
		}
		if err := s.lose(p); err != nil {
			return nil, err
		}

		// One replacement serves the whole stage, so a process that keeps writing a file does not prevent the cut.
		if !s.requested[p] {
			s.requested[p], paths = true, append(paths, p)
		}
	}
	return paths, nil
}
