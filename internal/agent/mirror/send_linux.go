package mirror

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	engine "hacluster/internal/app/mirror"
	"hacluster/internal/base/backoff"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

const (
	// redialInterval is the time between two attempts to connect.
	redialInterval = time.Second
	// finalPassPatience is how long a final pass may begin again after a lost connection.
	finalPassPatience = 10 * time.Second
)

// failureDelays apply after connections that end soon. Each of them costs a comparison of the whole tree.
var failureDelays = backoff.Policy{Initial: redialInterval, Max: 30 * time.Second}

// keepSending connects to the peer again and again. After a final pass it only waits for the end of ctx.
func (d *directory) keepSending(ctx context.Context, t *transfer) {
	defer d.change(func(s *state) { s.forgetSender() })
	delay := failureDelays.Initial
	var finalSince time.Time
	isFinal := func() bool {
		if finalSince.IsZero() && d.snapshot().order.Job == reconcile.MirrorFinalPass {
			finalSince = time.Now()
		}
		return !finalSince.IsZero()
	}

	for {
		isFinal()
		connectedAt, err := d.send(ctx, t)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, engine.ErrNoWatches) {
			raiseWatchLimit()
		}

		// The standby's agent may just be restarting. Every other failure would only repeat itself while users wait.
		if isFinal() && (!isDisconnection(err) || time.Since(finalSince) > finalPassPatience) {
			d.endFinalPass(t.order.Epoch, err)
			<-ctx.Done()
			return
		}
		d.change(func(s *state) { s.report.IsFollowed, s.report.Backlog = false, 0 })
		d.noteError(err)

		wait := redialInterval
		if !connectedAt.IsZero() {
			if time.Since(connectedAt) > time.Minute {
				delay = failureDelays.Initial
			}
			wait, delay = delay, failureDelays.Next(delay)
		}
		const pollInterval = 100 * time.Millisecond
		for until := time.Now().Add(wait); clock.Sleep(ctx, pollInterval); {
			if isFinal() || time.Now().After(until) {
				break
			}
		}
	}
}

// endFinalPass reports the first result of the final pass of an epoch.
func (d *directory) endFinalPass(epoch uint64, err error) {
	d.change(func(s *state) {
		if s.report.FinalPass.Epoch == epoch {
			return
		}
		s.report.FinalPass = cluster.FinalPass{Epoch: epoch, IsConfirmed: err == nil}
		if err != nil {
			s.report.Problem = describeError(d.path, err)
			d.cfg.Log.Warn("failed to copy the last changes of a mirrored directory", "directory", d.path, "err", err)
		}
	})
}

// A sender answers the calls of the helper that reads the owner's directory.
type sender struct {
	cutLog
	requested atomic.Uint64 // the latest order.Compare that the helper knows of

	// Only handle uses the following fields.
	hasCompared bool
	raisedAt    time.Time
	number      uint64               // of the latest cut
	foundAt     map[uint64]time.Time // by the number of a cut that is not acknowledged yet
	anchor      uint64               // see label
	anchoredAt  time.Time
}

// send runs one connection. It returns nil only after a final pass. connectedAt is zero unless the peer has accepted.
func (d *directory) send(ctx context.Context, t *transfer) (connectedAt time.Time, _ error) {
	conn, err := d.cfg.Dial(ctx, t.order.Peer)
	if err != nil {
		return connectedAt, fmt.Errorf("%w: %w", errDisconnected, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })

	p, err := openPlace(d.path, nil)
	if err != nil {
		return connectedAt, err
	}
	defer p.close()
	accounts, err := listAccounts(ctx, t.order.services)
	if err != nil {
		return connectedAt, err
	}
	owner, err := p.selectOwner(accounts)
	if err != nil {
		return connectedAt, err
	}

	// The directory may have been replaced since the report on which the order rests.
	stored, err := d.updateRecord(p, "", func(*record) {})
	if err != nil {
		return connectedAt, err
	}
	//safeguard:mirror-sends-replaced
	if !stored.isDeclaredAs(t.order.Record) || stored.Kind != cluster.CopyHead || stored.Position.Epoch != t.order.Epoch {
		return connectedAt, engine.ErrReplaced
	}

	commonCut, err := makeOffer(conn, offer{Path: d.path, Epoch: t.order.Epoch, Record: stored.MirrorRecord, Resource: owner.service.Name,
		LeftOut: t.order.leftOut, LastCut: stored.LastCut, WasOffline: stored.WasOffline, Boot: d.boot})
	if err != nil {
		return connectedAt, err
	}
	connectedAt = time.Now()
	d.noteConnected()

	// A connection begins with a comparison, which serves all requests so far.
	o := d.snapshot().order
	s := &sender{cutLog: cutLog{d: d, place: p, token: stored.Token, order: t.order}, foundAt: map[uint64]time.Time{}, anchoredAt: clock.Now()}
	s.requested.Store(o.Compare)
	defer s.flush()

	requests := make(chan reply)
	go s.forwardOrders(ctx, t.wake, requests)
	h := helper{job: newJob(roleSend, owner, t.order), dir: p.dir, work: p.dir, peer: conn, requests: requests,
		handle: func(c call) (reply, error) { return s.handle(ctx, owner, c) }}
	h.job.CommonCut, h.job.IsFinal = commonCut, o.Job == reconcile.MirrorFinalPass
	return connectedAt, h.run(ctx)
}

