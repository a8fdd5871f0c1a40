package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"time"

	engine "hacluster/internal/app/mirror"
	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A receiver answers the calls of the helper that changes the copy.
type receiver struct {
	cutLog
	in incoming
	// anchors holds, by the number of a cut, an instant before its acknowledgment was sent. See label.
	anchors map[uint64]time.Time
}

// receive publishes the cuts that arrive on a connection, until that ends.
func (d *directory) receive(ctx context.Context, o order, in incoming) {
	h, r, err := d.prepareReceiver(ctx, o, in)
	if err != nil {
		d.noteError(err)
		in.refuse(catalog.New(catalog.MirrorNotAccepted, "node", d.cfg.Node).With(describeError(d.path, err)))
		return
	}
	defer func() { go in.conn.Close() }() // Closing waits for a peer that does not read.
	defer r.place.close()
	defer h.work.Close()

	err = h.run(ctx)
	r.flush()
	if errors.Is(err, engine.ErrNoWatches) {
		raiseWatchLimit()
	}
	if errors.Is(err, engine.ErrDamaged) {
		_, storeErr := d.updateRecord(r.place, r.token, func(r *record) { r.Kind = cluster.CopyIncomplete })
		err = errors.Join(err, storeErr)
	}
	if ctx.Err() == nil {
		d.noteError(err)
	}
}

// prepareReceiver stores that the copy is about to change, and accepts the offer.
func (d *directory) prepareReceiver(ctx context.Context, o order, in incoming) (h helper, _ *receiver, err error) {
	if err := d.finishPlan(ctx, o, false); err != nil {
		return h, nil, err
	}
	accounts, err := listAccounts(ctx, o.services)
	if err != nil {
		return h, nil, err
	}
	p, err := openPlace(d.path, selectCreator(accounts, in.offer.Resource))
	if err != nil {
		return h, nil, err
	}
	defer func() {
		if err != nil {
			p.close()
			h.work.Close()
		}
	}()
	owner, err := p.selectOwner(accounts)
	if err != nil {
		return h, nil, err
	}

	// Even half of a first copy is ahead of an owner that is reverted later. A new record gets its work directory here.
	stored, err := d.updateRecord(p, "", func(r *record) {
		if r.redeclare(o.Record); !r.IsComplete() {
			r.Position = in.offer.Record.Position
		}
	})
	if err != nil {
		return h, nil, err
	}
	if stored, err = d.updateRecord(p, stored.Token, func(r *record) { r.MayHavePlan, r.Claim = true, 0 }); err != nil {
		return h, nil, err
	}

	r := &receiver{cutLog: cutLog{d: d, place: p, token: stored.Token, order: o}, in: in}
	onSender, onReceiver := in.findCommonCut(d.cfg.Node, stored.LastCut)
	h = helper{dir: p.dir, peer: in.conn, handle: r.handle, job: newJob(roleReceive, owner, o)}
	h.job.CommonCut, h.job.WasOffline, h.job.IsIncomplete = onReceiver, stored.keepsAllDifferences() || in.offer.WasOffline, !stored.IsComplete()
	if h.work, err = p.openWork(stored.Work, owner); err != nil {
		return h, nil, err
	}

	r.anchors = map[uint64]time.Time{0: clock.Now()}
	if err := errors.Join(writeMessage(in.conn, answer{CommonCut: onSender}), in.conn.SetDeadline(time.Time{})); err != nil {
		return h, nil, errDisconnected
	}
	d.noteConnected()
	return h, r, nil
}

func newJob(r role, a account, o order) job {
	return job{Role: r, Account: a, Path: o.Path, LeftOut: o.leftOut, Groups: a.nameGroups()}
}

