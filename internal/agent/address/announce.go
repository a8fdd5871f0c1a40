package address

import (
	"context"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/vip"
)

// announceIntervals are the delays between announcements of a VIP. The last one repeats. Announcements are
// repeated because a packet can be lost, and because the wrong node may have been last if two announced at
// the same time.
var announceIntervals = []time.Duration{50 * time.Millisecond, 200 * time.Millisecond, time.Second, 3 * time.Second,
	10 * time.Second, 30 * time.Second}

const (
	// defendInterval is DEFEND_INTERVAL of RFC 5227. It keeps two machines that both defend an address from
	// flooding the network.
	defendInterval = 10 * time.Second
	// conflictExpiry is how long a conflict is reported after the other machine's last packet.
	conflictExpiry = time.Minute
	// newConflictInterval is the minimum time before a different conflicting machine is reported. Anyone
	// on the network can forge hardware addresses, and could otherwise flood the log and the Raft log.
	newConflictInterval = 10 * time.Minute

	firstProbedAnnouncement = 3 // index of the first announcement that is followed by a conflict probe
	conflictWatchRetryDelay = time.Second
)

// conflict tracks another machine that uses a VIP for which this node holds the lease. The node defends the
// VIP and never releases it because of a conflict. Otherwise any machine on the network could take the
// service down.
type conflict struct {
	mu       sync.Mutex
	holder   vip.Holder
	active   bool
	lastSeen time.Time // when the other machine's last packet arrived
	defended time.Time // when the VIP was last announced in response
	logged   time.Time // when the conflict was last logged
}

// observe records a packet from a conflicting machine and applies the rate limits. It returns whether to defend the
// VIP, and whether to report the conflict as new.
func (c *conflict) observe(by vip.Holder, now time.Time) (defend, isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastSeen = now

	differentMachine := c.holder.MAC.String() != by.MAC.String()
	isNew = !c.active || (differentMachine && now.Sub(c.logged) >= newConflictInterval)
	if isNew {
		c.holder = by
		c.active = true
		c.logged = now
	}

	defend = now.Sub(c.defended) >= defendInterval
	if defend {
		c.defended = now
	}
	return defend, isNew
}

// announcer repeatedly announces a VIP that this node holds, and watches for address conflicts.
type announcer struct {
	cfg           *Config
	tasks         sync.WaitGroup // goroutines that run while the VIP is held
	conflict      conflict
	conflictFound chan struct{} // signaled when a new conflict is detected
	restart       chan struct{} // restarts the series of announcements

	mu     sync.Mutex
	cancel context.CancelFunc // stops the announcements; nil if they are not running
	mac    string             // the interface's hardware address at the last status check
}

// start begins a new series of announcements. The returned context is canceled when that series is stopped or
// replaced.
func (an *announcer) start() context.Context {
	an.mu.Lock()
	defer an.mu.Unlock()
	return an.startLocked()
}

func (an *announcer) startLocked() context.Context {
	if an.cancel != nil {
		an.cancel()
	}
	ctx, cancel := context.WithCancel(context.Background())
	an.cancel = cancel
	an.tasks.Go(func() { an.watchConflicts(ctx) })
	an.tasks.Go(func() { an.announceLoop(ctx) })
	return ctx
}

// announceLoop sends announcements at announceIntervals until ctx is canceled. Conflict probes start only after the
// first few, so that they do not delay clients.
func (an *announcer) announceLoop(ctx context.Context) {
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-an.conflictFound:
			continue // handleConflict has just sent an announcement.
		case <-an.restart:
			i = -1 // Start again with the first interval.
			continue
		case <-time.After(an.nextWait(announceIntervals[min(i, len(announceIntervals)-1)])):
		}
		if present, err := an.cfg.VIPs.Present(an.cfg.Spec); err != nil || !present || !an.hasLease() {
			continue
		}
		if err := an.cfg.ARP.Announce(an.cfg.Spec); err != nil {
			an.cfg.Log.Warn("failed to announce virtual IP", "vip", an.cfg.Spec.Address, "err", err)
		}
		if i >= firstProbedAnnouncement {
			if err := an.cfg.ARP.Probe(an.cfg.Spec); err != nil {
				an.cfg.Log.Warn("failed to check virtual IP for an address conflict",
					"vip", an.cfg.Spec.Address, "err", err)
			}
		}
	}
}

