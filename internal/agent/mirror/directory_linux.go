package mirror

import (
	"context"
	"errors"
	"io/fs"
	"reflect"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/copyage"
	engine "hacluster/internal/app/mirror"
	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

const (
	// inspectInterval is how often the mount and the record of a directory are read.
	inspectInterval = 2 * time.Second
	// hungDiskSeconds is how long one access to the record may take before the file system counts as failed.
	hungDiskSeconds = 30
	// stalledPassSeconds is how long a final pass may show no progress. The engine gives up earlier, unless it cannot run.
	stalledPassSeconds = 12
)

// An order is what a directory has to do now. Its Job is empty if the directory is no longer mirrored.
type order struct {
	reconcile.MirrorTask
	settings
	basis     cluster.MirrorRecord // the record from which the task was derived
	isOffline bool
}

// isSending reports whether the order needs a sender.
func (o order) isSending() bool {
	return o.Job == reconcile.MirrorSend || o.Job == reconcile.MirrorFinalPass
}

// continues reports whether the sender or the receiver of an earlier order may keep running.
func (o order) continues(earlier order) bool {
	isSameJob := o.Job == earlier.Job || o.isSending() && earlier.isSending()
	return isSameJob && o.Peer == earlier.Peer && o.Epoch == earlier.Epoch && slices.Equal(o.leftOut, earlier.leftOut) &&
		record{MirrorRecord: o.Record}.isDeclaredAs(earlier.Record)
}

// A directory is one mirrored directory on this member.
type directory struct {
	cfg        Config
	path, boot string
	cutFile    copyage.File
	wake       chan struct{}
	offers     chan incoming

	disk sync.Mutex // is held from reading the record until the report has it

	mu    sync.Mutex
	state state
}

// state is what the goroutines of a directory share.
type state struct {
	order  order
	report cluster.DirectoryReport
	isRead bool
	cut    copyage.Cut

	// accesses counts the beginnings and the ends of the accesses to the record, so it is odd during one.
	accesses uint64
	steps    uint64 // grows while a sender makes progress

	findings
}

func newDirectory(c Config, path string) *directory {
	d := &directory{cfg: c, path: path, boot: clock.StartID(), wake: make(chan struct{}, 1), offers: make(chan incoming)}
	d.cutFile = copyage.Open(c.Socket, path)
	d.state.cut = d.cutFile.Load()
	return d
}

func (d *directory) snapshot() state {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state
}

// change modifies the state, and wakes the reconcile loop if the report has changed. A new CurrentAt alone does not wake the loop,
// because that field changes every second.
func (d *directory) change(modify func(*state)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before, wasRead := d.state.report, d.state.isRead
	modify(&d.state)
	if !before.CurrentAt.IsZero() {
		before.CurrentAt = d.state.report.CurrentAt
	}
	if !before.Equal(d.state.report) || wasRead != d.state.isRead {
		d.cfg.Wake()
	}
}

func (d *directory) setOrder(o order) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.state.order
	d.state.order = o
	if old.MirrorTask != o.MirrorTask || old.basis != o.basis || old.isOffline != o.isOffline || !o.continues(old) {
		clock.Wake(d.wake)
	}
}

// deliver passes a connection to the loop, and reports whether that has taken it.
func (d *directory) deliver(ctx context.Context, in incoming) bool {
	// The sender may have learned of a change of the state a moment earlier than this member.
	const patience, pollInterval = time.Second, 10 * time.Millisecond
	for waited := time.Duration(0); !in.isAllowedBy(d.snapshot().order); waited += pollInterval {
		if waited > patience || !clock.Sleep(ctx, pollInterval) {
			return false
		}
	}

	select {
	case d.offers <- in:
		return true
	case <-ctx.Done():
	case <-time.After(handshakeTimeout):
	}
	return false
}

// A transfer is a running sender or receiver.
type transfer struct {
	order  order
	wake   chan struct{} // makes a sender read the current order
	cancel context.CancelFunc
	done   chan struct{}
}

func startTransfer(ctx context.Context, o order, run func(context.Context, *transfer)) *transfer {
	ctx, cancel := context.WithCancel(ctx)
	t := &transfer{order: o, wake: make(chan struct{}, 1), cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(t.done)
		run(ctx, t)
	}()
	return t
}

// run carries out the orders until ctx ends. At most one transfer runs, and none while the record is stored for a start.
func (d *directory) run(ctx context.Context) {
	var current *transfer
	stop := func() {
		if current == nil {
			return
		}
		current.cancel()
		<-current.done
		if current.order.Job == reconcile.MirrorReceive && ctx.Err() == nil {
			d.noteError(d.finishPlan(ctx, current.order, true))
		}
		current = nil
	}
	defer stop()

	for {
		o := d.snapshot().order
		if current != nil && !o.continues(current.order) {
			stop()
			d.change(func(s *state) { s.report.Problem = catalog.Message{} })
			continue
		}

		var next <-chan time.Time
		if o.Job != "" {
			d.inspect(ctx, o)
			next = time.After(inspectInterval)
		}
		switch {
		case o.Job == reconcile.MirrorStore:
			d.noteError(d.store(ctx, o))
		case o.isSending() && current == nil:
			current = startTransfer(ctx, o, d.keepSending)
		case o.isSending():
			clock.Wake(current.wake)
		}

		var ended chan struct{}
		if current != nil {
			ended = current.done
		}
		select {
		case <-ctx.Done():
			return
		case <-d.wake:
		case <-next:
		case <-ended:
			stop()
		case in := <-d.offers:
			// Only the owner connects, and it has given up its previous connection.
			if o = d.snapshot().order; !in.isAllowedBy(o) {
				in.refuse(catalog.New(catalog.MirrorNotAccepted, "node", d.cfg.Node))
				continue
			}
			stop()
			current = startTransfer(ctx, o, func(ctx context.Context, _ *transfer) { d.receive(ctx, o, in) })
		}
	}
}

