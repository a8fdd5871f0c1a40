package address

import (
	"context"
	"fmt"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/vip"
)

// announceIntervals are the pauses between announcements of an address; the last one repeats. A single packet can be lost, and
// if two nodes announced at the same time the wrong one may have been last.
var announceIntervals = []time.Duration{50 * time.Millisecond, 200 * time.Millisecond, time.Second, 3 * time.Second,
	10 * time.Second, 30 * time.Second}

const (
	// defendInterval is DEFEND_INTERVAL of RFC 5227: two machines that both defend an address must not flood the network.
	defendInterval = 10 * time.Second
	// conflictExpiry is how long another machine that used the address is reported. It is asked again every defendInterval.
	conflictExpiry = time.Minute
	// sameConflictEventInterval is the least time between two records of the same machine in the history.
	sameConflictEventInterval = time.Hour
	// newConflictEventInterval is the least time until another machine is told of. Everybody on the network can have as many hardware
	// addresses as he likes, and would fill the log and the history.
	newConflictEventInterval = 10 * time.Minute

	firstProbedAnnouncement = 3 // the first question for other holders comes with this announcement: clients come first
	conflictWatchRetryDelay = time.Second
)

// conflict is another machine that uses an address which this node holds by its lease. The node defends the address and
// never releases it for that: otherwise any machine on the network could take the service down.
type conflict struct {
	mu       sync.Mutex
	holder   vip.Holder
	since    time.Time // wall clock, for administrators; zero: there is none
	lastSeen time.Time // when its last packet arrived
	defended time.Time // when the address was last announced against it
	logged   time.Time // when it was logged
	recorded time.Time // when it was written to the history
}

// announcer announces an address that is held here under a lease, and listens for other holders.
type announcer struct {
	*Config
	tasks         sync.WaitGroup // running while the address is held
	conflict      conflict
	conflictFound chan struct{} // another machine has just appeared
	restart       chan struct{} // restarts the series of announcements

	mu     sync.Mutex
	cancel context.CancelFunc // ends the announcements; nil: there are none
	mac    string             // of the interface, when it was last looked at
}

// start repeats the announcement at growing intervals until the returned context ends.
func (v *announcer) start() context.Context {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.startLocked()
}

// startLocked is start for callers that hold mu.
func (v *announcer) startLocked() context.Context {
	if v.cancel != nil {
		v.cancel()
	}
	ctx, cancel := context.WithCancel(context.Background())
	v.cancel = cancel
	v.tasks.Go(func() { v.watchConflicts(ctx) })
	v.tasks.Go(func() { v.announceLoop(ctx) })
	return ctx
}

func (v *announcer) announceLoop(ctx context.Context) {
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-v.conflictFound:
			continue // it was announced just now
		case <-v.restart:
			i = -1
			continue
		case <-time.After(v.nextWait(announceIntervals[min(i, len(announceIntervals)-1)])):
		}
		if present, err := v.VIPs.Present(v.Spec); err != nil || !present || !v.hasLease() {
			continue
		}
		if err := v.ARP.Announce(v.Spec); err != nil {
			v.Log.Warn("announcing address", "vip", v.Spec.Address, "err", err)
		}
		if i >= firstProbedAnnouncement {
			if err := v.ARP.Probe(v.Spec); err != nil {
				v.Log.Warn("asking for other holders of an address", "vip", v.Spec.Address, "err", err)
			}
		}
	}
}

// AnnounceAgain restarts the series of announcements, if the address is held here. It does not wait.
func (a *Address) AnnounceAgain() { clock.Wake(a.announcer.restart) }

// observeLink has the address announced anew when its interface has got another hardware address: neighbours send to the
// former one until then. It does the same when the carrier has returned, because the switch port may be another one.
func (v *announcer) observeLink(link vip.Link, reconnected bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	former := v.mac
	v.mac = link.MAC.String()
	changed := former != "" && former != v.mac
	if v.cancel != nil && (changed || reconnected) {
		v.startLocked()
	}
}

// stop ends the announcements.
func (v *announcer) stop() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.cancel != nil {
		v.cancel()
		v.cancel = nil
	}
}

func (v *announcer) isRunning() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.cancel != nil
}

// hasLease reports whether this node may announce the address now. Announcements pass the kernel gate, so only this
// check holds them back.
func (v *announcer) hasLease() bool {
	until, ok := v.Lease.Expiry(v.Spec.Group)
	return ok && v.Clock().Before(until)
}

// watchConflicts listens for other holders of the address, until ctx ends.
func (v *announcer) watchConflicts(ctx context.Context) {
	for ctx.Err() == nil {
		if err := v.ARP.WatchConflicts(ctx, v.Spec, v.handleConflict); err != nil {
			// the interface is gone: the status reports it
			v.Log.Debug("listening for conflicts", "vip", v.Spec.Address, "err", err)
		}
		clock.Sleep(ctx, conflictWatchRetryDelay)
	}
}

// handleConflict notes that another machine uses the address, and defends it. Without a lease that machine is the next
// owner: after a pause this node receives its packets before it has removed its own address.
func (v *announcer) handleConflict(by vip.Holder) {
	if !v.hasLease() {
		return
	}
	now := v.Clock()
	r := &v.conflict
	r.mu.Lock()
	other, pause := r.holder.MAC.String() != by.MAC.String(), sameConflictEventInterval
	if other {
		pause = newConflictEventInterval
	}
	news := r.since.IsZero() || other && now.Sub(r.logged) >= newConflictEventInterval
	record := news && now.Sub(r.recorded) >= pause
	defend := now.Sub(r.defended) >= defendInterval
	if r.lastSeen = now; news {
		r.holder, r.since, r.logged = by, time.Now(), now
	}
	if record {
		r.recorded = now
	}
	if defend {
		r.defended = now
	}
	r.mu.Unlock()
	if defend {
		if err := v.ARP.Announce(v.Spec); err != nil {
			v.Log.Warn("defending address", "vip", v.Spec.Address, "err", err)
		}
	}
	if !news {
		return
	}
	v.Log.Error("another machine uses an address that is held here", "vip", v.Spec.Address, "mac", by.MAC.String(),
		"interface", by.Interface)
	if record {
		v.Record(cluster.Step{Group: v.Spec.Group, Resource: v.Spec.Resource, Kind: cluster.StepConflict,
			Why: v.describeConflict(by), At: time.Now()})
	}
	clock.Wake(v.conflictFound)
	v.Wake()
}

func (v *announcer) describeConflict(by vip.Holder) string {
	return fmt.Sprintf("the machine with the hardware address %v uses %s, which group %s holds (on %s)", by.MAC,
		v.Spec.Address.Addr(), v.Spec.Group, by.Interface)
}

// conflictWarning names the other holder of the address, and what to do; empty: there is none.
func (v *announcer) conflictWarning() string {
	r := &v.conflict
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.since.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s since %s: some clients reach that machine; find it by its hardware address and take the "+
		"floating address from it", v.describeConflict(r.holder), r.since.Format(time.RFC3339))
}

// nextWait returns the wait until the next announcement: the planned one, but at most defendInterval while another machine
// uses the address. It forgets a machine that has been silent for conflictExpiry.
func (v *announcer) nextWait(wait time.Duration) time.Duration {
	r := &v.conflict
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.since.IsZero():
		return wait
	case v.Clock().Sub(r.lastSeen) < conflictExpiry:
		return min(wait, defendInterval)
	}
	v.Log.Info("the other machine uses the address no more", "vip", v.Spec.Address, "mac", r.holder.MAC.String())
	r.since = time.Time{}
	v.Wake()
	return wait
}
