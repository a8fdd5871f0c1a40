package address

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/vip"
	"hacluster/vip/conns"
)

// tickleSchedule lists when each round of tickle ACKs is sent, relative to the first announcement. Early
// rounds may arrive before the client has processed the announcement. Also, the kernel queues only a few
// packets for an unresolved neighbor, and retries the resolution after one second (RETRANS_TIMER, RFC 4861
// section 10). Extra tickles do not affect a client that has already reconnected.
var tickleSchedule = []time.Duration{0, 250 * time.Millisecond, 500 * time.Millisecond, time.Second, 1500 * time.Millisecond,
	2 * time.Second, 3 * time.Second}

const (
	tickleSpread    = 200 * time.Millisecond // the packets of one round are spread over this time
	tickleBatchSize = 64                     // packets sent between two checks of the lease
)

// errTickleInterrupted means that this node lost the right to use the VIP before all packets were sent.
var errTickleInterrupted = errors.New("interrupted before all packets were sent")

// tickleSender sends tickle ACKs. It is implemented by conns.Tickler.
type tickleSender interface {
	Send(conns []conns.Conn) (sent int, firstErr error)
}

// TicklerConfig configures a Tickler. All fields are required.
type TicklerConfig struct {
	Spec   vip.Spec
	VIPs   *vip.Manager
	Conns  *conns.Table
	Filter *Filter
	Leases Leases
	Clock  clock.Clock
	Log    *slog.Logger
	Lost   LostConnSource
}

// LostConnSource provides the connections that the owner of an earlier epoch left behind. It is implemented by
// ConnReplicator.
type LostConnSource interface {
	LostConnections(s vip.Spec, epoch uint64) []conns.Conn
}

// Tickler sends tickle ACKs to the clients that a lost owner had on one VIP. Their replies trigger resets, so
// they reconnect without waiting for a timeout. See "Tickle ACKs" in DESIGN.md.
type Tickler struct {
	cfg TicklerConfig

	mu    sync.Mutex
	epoch uint64 // the latest epoch passed to Prepare
	done  bool   // the clients of that epoch need no more tickles
}

// NewTickler returns the Tickler of a VIP.
func NewTickler(c TicklerConfig) *Tickler { return &Tickler{cfg: c} }

// Prepare implements Tickle. Clients are tickled once per epoch, unless the previous attempt was interrupted.
func (t *Tickler) Prepare(ctx context.Context, epoch uint64) (clients int, send func()) {
	t.mu.Lock()
	if t.epoch != epoch {
		t.epoch = epoch
		t.done = false
	}
	done := t.done
	t.mu.Unlock()
	if done {
		return 0, nil
	}
	lost := t.cfg.Lost.LostConnections(t.cfg.Spec, epoch)
	if len(lost) == 0 {
		t.markDone(epoch)
		return 0, nil
	}
	lost, err := t.cfg.Conns.Unknown(t.cfg.Spec.Address.Addr(), lost) // Skip clients that have reconnected.
	var sender *conns.Tickler
	if err == nil {
		sender, err = t.cfg.Conns.Tickler(t.cfg.Spec.Address.Addr())
	}
	if err != nil {
		t.cfg.Log.Warn("failed to prepare tickle ACKs; clients of the previous owner must wait for their own timeouts",
			"vip", t.cfg.Spec.Address, "err", err)
		return 0, nil
	}
	return len(lost), func() {
		defer sender.Close()
		begun := time.Now()
		sent, err := t.sendAllRounds(ctx, sender, lost)
		if !errors.Is(err, errTickleInterrupted) {
			t.markDone(epoch)
		}
		t.cfg.Log.Info(fmt.Sprintf("sent tickle ACKs so that %d clients of the previous owner reconnect",
			len(lost)), "vip", t.cfg.Spec.Address, "packets", sent,
			"took", time.Since(begun))
		if err != nil {
			t.cfg.Log.Warn("failed to send tickle ACKs to clients of the previous owner",
				"vip", t.cfg.Spec.Address, "err", err)
		}
	}
}

func (t *Tickler) markDone(epoch uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.epoch == epoch {
		t.done = true
	}
}

// sendAllRounds sends the rounds of tickleSchedule, skipping those that the lease or the filter does not
// allow. It returns errTickleInterrupted if ctx is canceled or the last round was skipped, and otherwise the
// first send error.
func (t *Tickler) sendAllRounds(ctx context.Context, sender tickleSender, lost []conns.Conn) (sent int, err error) {
	start := time.Now()
	var firstErr, roundErr error
	for _, offset := range tickleSchedule {
		var n int
		n, roundErr = t.sendRound(ctx, sender, lost, start.Add(offset))
		sent += n
		if ctx.Err() != nil {
			return sent, roundErr
		}
		if firstErr == nil && !errors.Is(roundErr, errTickleInterrupted) {
			firstErr = roundErr
		}
	}
	if errors.Is(roundErr, errTickleInterrupted) {
		return sent, roundErr
	}
	return sent, firstErr
}

// sendRound waits until at, then tickles each client that has not reconnected.
func (t *Tickler) sendRound(ctx context.Context, sender tickleSender, lost []conns.Conn, at time.Time) (sent int, firstErr error) {
	if err := t.waitAndCheckLease(ctx, at); err != nil {
		return 0, err
	}
	left, err := t.cfg.Conns.Unknown(t.cfg.Spec.Address.Addr(), lost)
	if err == nil {
		err = t.checkHeld()
	}
	if err != nil {
		return 0, err
	}
	done := 0
	for batch := range slices.Chunk(left, tickleBatchSize) {
		due := at.Add(tickleSpread * time.Duration(done) / time.Duration(len(left)))
		if err := t.waitAndCheckLease(ctx, due); err != nil {
			return sent, err
		}
		n, err := sender.Send(batch)
		sent += n
		done += len(batch)
		if firstErr == nil {
			firstErr = err
		}
	}
	return sent, firstErr
}

// waitAndCheckLease waits until the next batch is due and returns an error if it must not be sent (S1). In
// addition, the kernel checks for each packet that the VIP is configured and its filter entry is open.
func (t *Tickler) waitAndCheckLease(ctx context.Context, until time.Time) error {
	wait := time.NewTimer(time.Until(until))
	defer wait.Stop()
	select {
	case <-ctx.Done():
	case <-wait.C:
	}
	//safeguard:tickle-on-and-on
	if ctx.Err() != nil {
		return fmt.Errorf("%w: the virtual IP is being released or announced again", errTickleInterrupted)
	}
	//safeguard:tickle-unleased
	if end, ok := t.cfg.Leases.Expiry(t.cfg.Spec.Group); !ok || !t.cfg.Clock().Before(end) {
		return fmt.Errorf("%w: the lease has expired", errTickleInterrupted)
	}
	return nil
}

// checkHeld returns an error unless the VIP is configured on this node and passes the filter.
func (t *Tickler) checkHeld() error {
	present, err := t.cfg.VIPs.Present(t.cfg.Spec)
	if err != nil {
		return err
	}
	passes, err := t.cfg.Filter.IsPassing(t.cfg.Spec.Address.Addr())
	//safeguard:tickle-unheld
	if err == nil && (!present || !passes) {
		err = fmt.Errorf("%w: virtual IP assigned: %v, allowed by the nftables filter: %v",
			errTickleInterrupted, present, passes)
	}
	return err
}
