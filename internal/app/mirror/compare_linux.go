package mirror

import (
	"bytes"
	"fmt"
	"path"
	"time"

	"golang.org/x/sys/unix"
)

// The size and the time prove nothing about a file that changed less than doubtMargin before the last common cut.
const doubtMargin = int64(time.Minute)

// A comparison is the sender's walk through the whole tree. A routine comparison runs between the rounds of a sender
// whose receiver is up to date, so that a difference without an event has been caused by something else.
type comparison struct {
	*sender
	isRoutine bool
	unvisited []comparedEntry // directories
	count     int

	current comparedEntry // the directory that listing reads
	listing listing
	nameSum uint64
}

type comparedEntry struct {
	path   string
	status status
	// mayDiffer is true if the owner's own changes since the last common cut can explain a difference.
	mayDiffer bool
	isNames   bool // The entry stands for the names in the directory.
}

func (s *sender) newComparison(isRoutine bool) *comparison {
	return &comparison{sender: s, isRoutine: isRoutine, unvisited: []comparedEntry{{path: "."}}}
}

func (c *comparison) closeDirectory() {
	if c.listing.File != nil {
		c.listing.Close()
		c.listing.File = nil
	}
}

func (c *comparison) isRecent(st status) bool {
	return !c.isRoutine && st.ctime >= c.commonCut-doubtMargin
}

// step compares one batch of entries, and sends those that differ.
func (c *comparison) step() (isDone bool, err error) {
	c.cursor.reset()
	c.fileCount = c.count
	defer func() { c.count = c.fileCount }()

	// A directory that has been moved since the last step is sent because of its events.
	if c.listing.File != nil && c.current.path != "." {
		if _, st, _ := c.cursor.stat(c.current.path); !st.isSameFile(c.current.status) {
			c.closeDirectory()
		}
	}
	var batch []comparedEntry
	for len(batch) < maxBatch-256 && (c.listing.File != nil || len(c.unvisited) > 0) {
		if batch, err = c.gather(batch); err != nil {
			return false, fmt.Errorf("comparing %q: %w", c.current.path, err)
		}
	}
	answers, _, err := c.link.ask(message{kind: kindAsk}, kindDiffers)
	if err != nil {
		return false, err
	}

	for i, entry := range batch {
		var difference message
		if len(answers) > 0 && answers[0].index == int64(i) {
			difference, answers = answers[0], answers[1:]
		}
		isNew := difference.has(flagMissing | flagOtherType)
		switch {
		case difference.kind == 0 && entry.status.isRegular():
			c.gauge.advance(entry.status.size)
		case difference.kind == 0:
		case entry.isNames:
			err = c.removeExtras(entry)
		default:
			err = c.resolve(entry, difference)
		}
		if err != nil {
			return false, fmt.Errorf("comparing %q: %w", entry.path, err)
		}
		if entry.status.isDir() && !entry.isNames && !isNew && !c.isLocal(entry.path) {
			c.unvisited = append(c.unvisited, entry)
		}
	}
	return c.listing.File == nil && len(c.unvisited) == 0, nil
}