func (r *receiver) handle(c call) (reply, error) {
	switch c.Method {
	case methodProgress:
		r.d.change(func(s *state) { s.noteReceived(c.Received) })

	case methodBeforePublish:
		//safeguard:mirror-publishes-after-order
		if !r.in.isAllowedBy(r.d.snapshot().order) {
			return reply{}, errDisconnected
		}
		_, err := r.d.updateRecord(r.place, r.token, func(*record) {})
		return reply{}, err

	case methodCut:
		return reply{}, r.notePublished(c.Cut)
	}
	return reply{}, nil
}

// notePublished updates the record and the age of the copy. The sender gets its acknowledgment only afterwards.
func (r *receiver) notePublished(cut engine.Cut) error {
	var l label
	if err := json.Unmarshal(cut.Label, &l); err != nil || l.Position.Epoch != r.order.Epoch {
		return fmt.Errorf("%w: an update does not belong to epoch %d", engine.ErrProtocol, r.order.Epoch)
	}

	last := lastCut{Times: map[string]time.Time{r.in.from: cut.SenderTime, r.d.cfg.Node: cut.ReceiverTime}, LeftOut: r.order.leftOut, ID: l.ID}
	stored, err := r.add(last, cut, func(stored *record) { stored.setCut(l, cut) })
	if err != nil {
		return err
	}

	now := clock.Now()
	if anchor, isKnown := r.anchors[l.Anchor]; isKnown {
		r.d.noteCut(stored, clock.Earliest(now, anchor.Add(l.Elapsed)))
	}
	maps.DeleteFunc(r.anchors, func(number uint64, _ time.Time) bool { return number < l.Anchor })
	r.anchors[l.Number] = now
	return nil
}

// setCut makes the record describe a copy in which a cut has been published.
func (r *record) setCut(l label, cut engine.Cut) {
	r.Kind, r.Position, r.OwesFinalPass = cluster.CopyComplete, l.Position, false
	if cut.IsFinal {
		r.Kind = cluster.CopyHead
	}
}

// finishPlan completes a publication that the end of a receiver has interrupted. It must succeed before a service may start.
// isImmediate means that the receiver has just ended.
func (d *directory) finishPlan(ctx context.Context, o order, isImmediate bool) error {
	p, err := openPlace(d.path, nil)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer p.close()
	stored, err := d.updateRecord(p, "", func(*record) {})
	if err != nil || !stored.MayHavePlan {
		return err
	}

	// An old plan would overwrite what a service has written since. The directory may then hold half of a cut.
	isOutdated := !isImmediate && !stored.isDeclaredAs(o.Record)
	if !isImmediate && !isOutdated {
		pids, err := listProcesses(ctx, o.services)
		if err != nil {
			return err
		}
		isOutdated = len(pids) > 0
	}

	//safeguard:mirror-repeats-old-plan
	if !isOutdated {
		if err = d.repeatPlan(ctx, p, stored, o); err != nil && !errors.Is(err, engine.ErrDamaged) {
			return err
		}
	}
	isTorn := isOutdated || err != nil
	_, err = d.updateRecord(p, stored.Token, func(r *record) {
		r.MayHavePlan = false
		if isTorn {
			r.Kind = cluster.CopyIncomplete
			r.dropWork()
		}
	})
	return err
}

// repeatPlan runs the helper for finishPlan.
func (d *directory) repeatPlan(ctx context.Context, p *place, stored record, o order) error {
	accounts, err := listAccounts(ctx, o.services)
	if err != nil {
		return err
	}
	owner, err := p.selectOwner(accounts)
	if err != nil {
		return err
	}
	work, err := p.openWork(stored.Work, owner)
	if err != nil {
		return err
	}
	defer work.Close()

	// The age of the copy stays that of the previous cut, because the connection that could date this one is gone.
	handle := func(c call) (_ reply, err error) {
		var l label
		if c.Method == methodCut && json.Unmarshal(c.Cut.Label, &l) == nil {
			_, err = d.updateRecord(p, stored.Token, func(r *record) { r.setCut(l, c.Cut) })
		}
		return reply{}, err
	}
	return helper{job: newJob(roleFinishPlan, owner, o), dir: p.dir, work: work, handle: handle}.run(ctx)
}
