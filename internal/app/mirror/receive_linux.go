package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// A first copy is published this often, which is the most that an interruption wastes.
const defaultPartialInterval = 15 * time.Second

// A replica is the copy with its work directory. It can finish a plan without a connection.
type replica struct {
	*tree
	work   int // locked
	buffer [blockSize]byte
	// watcher finds foreign changes. It is nil while an interrupted plan is finished, which a comparison follows.
	watcher *watcher

	steps      atomic.Uint64
	isFlushing atomic.Bool
	lostFiles  atomic.Int64
	notKept    findings
}

// openReplica locks the work directory. The caller closes the descriptor work.
func openReplica(d Directory) (*replica, error) {
	t, err := newTree(d)
	if err != nil {
		return nil, err
	}
	work, err := openDir(int(d.Work.Fd()), ".")
	if err != nil {
		return nil, fmt.Errorf("opening the work directory: %w", err)
	}
	if err := unix.Flock(work, unix.LOCK_EX|unix.LOCK_NB); err != nil {
		unix.Close(work)
		return nil, fmt.Errorf("locking the work directory: %w", err)
	}
	return &replica{tree: t, work: work}, nil
}

type receiver struct {
	*replica
	ctx    context.Context
	agent  ReceiverAgent
	cursor *cursor
	stage  *stage
	seed   uint64

	conn    io.Writer
	writing sync.Mutex
	output  []byte

	// isComparing lasts from a kindHello to the next cut. Until then, nothing is deleted.
	isComparing  bool
	isIncomplete bool
	wasOffline   bool
	commonCut    int64 // by fileClock, or 0
	// Files with change times in this range come from the partial publications of this connection.
	partialFrom, partialUntil int64
	partialInterval           time.Duration
	publishedAt, expiredAt    time.Time

	entryCount  int64 // since the last kindAsk
	differences []message
	listing     listing
	listedPath  string

	stagedBytes atomic.Int64
}

// Receive keeps a copy of the directory that the Send at the other end of conn mirrors, until ctx ends or something
// fails. It returns nil only after it has published the cut of a final pass. A publication that has begun is completed
// even if ctx ends, and one that was interrupted earlier is completed first. Receive closes conn.
func Receive(ctx context.Context, conn io.ReadWriteCloser, opts ReceiveOptions) error {
	return receive(ctx, conn, opts, defaultPartialInterval)
}

func receive(ctx context.Context, conn io.ReadWriteCloser, opts ReceiveOptions, partialInterval time.Duration) error {
	closeConn := sync.OnceValue(conn.Close)
	defer closeConn()
	c, err := openReplica(opts.Directory)
	if err != nil {
		return err
	}
	defer unix.Close(c.work)
	r := &receiver{replica: c, ctx: ctx, agent: opts.Agent, cursor: c.newCursor(), conn: conn, isIncomplete: opts.IsIncomplete,
		wasOffline: opts.WasOffline, partialInterval: partialInterval}
	if !opts.IsIncomplete {
		r.commonCut = nanoseconds(opts.CommonCut)
	}

	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	var workers sync.WaitGroup
	workers.Go(func() { everySecond(running, func() { r.agent.Progress(r.progress()) }) })
	workers.Go(func() { r.showProgressToSender(running) })
	defer context.AfterFunc(ctx, func() { closeConn() })()

	err = r.run(newInbox(conn))
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	closeConn()
	r.closeListing()
	r.cursor.reset()
	if r.stage != nil {
		err = errors.Join(err, r.stage.discard())
	}
	stop()
	workers.Wait()
	r.agent.Progress(r.progress())

	if o, isObstacle := errors.AsType[*obstacle](err); isObstacle && o.Reason != "" {
		return fmt.Errorf("%w: %w", ErrObstructed, err)
	} else if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return fmt.Errorf("%w: %w", ErrDiskFull, err)
	}
	return err
}

func (r *receiver) progress() ReceiveProgress {
	return ReceiveProgress{Steps: r.countSteps(), StagedBytes: r.stagedBytes.Load(), LostFiles: r.lostFiles.Load(),
		NotKept: r.notKept.report()}
}