// inspect reads the record, and whatever else is due.
func (d *directory) inspect(ctx context.Context, o order) {
	var p *place
	err := d.accessDisk(func() (r record, err error) {
		if p, err = openPlace(d.path, nil); err != nil {
			return r, err
		}
		return p.readRecord(d.cfg.Node)
	})
	if p != nil {
		defer p.close()
	}
	if err == nil && o.isOffline {
		_, err = d.updateRecord(p, "", func(r *record) { r.WasOffline = r.Token != "" })
	}
	if err == nil {
		d.refreshFindings(ctx, p, o)
	} else if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errUnmounted) {
		d.noteError(err)
	}
}

// accessDisk runs a function that reads or writes the record, and puts its result into the report.
func (d *directory) accessDisk(access func() (record, error)) error {
	d.disk.Lock()
	defer d.disk.Unlock()
	d.change(func(s *state) { s.accesses++ })
	r, err := access()

	var fault cluster.DiskFault
	_, isProblem := errors.AsType[problem](err)
	isKnown := true
	switch {
	case errors.Is(err, errUnmounted):
		fault = cluster.DiskUnmounted
	case errors.Is(err, unix.EIO), errors.Is(err, unix.EROFS), errors.Is(err, unix.EUCLEAN):
		fault = cluster.DiskFailed
	case err != nil && !isProblem && !errors.Is(err, fs.ErrNotExist):
		isKnown = false // A full disk or a lack of descriptors says nothing about the copy.
	}

	d.change(func(s *state) {
		s.accesses++
		if isKnown {
			s.isRead, s.report.Record, s.report.CurrentAt = true, r.MirrorRecord, time.Time{}
			s.setFault(fault)
		}

		// The time of the last cut says nothing about a disk that was replaced or reverted.
		switch {
		case !isKnown || s.cut.Token == "":
		case s.cut.Token == r.Token && r.IsComplete() && r.isDeclaredAs(s.cut.Record) && !s.cut.Record.IsAheadOf(r.MirrorRecord):
			s.report.CurrentAt = s.cut.At()
		default:
			s.cut = copyage.Cut{}
			d.cutFile.Save(s.cut)
		}
	})
	return err
}

// noteCut records that the directory, whose record is r, had everything at an instant of the boot-time clock.
func (d *directory) noteCut(r record, at time.Time) {
	cut := copyage.Cut{Token: r.Token, Record: r.MirrorRecord, SinceBoot: clock.SinceBoot(at)}
	d.change(func(s *state) {
		s.cut, s.report.CurrentAt = cut, at
		d.cutFile.Save(cut)
	})
}

func (s *state) setFault(fault cluster.DiskFault) {
	if fault == "" {
		s.report.FaultSince = time.Time{}
	} else if s.report.Fault == "" {
		s.report.FaultSince = clock.Now()
	}
	s.report.Fault = fault
}

// updateRecord reads the record, and flushes it if modify has changed it. Unless token is empty, the record must have it.
func (d *directory) updateRecord(p *place, token string, modify func(*record)) (r record, err error) {
	isReplaced := false
	err = d.accessDisk(func() (record, error) {
		stored, err := p.readRecord(d.cfg.Node)
		if r, isReplaced = stored, token != "" && stored.Token != token; err != nil || isReplaced {
			return stored, err
		}

		modify(&r)
		if reflect.DeepEqual(r, stored) {
			return r, nil
		}
		r.Node = d.cfg.Node
		if err := p.writeRecord(&r); err != nil {
			r = stored
			return stored, err
		}
		return r, nil
	})
	if err == nil && isReplaced {
		err = engine.ErrReplaced
	}
	return r, err
}

// store carries out reconcile.MirrorStore.
func (d *directory) store(ctx context.Context, o order) error {
	if err := d.finishPlan(ctx, o, false); err != nil {
		return err
	}

	p, err := openPlace(d.path, nil)
	if errors.Is(err, fs.ErrNotExist) && o.basis == (cluster.MirrorRecord{}) {
		accounts, listErr := listAccounts(ctx, o.services)
		if listErr != nil {
			return listErr
		}
		p, err = openPlace(d.path, selectCreator(accounts, ""))
	}
	if err != nil {
		return err
	}
	defer p.close()

	_, err = d.updateRecord(p, "", func(r *record) {
		// A receiver may have published a cut since the report. The next task then rests on the new record.
		//safeguard:mirror-stores-outdated-record
		if r.MirrorRecord == o.basis {
			r.redeclare(o.Record)
			r.MirrorRecord, r.OwesFinalPass = o.Record, true
		}
	})
	if err == nil {
		d.change(func(s *state) { s.report.Problem = catalog.Message{} })
	}
	return err
}

// watchStalls ends the waits that a hanging disk would make endless. It counts ticks, so a pause of the machine counts as one.
func (d *directory) watchStalls(ctx context.Context) {
	var previous state
	hungSeconds, stalledSeconds := 0, 0
	for clock.Sleep(ctx, time.Second) {
		now := d.snapshot()
		if hungSeconds++; now.accesses%2 == 0 || now.accesses != previous.accesses {
			hungSeconds = 0
		}
		if stalledSeconds++; now.order.Job != reconcile.MirrorFinalPass || now.steps != previous.steps {
			stalledSeconds = 0
		}
		previous = now

		if hungSeconds >= hungDiskSeconds {
			d.change(func(s *state) {
				s.isRead = true
				s.setFault(cluster.DiskFailed)
			})
		}
		if stalledSeconds >= stalledPassSeconds {
			d.endFinalPass(now.order.Epoch, engine.ErrStalled)
		}
	}
}