// gather describes some more entries to the receiver, and appends them to the batch.
func (c *comparison) gather(batch []comparedEntry) ([]comparedEntry, error) {
	if c.listing.File == nil {
		c.current, c.unvisited, c.nameSum = c.unvisited[len(c.unvisited)-1], c.unvisited[:len(c.unvisited)-1], 0
		parent, err := c.cursor.open(path.Dir(c.current.path))
		if o, isObstacle := err.(*obstacle); isObstacle {
			return batch, c.leaveOut(o.Path, o.Reason)
		} else if err == errGone {
			return batch, nil
		} else if err != nil {
			return batch, err
		}
		dir, err := c.watchDirectory(parent, c.current.path)
		if dir < 0 {
			return batch, err
		}
		c.listing = adoptListing(dir)
		if c.current.status, err = statAt(dir, ""); err != nil {
			return batch, err
		}
	}

	dir := int(c.listing.Fd())
	names, err := c.listing.next()
	if err != nil {
		return batch, err
	}
	if len(names) == 0 {
		awaitRename(dir)
		c.closeDirectory()
		entry := c.current
		entry.isNames, entry.mayDiffer = true, entry.mayDiffer || c.isRecent(entry.status)
		return append(batch, entry), c.link.send(message{kind: kindNames, path: entry.path, sum: c.nameSum})
	}

	for _, name := range names {
		p := join(c.current.path, name)
		st, err := statAt(dir, name)
		if isDenied(err) && c.current.path != "." {
			return batch, c.leaveOut(c.current.path, Unreadable)
		} else if err != nil {
			return batch, err
		}
		if err := c.countFile(); err != nil {
			return batch, err
		}
		if !st.isMirrored() || isReserved(p) || c.isLocal(p) && !st.isDir() {
			continue
		}
		if !c.isLocal(p) {
			c.nameSum += checksum(c.seed, []byte(name))
			if reason := c.whyLeftOut(dir, p, st); reason != "" {
				if err := c.leaveOut(p, reason); err != nil {
					return batch, err
				}
				continue
			}
		}
		if c.leftOut.get(p) != "" { // An unmount causes no event.
			c.watcher.mark(p, suspected)
			continue
		}

		m := c.describe(kindEntry, p, st)
		if c.isRecent(st) {
			m.flags = flagDoubtful
		}
		if st.isLink() {
			if m.data, err = readLink(dir, name); err != nil && err != errGone {
				return batch, err
			}
		}
		if err := c.link.send(m); err != nil {
			return batch, err
		}
		batch = append(batch, comparedEntry{path: p, status: st, mayDiffer: c.current.mayDiffer || c.isRecent(st)})
	}
	return batch, nil
}

// resolve sends an entry that differs from its copy, or that may differ.
func (c *comparison) resolve(entry comparedEntry, difference message) error {
	p := entry.path
	dir, _, _ := c.cursor.stat(p) // sendPath reports an error.
	if difference.sum != 0 && sumFile(dir, path.Base(p), c.seed, &c.buffer) == difference.sum {
		c.gauge.advance(entry.status.size)
		return nil
	}

	e := suspected
	switch {
	case difference.has(flagMissing):
		e = absent
	case difference.has(flagOtherType):
		e = newDirectory
	}

	// The event of a change may still be on its way.
	if c.isRoutine {
		if fd, _, err := openRegular(dir, path.Base(p), unix.O_RDONLY); err == nil {
			awaitWrite(fd)
			unix.Close(fd)
		}
		awaitRename(dir)
		if _, isPolled := c.silent.polled[p]; isPolled || c.watcher.isDirty(p) {
			c.watcher.mark(p, e&^newDirectory|suspected)
			return nil
		}
	}

	replacesFiles := e == newDirectory || e == suspected && !entry.status.isDir()
	if replacesFiles && !entry.mayDiffer && !c.watcher.isDirty(p) {
		if err := c.change(message{kind: kindLose, path: p}); err != nil {
			return err
		}
	}
	delete(c.sums, p)
	return c.sendPath(p, e)
}

// removeExtras gets the names in a directory of the copy, and removes those that the source lacks. The receiver sets
// them aside: this is either its first comparison, or they are lost.
func (c *comparison) removeExtras(entry comparedEntry) error {
	for request := (message{kind: kindList, path: entry.path}); ; request.path = "" {
		names, _, err := c.link.ask(request, kindName)
		if err != nil || len(names) == 0 {
			return err
		}
		for _, name := range names {
			p := join(entry.path, name.path)
			if !isValidPath(p) || path.Dir(p) != entry.path {
				return violation("invalid name %q", name.path)
			}
			dir, st, err := c.cursor.stat(p)
			if o, isObstacle := err.(*obstacle); isObstacle {
				return c.leaveOut(o.Path, o.Reason)
			} else if err != nil {
				return err
			}
			if st.isMirrored() || c.isLocal(p) {
				continue
			}

			awaitRename(dir)
			isDirty := c.watcher.isDirty(p)
			if c.isRoutine && isDirty {
				continue
			}
			if !entry.mayDiffer && !isDirty {
				if err := c.change(message{kind: kindLose, path: p}); err != nil {
					return err
				}
			}
			if err := c.change(message{kind: kindRemove, path: p}); err != nil {
				return err
			}
		}
	}
}