// countSteps takes a running flush for progress, because the kernel shows none.
func (r *receiver) countSteps() uint64 {
	if r.isFlushing.Load() {
		return r.steps.Add(1)
	}
	return r.steps.Load()
}

func (r *receiver) showProgressToSender(ctx context.Context) {
	var shown uint64
	everySecond(ctx, func() {
		if steps := r.countSteps(); steps != shown {
			shown = steps
			_ = r.write((&message{kind: kindWorking}).appendTo(nil)) // The next answer fails too.
		}
	})
}

func (r *receiver) write(b []byte) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	if _, err := r.conn.Write(b); err != nil {
		return fmt.Errorf("writing to the other side: %w", err)
	}
	return nil
}

func (r *receiver) answer(m message) { r.output = m.appendTo(r.output) }

func (r *receiver) flushAnswer() error {
	err := r.write(r.output)
	r.output = r.output[:0]
	return err
}

func (r *receiver) endAnswer(m message) error {
	m.kind = kindEnd
	r.answer(m)
	return r.flushAnswer()
}

func (r *receiver) run(in inbox) (err error) {
	if err := r.finishPlan(r.agent.BeforePublish, r.agent.Published); err != nil {
		return err
	}

	if r.watcher, err = newWatcher(rewritten, maxForeignChanges, r.isLocal); err != nil {
		return err
	}
	defer r.watcher.close()
	if err := r.watch(r.root, "."); err != nil {
		return err
	}

	for {
		m, err := in.read()
		if err != nil {
			return err
		}
		if err := r.check(m); err != nil {
			return err
		}
		r.steps.Add(1)

		if m.kind == kindCut {
			isPublished, err := r.cut(m)
			if err != nil || isPublished && m.has(flagFinal) {
				return err
			}
		} else if err := r.handle(m); err != nil && m.path != "" {
			return fmt.Errorf("receiving %q: %w", m.path, err)
		} else if err != nil {
			return err
		}
	}
}

// check rejects a message that is out of order, or whose path is outside the mirrored files.
func (r *receiver) check(m message) error {
	if r.stage == nil && m.kind != kindHello {
		return violation("message %d came before the greeting", m.kind)
	}
	if isPart := m.kind == kindBlock || m.kind == kindFileEnd; r.stage != nil && isPart != (r.stage.file != nil) {
		return violation("message %d is out of order", m.kind)
	}

	switch m.kind {
	case kindHello, kindAsk, kindCut, kindBlock, kindFileEnd:
		return nil
	case kindList, kindNames, kindDirectory:
		if m.path == "." || m.path == "" && m.kind == kindList {
			return nil
		}
	}
	if !isValidPath(m.path) {
		return violation("invalid path %q", m.path)
	}
	top, _, _ := strings.Cut(m.path, "/")
	mayNameLocal := m.kind == kindDirectory || m.kind == kindEntry
	isLeftOut := func(local string) bool { return isWithin(m.path, local) && !(m.path == local && mayNameLocal) }
	if isReserved(top) || slices.ContainsFunc(r.LeftOut, isLeftOut) {
		return violation("the path %q is left out", m.path)
	}
	return nil
}

func (r *receiver) handle(m message) (err error) {
	switch m.kind {
	case kindHello:
		return r.greet(m)

	case kindEntry, kindNames:
		if r.entryCount >= maxBatch {
			return violation("a batch has too many entries")
		}
		compare := r.compareEntry
		if m.kind == kindNames {
			compare = r.compareNames
		}
		difference, err := compare(m)
		if difference.index = r.entryCount; difference.kind != 0 {
			r.differences = append(r.differences, difference)
		}
		r.entryCount++
		return err
	case kindAsk:
		for _, difference := range r.differences {
			r.answer(difference)
		}
		r.differences, r.entryCount = r.differences[:0], 0
		r.cursor.reset()
		return r.endAnswer(message{})
	case kindList:
		return r.listNames(m)
	case kindSums:
		return r.stage.answerSums(m)

	case kindLose:
		return r.stage.lose(m.path)
	case kindRemove:
		return r.stage.remove(m.path)
	case kindDirectory:
		return r.stage.putDirectory(m)
	case kindLink:
		return r.stage.putLink(m)
	case kindFile:
		return r.stage.beginFile(m)
	case kindBlock:
		return r.stage.putBlock(m)
	case kindFileEnd:
		if err := r.stage.endFile(); err != nil || !r.isIncomplete || time.Since(r.publishedAt) < r.partialInterval {
			return err
		}
		_, err := r.publish(nil)
		return err
	}
	return violation("unknown message %d", m.kind)
}