// makeOffer returns the time of the last common cut if the peer accepts.
func makeOffer(conn net.Conn, o offer) (commonCut time.Time, _ error) {
	var a answer
	err := errors.Join(conn.SetDeadline(time.Now().Add(handshakeTimeout)), writeMessage(conn, o))
	if err == nil {
		err = errors.Join(readMessage(conn, &a), conn.SetDeadline(time.Time{}))
	}
	switch {
	case err != nil:
		return commonCut, fmt.Errorf("%w: %w", errDisconnected, err)
	case !a.Refusal.IsZero():
		return commonCut, problem{a.Refusal}
	}
	return a.CommonCut, nil
}

// forwardOrders passes the requests for a comparison and for the final pass on to the helper.
func (s *sender) forwardOrders(ctx context.Context, wake <-chan struct{}, requests chan<- reply) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-wake:
		}

		o := s.d.snapshot().order
		request := reply{Final: o.Job == reconcile.MirrorFinalPass, Compare: o.Compare > s.requested.Load()}
		if !o.continues(s.order) || !request.Final && !request.Compare {
			continue
		}
		s.requested.Store(max(o.Compare, s.requested.Load()))
		select {
		case <-ctx.Done():
		case requests <- request:
		}
	}
}

func (s *sender) handle(ctx context.Context, owner account, c call) (r reply, err error) {
	switch c.Method {
	case methodWriters:
		r.Writers, err = engine.FindWriters(s.place.dir)

	case methodLabel:
		r.Label, err = s.labelCut(c.IsFinal)

	case methodCut:
		err = s.noteAcknowledged(c.Cut)

	case methodCompared:
		s.hasCompared = true
		number, writer := s.requested.Load(), s.findForeignWriter(ctx)
		s.d.change(func(s *state) { s.report.Compared, s.report.ForeignWriter = number, writer })

	case methodProgress:
		writer := s.d.snapshot().report.ForeignWriter
		if writer != "" {
			writer = s.findForeignWriter(ctx)
		}
		s.d.change(func(st *state) {
			st.report.ForeignWriter = writer
			st.noteSent(c.Sent, s.hasCompared, owner)
		})
	}
	return r, err
}

// labelCut returns the label of the cut that the helper has just found.
func (s *sender) labelCut(isFinal bool) ([]byte, error) {
	// The helper has called after the instant of the cut, by much less than the second to which reports round the age.
	now := clock.Now()
	isDue := isFinal || now.Sub(s.raisedAt) >= cluster.MirrorStampInterval
	stored, err := s.d.updateRecord(s.place, s.token, func(r *record) {
		if isDue {
			r.Position.Stamp++
			s.raisedAt = now
		}
	})

	// A full disk must not keep the group from leaving it. The cut then has the previous position.
	if err != nil && !isFull(err) {
		return nil, err
	}
	s.number++
	s.foundAt[s.number] = now
	s.latest.Offered = rand.Text()
	return json.Marshal(label{ID: s.latest.Offered, Position: stored.Position, Number: s.number, Anchor: s.anchor, Elapsed: now.Sub(s.anchoredAt)})
}

func isFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

func (s *sender) noteAcknowledged(cut engine.Cut) error {
	var l label
	err := json.Unmarshal(cut.Label, &l)
	foundAt, isKnown := s.foundAt[l.Number]
	if err != nil || !isKnown {
		return fmt.Errorf("%w: an unknown update was acknowledged", engine.ErrProtocol)
	}
	delete(s.foundAt, l.Number)
	s.anchor, s.anchoredAt = l.Number, clock.Now()

	last := lastCut{Times: map[string]time.Time{s.d.cfg.Node: cut.SenderTime, s.order.Peer: cut.ReceiverTime}, SenderBoot: s.d.boot,
		LeftOut: s.order.leftOut}
	stored, err := s.add(last, cut, func(r *record) { r.OwesFinalPass = !cut.IsFinal })
	if err != nil && !isFull(err) {
		return err
	}
	s.d.noteCut(stored, foundAt)
	return nil
}

// findForeignWriter describes a process outside the services that has a file of the directory open for writing, or returns "".
// After an error, the final pass still notices such a process if it writes.
func (s *sender) findForeignWriter(ctx context.Context) string {
	writers, _ := engine.FindWriters(s.place.dir)
	if len(writers) == 0 {
		return ""
	}
	own, err := listProcesses(ctx, s.order.services)
	if err != nil {
		return ""
	}
	for _, w := range writers {
		if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", w.PID)); err == nil && !slices.Contains(own, w.PID) {
			return text.WithoutBackticks(fmt.Sprintf("%s (PID %d) has %s open", text.OneLine(string(name)), w.PID, displayName(w.Path)))
		}
	}
	return ""
}

// raiseWatchLimit doubles the limits of inotify, as long as the watches fit into 5 % of the memory.
func raiseWatchLimit() {
	const bytesPerWatch, maxInstances = 1024, 1024
	var machine unix.Sysinfo_t
	if unix.Sysinfo(&machine) != nil {
		return
	}
	maxWatches := uint64(machine.Totalram) * uint64(machine.Unit) / 20 / bytesPerWatch

	// After an error, the next attempt fails too, and its message names the setting.
	for name, ceiling := range map[string]uint64{"max_user_watches": maxWatches, "max_user_instances": maxInstances} { // order-free
		file := "/proc/sys/fs/inotify/" + name
		content, _ := os.ReadFile(file)
		if limit, err := strconv.ParseUint(strings.TrimSpace(string(content)), 10, 64); err == nil && limit < ceiling {
			_ = os.WriteFile(file, strconv.AppendUint(nil, min(2*limit, ceiling), 10), 0)
		}
	}
}

// isDisconnection reports whether an error only means that the other member is not reachable or not ready.
func isDisconnection(err error) bool {
	p, isProblem := errors.AsType[problem](err)
	return errors.Is(err, errDisconnected) || isProblem && p.Code == catalog.MirrorNotAccepted && len(p.Details) == 0
}