// compareEntry is the receiver's part. It returns a message of the kind kindDiffers, or of no kind. A path that is
// staged does not differ.
func (r *receiver) compareEntry(m message) (message, error) {
	same, differs := message{}, message{kind: kindDiffers}
	dir, own, err := r.cursor.stat(m.path)
	if err == nil && own.isDir() {
		err = r.watch(dir, m.path) // The entries in the directory come later.
	}
	if err != nil {
		return same, err
	}
	if isStaged, err := r.stage.touches(m.path); err != nil || isStaged {
		return same, err
	}
	name := path.Base(m.path)
	gid, hasGroup := r.Groups[m.group]

	switch {
	case !own.exists():
		differs.flags = flagMissing
	case r.isLocal(m.path):
		return same, nil
	case own.mode&unix.S_IFMT != m.mode&unix.S_IFMT:
		differs.flags = flagOtherType
	case own.isLink():
		if target, err := readLink(dir, name); err != nil || bytes.Equal(target, m.data) {
			return same, err
		}
	case r.whyLeftOut(dir, m.path, own) != "", copyMode(own.mode) != m.mode, hasGroup && gid != own.gid:
	case own.isDir():
		return same, nil
	case own.size != m.size || !isSameTime(own.mtime, m.time):
	case m.has(flagDoubtful), r.isComparing && own.ctime >= r.commonCut-doubtMargin:
		if differs.flags = flagDoubtful; own.size < largeSize {
			differs.sum = sumFile(dir, name, r.seed, &r.buffer)
		}
	default:
		return same, nil
	}
	return differs, nil
}

// compareNames is like compareEntry for the names in a directory.
func (r *receiver) compareNames(m message) (message, error) {
	dir, err := r.cursor.open(m.path)
	if err == errGone {
		return message{}, nil
	} else if err != nil {
		return message{}, err
	}
	var sum uint64
	err = forEachName(dir, func(name string) error {
		if r.steps.Add(1); !r.isLocal(join(m.path, name)) {
			sum += checksum(r.seed, []byte(name))
		}
		return nil
	})
	if err != nil || sum == m.sum {
		return message{}, err
	}
	return message{kind: kindDiffers}, nil
}

// listNames answers kindList. It omits what the mirror leaves alone, and what is staged.
func (r *receiver) listNames(m message) error {
	if m.path != "" {
		r.closeListing()
		dir, err := r.cursor.open(m.path)
		if err == nil {
			r.listing, err = newListing(dir)
		}
		if err != nil && err != errGone {
			return err
		}
		r.listedPath = m.path
	}
	for count := 0; count < maxBatch-256 && r.listing.File != nil; {
		dir := int(r.listing.Fd())
		names, err := r.listing.next()
		if err != nil {
			return err
		} else if len(names) == 0 {
			r.closeListing()
		}
		for _, name := range names {
			r.steps.Add(1)
			p := join(r.listedPath, name)
			st, err := statAt(dir, name)
			if err != nil {
				return err
			}
			isStaged, err := r.stage.touches(p)
			if err != nil {
				return err
			}
			if st.isMirrored() && !isStaged && !r.isLocal(p) && r.whyLeftOut(dir, p, st) == "" {
				r.answer(message{kind: kindName, path: name})
				count++
			}
		}
	}
	return r.endAnswer(message{})
}

func (r *receiver) closeListing() {
	if r.listing.File != nil {
		r.listing.Close()
		r.listing.File = nil
	}
}