// greet begins a connection, or begins again after an overflow.
func (r *receiver) greet(m message) (err error) {
	if m.index != protocolVersion {
		return violation("its version is %d, and ours is %d", m.index, protocolVersion)
	}
	r.seed, r.isComparing, r.differences, r.entryCount, r.publishedAt = m.sum, true, nil, 0, time.Now()
	if err := r.newStage(); err != nil {
		return err
	}
	var answer message
	if r.isIncomplete {
		answer.flags = flagIncomplete
	}
	if r.partialFrom == 0 {
		r.partialFrom = r.stage.since
	}
	return r.endAnswer(answer)
}

// isExpendable reports whether the owner is known to have had a file of the copy as it is now.
func (r *receiver) isExpendable(st status) bool {
	return st.ctime < r.commonCut && !r.wasOffline || r.partialFrom <= st.ctime && st.ctime < r.partialUntil
}

// cut publishes the stage, unless the sender must send some files again first.
func (r *receiver) cut(m message) (isPublished bool, err error) {
	if len(m.data) > maxLabel {
		return false, violation("the label has %d bytes", len(m.data))
	}
	foreign, err := r.stage.undoForeignChanges()
	if err != nil {
		return false, err
	}
	if stale := r.stage.stale; len(stale)+len(foreign) > 0 {
		for _, p := range foreign {
			r.answer(message{kind: kindName, path: p, flags: flagMissing})
		}
		for p := range stale {
			r.answer(message{kind: kindName, path: p})
		}
		clear(stale)
		return false, r.endAnswer(message{})
	}

	cut := Cut{Label: slices.Clone(m.data), SenderTime: time.Unix(0, m.time), IsFinal: m.has(flagFinal),
		HasChanges: r.isComparing || !r.stage.isEmpty}
	at, err := r.publish(&cut)
	if err != nil {
		return false, err
	}
	r.commonCut, r.isComparing, r.isIncomplete, r.wasOffline, r.partialUntil = at, false, false, false, 0
	answer := message{time: at, flags: m.flags & flagFinal}
	if cut.HasChanges {
		answer.flags |= flagChanged
	}
	if err := r.endAnswer(answer); err != nil {
		return false, err
	}

	if !m.has(flagFinal) && time.Since(r.expiredAt) > time.Hour {
		r.expiredAt = time.Now()
		return true, r.removeReplaced(replacedLifetime)
	}
	return true, nil
}

// publish makes the stage part of the copy, and returns a time after that. A partial publication has no cut.
func (r *receiver) publish(cut *Cut) (at int64, err error) {
	if err := r.checkPresent(); err != nil {
		return 0, err
	}
	// A comparison relies on files that may be in the cache only, so it needs the flush of a plan.
	if r.stage.isEmpty && !r.isComparing {
		if err := r.agent.BeforePublish(false); err != nil {
			return 0, err
		}
		cut.ReceiverTime = time.Unix(0, fileClock())
		return cut.ReceiverTime.UnixNano(), r.agent.Published(*cut)
	}

	if err := r.stage.commit(cut); err != nil {
		return 0, err
	}
	if at, err = r.carryOut(&r.stage.plan, phaseRemoving, false, r.agent.Published); err != nil {
		return 0, err
	}
	if r.publishedAt = time.Now(); cut == nil {
		r.partialUntil = at
	}
	stale := r.stage.stale
	if err := r.newStage(); err != nil {
		return 0, err
	}
	r.stage.stale = stale
	return at, nil
}

func (r *receiver) newStage() (err error) {
	if r.stage != nil {
		old := r.stage
		r.stage = nil
		if err := old.discard(); err != nil {
			return err
		}
	}
	r.cursor.reset()
	r.stagedBytes.Store(0)
	r.stage, err = openStage(r)
	return err
}