// AnnounceAgain restarts the series of announcements if this node holds the VIP. It does not block.
func (a *Address) AnnounceAgain() { clock.Wake(a.announcer.restart) }

// observeLink restarts the announcements when the interface's hardware address has changed, because neighbors
// still have the old one cached. It also does so when the carrier has returned, because the switch port may
// have changed.
func (an *announcer) observeLink(link vip.Link, reconnected bool) {
	an.mu.Lock()
	defer an.mu.Unlock()
	previous := an.mac
	an.mac = link.MAC.String()
	changed := previous != "" && previous != an.mac
	if an.cancel != nil && (changed || reconnected) {
		an.startLocked()
	}
}

func (an *announcer) stop() {
	an.mu.Lock()
	defer an.mu.Unlock()
	if an.cancel != nil {
		an.cancel()
		an.cancel = nil
	}
}

func (an *announcer) isRunning() bool {
	an.mu.Lock()
	defer an.mu.Unlock()
	return an.cancel != nil
}

// hasLease reports whether this node may announce the VIP now. Announcements bypass the filter, so only this
// check stops them when the lease expires (S1).
func (an *announcer) hasLease() bool {
	until, ok := an.cfg.Leases.Expiry(an.cfg.Spec.Group)
	return ok && an.cfg.Clock().Before(until)
}

// watchConflicts listens for other machines that use the VIP, until ctx is canceled.
func (an *announcer) watchConflicts(ctx context.Context) {
	for ctx.Err() == nil {
		if err := an.cfg.ARP.WatchConflicts(ctx, an.cfg.Spec, an.handleConflict); err != nil {
			// The interface is probably gone, which Status reports.
			an.cfg.Log.Debug("failed to monitor virtual IP for address conflicts",
				"vip", an.cfg.Spec.Address, "err", err)
		}
		clock.Sleep(ctx, conflictWatchRetryDelay)
	}
}

// handleConflict records that another machine uses the VIP, and defends the VIP. Without a lease it does
// nothing, because that machine is then the next owner: after a pause, this node can receive the new owner's
// packets before it has removed its own VIP.
func (an *announcer) handleConflict(by vip.Holder) {
	if !an.hasLease() {
		return
	}
	defend, isNew := an.conflict.observe(by, an.cfg.Clock())
	if defend {
		if err := an.cfg.ARP.Announce(an.cfg.Spec); err != nil {
			an.cfg.Log.Warn("failed to announce virtual IP after an address conflict",
				"vip", an.cfg.Spec.Address, "err", err)
		}
	}
	if !isNew {
		return
	}
	an.cfg.Log.Error("address conflict: another machine is using the virtual IP",
		"vip", an.cfg.Spec.Address, "mac", by.MAC.String(),
		"interface", by.Interface)
	clock.Wake(an.conflictFound)
	an.cfg.Wake()
}

// conflictingHolder returns the other machine that uses the VIP, and whether there is one.
func (an *announcer) conflictingHolder() (vip.Holder, bool) {
	c := &an.conflict
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.holder, c.active
}

// nextWait returns the delay before the next announcement. That is wait, capped at defendInterval during a
// conflict. It also clears a conflict that is older than conflictExpiry.
func (an *announcer) nextWait(wait time.Duration) time.Duration {
	c := &an.conflict
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !c.active:
		return wait
	case an.cfg.Clock().Sub(c.lastSeen) < conflictExpiry:
		return min(wait, defendInterval)
	}
	an.cfg.Log.Info("address conflict resolved: the other machine no longer uses the virtual IP",
		"vip", an.cfg.Spec.Address, "mac", c.holder.MAC.String())
	c.active = false
	an.cfg.Wake()
	return wait
}
