package mirror

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// maxTracked limits the readings and the hard-linked files that a sender remembers.
const maxTracked = 10_000

// silentChanges is what a sender knows about the files that can change without an event: through a mapping, or
// through another hard link.
type silentChanges struct {
	polled     map[string]polledFile // open for more than appending, so they are mapped or can be mapped
	appendOnly map[string]bool
	queriedAt  time.Time
	verifiedAt int64            // by fileClock: the last quiet instant that a query confirmed
	readings   map[string]int64 // the change times of the files that were read since verifiedAt
	lastChange int64            // the latest change time that polling has found

	names    map[uint64][]string // by inode, for files with several links that have been written
	written  map[uint64]bool     // those of them whose other names must be sent
	searched map[uint64]uint32   // their number of links at the last search for their names
}

type polledFile struct {
	ctime    int64
	isMapped bool
}

func newSilentChanges() silentChanges {
	return silentChanges{readings: map[string]int64{}, names: map[uint64][]string{},
		written: map[uint64]bool{}, searched: map[uint64]uint32{}}
}

func (c *silentChanges) noteReading(p string, st status, e events) {
	if f, isPolled := c.polled[p]; isPolled {
		c.polled[p] = polledFile{st.ctime, f.isMapped}
	}
	if _, isKnown := c.readings[p]; isKnown || len(c.readings) < maxTracked {
		c.readings[p] = st.ctime
	}

	names, isKnown := c.names[st.inode]
	if st.links > 1 && e&(modified|closed|unix.IN_ATTRIB) != 0 {
		c.written[st.inode], isKnown = true, true
	}
	if isKnown && !slices.Contains(names, p) {
		c.names[st.inode] = append(names, p)
	}
}

// checkSilentChanges reports whether the quiet instant is a cut. Unless
// mustQuery is set, it queries the writers only now and then: the copy is a state of the source in any case.
func (s *sender) checkSilentChanges(instant int64, mustQuery bool) (bool, error) {
	s.cursor.reset()
	isQuiet := true
	for p := range s.silent.polled {
		if s.poll(p) {
			isQuiet = false
		}
	}
	if len(s.silent.written) > 0 {
		return false, s.markOtherNames()
	}
	if !isQuiet || !mustQuery && time.Since(s.silent.queriedAt) < s.tuning.idleQuery {
		return isQuiet, nil
	}

	// A file that was mapped at the instant is either still mapped, or has been closed since.
	if isQuiet, err := s.queryWriters(); err != nil || !isQuiet {
		return false, err
	}
	for _, p := range s.watcher.find(func(_ string, e events) bool { return e == closed }) {
		if _, st, _ := s.cursor.stat(p); st.ctime >= s.silent.verifiedAt && st.ctime != s.silent.readings[p] {
			return false, nil
		}
	}
	s.silent.verifiedAt = instant
	clear(s.silent.readings)
	return true, nil
}

// poll marks a polled file if its change time is new. An error counts as a change, so sendPath reports it.
func (s *sender) poll(p string) (hasChanged bool) {
	f := s.silent.polled[p]
	_, st, _ := s.cursor.stat(p)
	if st.ctime == f.ctime {
		return false
	}
	s.silent.polled[p], s.silent.lastChange = polledFile{st.ctime, f.isMapped}, max(s.silent.lastChange, st.ctime)
	s.watcher.mark(p, suspected)
	return true
}

// queryWriters learns which files are open for writing. It returns false if the copy may lack an earlier change.
func (s *sender) queryWriters() (isQuiet bool, err error) {
	writers, err := s.opts.Agent.Writers()
	if err != nil {
		return false, err
	}
	polled, appendOnly := map[string]polledFile{}, map[string]bool{}
	for _, w := range writers {
		if !isValidPath(w.Path) || slices.ContainsFunc(s.LeftOut, func(top string) bool { return isWithin(w.Path, top) }) {
			continue
		}
		if w.IsAppendOnly {
			appendOnly[w.Path] = true
		} else {
			polled[w.Path] = polledFile{isMapped: polled[w.Path].isMapped || w.IsMapped}
		}
	}

	// The cursor may be in use, and it may have a directory that has moved since.
	outer := s.cursor
	s.cursor = s.newCursor()
	defer func() {
		s.cursor.reset()
		s.cursor = outer
	}()

	isQuiet = true
	for p, old := range s.silent.polled {
		if _, isOpen := polled[p]; isOpen {
			continue
		}
		if hasChanged := s.poll(p); hasChanged && old.isMapped {
			isQuiet = false
		}
	}
	for p, f := range polled {
		delete(appendOnly, p)
		old, wasPolled := s.silent.polled[p]
		f.ctime = old.ctime
		if !wasPolled {
			_, st, _ := s.cursor.stat(p)
			f.ctime = st.ctime
			if st.ctime >= s.silent.verifiedAt && st.ctime != s.silent.readings[p] && !s.watcher.isDirty(p) {
				s.watcher.mark(p, suspected)
				isQuiet = false
			}
		}
		if f.isMapped && !old.isMapped {
			s.watcher.mark(p, suspected)
			isQuiet = false
		}
		polled[p] = f
	}
	for p, known := range s.sums {
		if _, hasOtherWriter := polled[p]; known.isTailOnly && hasOtherWriter {
			known.isTailOnly, isQuiet = false, false
			s.watcher.mark(p, suspected)
		}
	}
	s.silent.polled, s.silent.appendOnly, s.silent.queriedAt = polled, appendOnly, time.Now()
	return isQuiet, nil
}

// markOtherNames marks every name of the hard-linked files that have been written.
func (s *sender) markOtherNames() error {
	c := &s.silent

	// The tree is searched once for each file, unless the known names are all that it has.
	unknown := map[uint64]bool{}
	for inode := range c.written {
		var links uint32
		c.names[inode] = slices.DeleteFunc(c.names[inode], func(p string) bool {
			_, st, _ := s.cursor.stat(p)
			if st.inode == inode {
				links = st.links
			}
			return st.inode != inode
		})
		if links == 0 || len(c.names[inode]) < int(links) && c.searched[inode] != links {
			unknown[inode], c.names[inode], c.searched[inode] = true, nil, links
		}
	}
	if len(unknown) > 0 {
		err := s.walk(s.root, ".", func(p string, st status) error {
			if s.gauge.step(); st.isRegular() && unknown[st.inode] {
				c.names[st.inode] = append(c.names[st.inode], p)
			}
			return context.Cause(s.ctx)
		})
		if err != nil {
			return err
		}
	}

	for inode := range c.written {
		if names := c.names[inode]; len(names) > 1 || unknown[inode] {
			for _, p := range names {
				s.watcher.mark(p, suspected)
			}
		}
	}
	if clear(c.written); len(c.names) > maxTracked {
		clear(c.names)
		clear(c.searched)
	}
	return nil
}
