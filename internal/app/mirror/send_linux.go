package mirror

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// tuning has the intervals and limits of a sender that tests reduce.
type tuning struct {
	pause      time.Duration // after a cut
	idleCut    time.Duration // between empty cuts
	idleQuery  time.Duration // between queries for the writers of an idle directory
	finalLimit time.Duration // for ErrStalled and ErrStillChanging
	compare    time.Duration // between routine comparisons
	maxDirty   int           // changed paths in memory; more count as an overflow of the kernel's queue
	maxFiles   int
}

var defaultTuning = tuning{pause: 250 * time.Millisecond, idleCut: time.Second, idleQuery: 10 * time.Second,
	finalLimit: 10 * time.Second, compare: time.Hour, maxDirty: 100_000, maxFiles: MaxFiles}

const maxRest = 5 * time.Second

type sender struct {
	*tree
	ctx     context.Context
	fail    context.CancelCauseFunc // ends ctx
	opts    SendOptions
	tuning  tuning
	link    *link
	workers sync.WaitGroup
	seed    uint64
	groups  map[uint32]string
	cursor  *cursor
	watcher *watcher
	buffer  [blockSize]byte

	gauge            gauge
	leftOut, notKept findings
	finalSince       atomic.Pointer[time.Time] // nil until the final pass is requested

	sums      map[string]*blockSums
	addedSums int // since the size of sums was last checked
	silent    silentChanges
	routine   *comparison // nil unless a routine comparison is running

	commonCut  int64  // by fileClock, or 0
	sentTop    status // The top directory has no events.
	hasSent    bool   // since the last cut
	lastCut    time.Time
	comparedAt time.Time
	fileCount  int           // seen by the running comparison
	rereadTime time.Duration // spent on reading large files again since the last rest
}

// Send mirrors a directory to the Receive at the other end of conn, until ctx ends or something fails. It returns nil
// only after the receiver has published the cut of the final pass. Send closes conn.
func Send(ctx context.Context, conn io.ReadWriteCloser, opts SendOptions) error {
	return send(ctx, conn, opts, defaultTuning)
}

func send(ctx context.Context, conn io.ReadWriteCloser, opts SendOptions, tuning tuning) error {
	t, err := newTree(opts.Directory)
	if err != nil {
		conn.Close()
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	s := &sender{tree: t, ctx: ctx, fail: cancel, opts: opts, tuning: tuning, link: newLink(ctx), seed: rand.Uint64(),
		groups: map[uint32]string{}, cursor: t.newCursor(), commonCut: nanoseconds(opts.CommonCut)}
	for name, gid := range opts.Groups {
		s.groups[gid] = max(s.groups[gid], name)
	}

	s.workers.Go(func() { cancel(s.link.writeLoop(conn, s.gauge.step)) })
	s.workers.Go(func() {
		if err := s.link.readLoop(conn, s.gauge.step); err != nil {
			cancel(err)
		}
	})
	s.workers.Go(func() { cancel(s.superviseFinalPass()) })
	s.workers.Go(func() { everySecond(ctx, s.reportProgress) })
	err = s.run()

	cancel(nil)
	conn.Close()
	s.workers.Wait()
	s.endRoutine()
	s.cursor.reset()
	if s.watcher != nil {
		s.watcher.close()
	}
	s.reportProgress()
	return err
}

func (s *sender) reportProgress() {
	p := s.gauge.report()
	p.LeftOut, p.NotKept = s.leftOut.report(), s.notKept.report()
	s.opts.Agent.Progress(p)
}

// superviseFinalPass returns ErrStalled if the final pass stops making progress, and nil when the sender has ended.
func (s *sender) superviseFinalPass() error {
	select {
	case <-s.opts.Final:
		s.isFinal()
	case <-s.ctx.Done():
		return nil
	}
	steps, progressAt := s.gauge.report().Steps, time.Now()
	for tick := time.Tick(s.tuning.finalLimit / 20); time.Since(progressAt) < s.tuning.finalLimit; {
		select {
		case <-tick:
		case <-s.ctx.Done():
			return nil
		}
		if now := s.gauge.report().Steps; now != steps {
			steps, progressAt = now, time.Now()
		}
	}
	return ErrStalled
}

// isFinal reports whether the final pass is requested, and notes when that was first seen.
func (s *sender) isFinal() bool {
	select {
	case <-s.opts.Final:
		s.finalSince.CompareAndSwap(nil, new(time.Now()))
		return true
	default:
		return false
	}
}

// run sends what has changed, then what has changed meanwhile, and so on. The instant at which nothing is left is a cut.
func (s *sender) run() error {
	if err := s.catchUp(); err != nil {
		return err
	}
	isFinal := false
	rounds, roundsSince := 0, time.Now()
	for s.ctx.Err() == nil {
		if !isFinal && s.isFinal() {
			isFinal = true
			if err := s.beginFinalPass(); err != nil {
				return err
			}
		}

		now := fileClock()
		count, hasOverflowed, lastEvent := s.watcher.state()
		if isFinal {
			limit := s.finalSince.Load().Add(s.tuning.finalLimit)
			if lastEvent.After(limit) || s.silent.lastChange > limit.UnixNano() {
				return ErrStillChanging
			}
		}
		if hasOverflowed {
			if err := s.catchUp(); err != nil {
				return err
			}
			continue
		}

		// Repeated readings get a quarter of the time. The rest comes before a round, so that a cut can follow the round.
		var rest time.Duration
		if count == 0 {
			isCut, err := s.tryCut(now, isFinal)
			if err != nil || isCut && isFinal {
				return err
			} else if !isCut {
				continue
			}
			rest = max(s.tuning.pause, 3*s.rereadTime)
		} else if rounds >= 20 {
			rest = 3 * time.Since(roundsSince)
		} else if s.rereadTime > s.tuning.pause && len(s.watcher.find(s.needsRereading)) > 0 {
			rest = 3 * s.rereadTime
		}
		if rest > 0 {
			if err := s.rest(min(rest, maxRest)); err != nil {
				return err
			}
			s.rereadTime, rounds = 0, 0
		}

		if err := s.sendRound(); err != nil {
			return err
		}
		// The first round after a rest has the new work.
		if rounds++; rounds == 1 {
			roundsSince = time.Now()
		}
	}
	return context.Cause(s.ctx)
}

// beginFinalPass marks what may have changed without an event.
func (s *sender) beginFinalPass() error {
	s.endRoutine()
	for p := range s.silent.polled {
		s.watcher.mark(p, suspected)
	}
	for p, sums := range s.sums {
		if sums.isTailOnly {
			s.watcher.mark(p, suspected)
		}
	}
	for _, p := range s.leftOut.paths() {
		s.watcher.mark(p, suspected)
	}

	// The service's last change must count as earlier than the cut.
	waitForTick(time.Now().UnixNano())
	return context.Cause(s.ctx)
}

// rest waits, or spends the time on a routine comparison. The request for the final pass ends it.
func (s *sender) rest(duration time.Duration) error {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	for !s.isFinal() {
		if s.routine == nil && (time.Since(s.comparedAt) > s.tuning.compare || isRequested(s.opts.Compare)) {
			s.routine = s.newComparison(true)
		}
		if s.routine == nil {
			select {
			case <-s.opts.Compare:
				s.routine = s.newComparison(true)
			case <-timer.C:
				return nil
			case <-s.opts.Final:
				return nil
			case <-s.ctx.Done():
				return context.Cause(s.ctx)
			}
		}

		isDone, err := s.routine.step()
		if err == nil && isDone {
			s.endRoutine()
			err = s.reportCompared()
		}
		if err != nil || isRequested(timer.C) {
			return err
		}
	}
	return nil
}

// isRequested receives from a channel without waiting.
func isRequested[T any](c <-chan T) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (s *sender) endRoutine() {
	if s.routine != nil {
		s.routine.closeDirectory()
		s.routine = nil
	}
}

func (s *sender) reportCompared() error {
	s.comparedAt = time.Now()
	return s.opts.Agent.Compared()
}

// catchUp forgets everything, and compares the whole tree. No cut is possible before that.
func (s *sender) catchUp() (err error) {
	s.endRoutine()
	if s.watcher != nil {
		s.watcher.close()
	}
	if s.watcher, err = newWatcher(rewritten|unix.IN_ATTRIB, s.tuning.maxDirty, s.isLocal); err != nil {
		return err
	}
	s.sums, s.silent, s.hasSent = map[string]*blockSums{}, newSilentChanges(), true
	s.sentTop = status{}
	s.leftOut.removeWithin(".")
	s.notKept.removeWithin(".")
	s.gauge.update(func(p *SendProgress) { p.IsCatchingUp, p.DoneBytes, p.TotalBytes = true, 0, 0 })

	_, hello, err := s.link.ask(message{kind: kindHello, index: protocolVersion, sum: s.seed}, kindEnd)
	if err != nil {
		return err
	}
	if hello.has(flagIncomplete) {
		ctx, stop := context.WithCancel(s.ctx)
		var measuring sync.WaitGroup
		defer measuring.Wait()
		defer stop()
		measuring.Go(func() { s.measure(ctx) })
	}

	s.gauge.setWorking(true)
	defer s.gauge.setWorking(false)
	c := s.newComparison(false)
	defer c.closeDirectory()
	for isDone := false; !isDone; {
		if isDone, err = c.step(); err != nil {
			return err
		}
	}
	s.gauge.update(func(p *SendProgress) { p.IsCatchingUp, p.TotalBytes = false, p.DoneBytes })
	return s.reportCompared()
}

// measure adds up the sizes of the files for the estimate of a first copy. It refuses too many files long before the
// comparison has copied as many. The comparison reports any other error.
func (s *sender) measure(ctx context.Context) {
	var total int64
	count := 0
	err := s.walk(s.root, ".", func(_ string, st status) error {
		if st.isRegular() {
			total += st.size
		}
		if count++; count > s.tuning.maxFiles {
			s.fail(errTooManyFiles)
		}
		return ctx.Err()
	})
	if err == nil {
		s.gauge.update(func(p *SendProgress) { p.TotalBytes = total })
	}
}

// tryCut is called at an instant at which no event was waiting. It returns false if more must be sent first.
func (s *sender) tryCut(instant int64, isFinal bool) (bool, error) {
	top, err := statAt(s.root, "")
	if err != nil {
		return false, err
	} else if top.mode != s.sentTop.mode || top.gid != s.sentTop.gid {
		s.sentTop = top
		return false, s.change(s.describe(kindDirectory, ".", top))
	}

	isQuiet, err := s.checkSilentChanges(instant, s.hasSent || isFinal)
	if err != nil || !isQuiet {
		return false, err
	}
	if !s.hasSent && !isFinal && time.Since(s.lastCut) < s.tuning.idleCut {
		return true, nil
	}
	if err := s.checkPresent(); err != nil {
		return false, err
	}

	label, err := s.opts.Agent.Label(isFinal)
	if err != nil {
		return false, err
	} else if len(label) > maxLabel {
		return false, fmt.Errorf("the label of an update has %d bytes", len(label))
	}
	request := message{kind: kindCut, time: s.silent.verifiedAt, data: label}
	if isFinal {
		request.flags = flagFinal
	}
	s.lastCut = time.Now()
	stale, end, err := s.link.ask(request, kindName)
	if err != nil {
		return false, err
	}

	// The copies of these files are not what the sender remembered.
	for _, m := range stale {
		if !isValidPath(m.path) {
			return false, violation("invalid path %q", m.path)
		}
		delete(s.sums, m.path)
		if m.has(flagMissing) {
			s.watcher.mark(m.path, newDirectory)
		} else {
			s.watcher.mark(m.path, suspected)
		}
	}
	if len(stale) > 0 {
		return false, nil
	}

	s.commonCut, s.hasSent = request.time, false
	s.gauge.update(func(p *SendProgress) { p.BusyFile = "" })
	return true, s.opts.Agent.Acknowledged(Cut{Label: label, SenderTime: time.Unix(0, request.time),
		ReceiverTime: time.Unix(0, end.time), IsFinal: isFinal, HasChanges: end.has(flagChanged)})
}

// sendRound sends every path that has changed.
func (s *sender) sendRound() error {
	dirty := s.watcher.take()
	if len(dirty) == 0 {
		return nil
	}
	paths := slices.Sorted(maps.Keys(dirty))
	s.cursor.reset()
	s.gauge.setWorking(true)
	defer s.gauge.setWorking(false)

	// An error here only spoils the estimate. It is reported when the path is sent.
	var pending, most int64
	busy := paths[0]
	for _, p := range paths {
		_, st, _ := s.cursor.stat(p)
		size := st.size
		if s.isAppended(p, dirty[p], st) {
			size -= s.sums[p].size
		}
		if pending += size; size > most {
			most, busy = size, p
		}
	}
	s.gauge.update(func(p *SendProgress) {
		if p.PendingBytes = pending; s.hasSent {
			p.BusyFile = busy
		}
	})

	for _, p := range paths {
		s.fileCount = 0
		if err := s.sendPath(p, dirty[p]); err != nil {
			return fmt.Errorf("sending %q: %w", p, err)
		}
	}
	s.gauge.update(func(p *SendProgress) { p.PendingBytes = 0 })
	return nil
}

func (s *sender) change(m message) error {
	s.hasSent = true
	return s.link.send(m)
}

// leaveOut records a path that cannot be mirrored. Whatever the copy has there stays.
func (s *sender) leaveOut(p string, reason Reason) error {
	if reason != "" && s.leftOut.set(p, reason) > MaxLeftOut {
		return fmt.Errorf("%w: more than %d files are left out, such as %q (%s)", ErrTooLarge, MaxLeftOut, p, reason)
	}
	return nil
}

// sendPath makes the copy of a path what the path is now.
func (s *sender) sendPath(p string, e events) error {
	dir, st, err := s.cursor.stat(p)
	if o, isObstacle := err.(*obstacle); isObstacle {
		return s.leaveOut(o.Path, o.Reason)
	} else if isDenied(err) && path.Dir(p) != "." {
		return s.leaveOut(path.Dir(p), Unreadable)
	} else if err != nil {
		return err
	}
	if err := s.sendEntry(dir, p, st, e); err != nil {
		return err
	}

	// If a rename has brought or taken the file, no cut may come before the event for the other name.
	if dir >= 0 {
		awaitRename(dir)
	}
	return nil
}

func (s *sender) sendEntry(dir int, p string, st status, e events) error {
	s.gauge.step()
	if s.isLocal(p) {
		if st.isDir() && !isReserved(p) {
			return s.change(s.describe(kindDirectory, p, st))
		}
		return nil
	}
	if reason := s.whyLeftOut(dir, p, st); reason != "" {
		return s.leaveOut(p, reason)
	}
	if len(p) > maxPath {
		s.leftOut.set(p, "")
		return nil
	}

	// What the copy has at a left-out path was never compared, so it may be the only copy of something.
	var uncompared []string
	if s.leftOut.get(p) != "" || e.replacesDirectory() {
		uncompared = s.leftOut.removeWithin(p)
		e |= newDirectory
	}
	for _, q := range uncompared {
		if len(q) > maxPath {
			continue
		}
		if err := s.change(message{kind: kindLose, path: q}); err != nil {
			return err
		}
	}

	if e.replacesDirectory() {
		maps.DeleteFunc(s.sums, func(q string, _ *blockSums) bool { return isWithin(q, p) })
		s.notKept.removeWithin(p)
		if e&unix.IN_MOVED_FROM != 0 {
			s.watcher.forget(p)
		}
	}
	if !st.isRegular() {
		delete(s.sums, p)
	}
	if e.replacesDirectory() || !st.isMirrored() {
		s.notKept.set(p, "")
		if err := s.change(message{kind: kindRemove, path: p}); err != nil {
			return err
		}
		e |= absent
	}

	switch {
	case st.isRegular():
		return s.sendFile(dir, p, e)
	case st.isLink():
		target, err := readLink(dir, path.Base(p))
		if err == errGone {
			s.watcher.mark(p, suspected)
			return nil
		} else if err != nil {
			return err
		}
		return s.change(message{kind: kindLink, path: p, data: target})
	case st.isDir():
		if err := s.change(s.describe(kindDirectory, p, st)); err != nil || e&absent == 0 {
			return err
		}
		return s.sendContents(dir, p)
	}
	return nil
}

// sendContents sends everything in a directory that the copy lacks.
func (s *sender) sendContents(parent int, p string) error {
	dir, err := s.watchDirectory(parent, p)
	if dir < 0 {
		return err
	}
	defer unix.Close(dir)
	defer awaitRename(dir)
	return forEachName(dir, func(name string) error {
		st, err := statAt(dir, name)
		if isDenied(err) {
			return s.leaveOut(p, Unreadable)
		} else if err != nil || !st.isMirrored() {
			return err
		}
		if err := s.countFile(); err != nil {
			return err
		}
		return s.sendEntry(dir, join(p, name), st, absent)
	})
}

// watchDirectory opens a directory and watches it, which must happen before it is read. It returns -1 if the
// directory is gone or left out.
func (s *sender) watchDirectory(parent int, p string) (int, error) {
	dir, err := s.enter(parent, path.Base(p), p)
	if o, isObstacle := err.(*obstacle); isObstacle {
		return -1, s.leaveOut(o.Path, o.Reason)
	} else if err == errGone {
		return -1, nil
	} else if err != nil {
		return -1, err
	}
	if err := s.watcher.add(dir, p); err != nil {
		unix.Close(dir)
		return -1, err
	}
	s.noteACL(dir, p)
	return dir, nil
}

var errTooManyFiles = fmt.Errorf("%w: it has more than %d files", ErrTooLarge, MaxFiles)

func (s *sender) countFile() error {
	if s.fileCount++; s.fileCount > s.tuning.maxFiles {
		return errTooManyFiles
	}
	return nil
}

// describe returns a message with the attributes of a file, and notes a group that the copy cannot get.
func (s *sender) describe(k kind, p string, st status) message {
	m := message{kind: k, path: p, mode: copyMode(st.mode)}
	if st.isRegular() {
		m.size, m.time = st.size, st.mtime
	}
	if st.isLink() {
		return m
	}
	if m.group = s.groups[st.gid]; m.group == "" && st.gid != ownGroup {
		s.notKept.set(p, ForeignGroup)
	} else if s.notKept.get(p) == ForeignGroup {
		s.notKept.set(p, "")
	}
	return m
}

var ownGroup = uint32(os.Getegid())

func (s *sender) noteACL(fd int, p string) {
	if size, _ := unix.Fgetxattr(fd, "system.posix_acl_access", nil); size > 0 {
		s.notKept.set(p, HasACL)
	} else if s.notKept.get(p) == HasACL {
		s.notKept.set(p, "")
	}
}
