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

// announceAt are the pauses between announcements of an address; the last one repeats. A single packet can be lost, and
// if two nodes announced at the same time the wrong one may have been last.
var announceAt = []time.Duration{50 * time.Millisecond, 200 * time.Millisecond, time.Second, 3 * time.Second,
	10 * time.Second, 30 * time.Second}

const (
	// defendEvery is DEFEND_INTERVAL of RFC 5227: two machines that both defend an address must not flood the network.
	defendEvery = 10 * time.Second
	// rivalGone is how long another machine that used the address is reported. It is asked again every defendEvery.
	rivalGone = time.Minute
	// rivalEvent is the least time between two records of the same machine in the history.
	rivalEvent = time.Hour
	// rivalOther is the least time until another machine is told of. Everybody on the network can have as many hardware
	// addresses as he likes, and would fill the log and the history.
	rivalOther = 10 * time.Minute

	probeFrom  = 3 // the first question for other holders comes with this announcement: clients come first
	rivalRetry = time.Second
)

// rival is another machine that uses an address which this node holds by its lease. The node defends the address and
// never releases it for that: otherwise any machine on the network could take the service down.
type rival struct {
	mu       sync.Mutex
	by       vip.Holder
	since    time.Time // wall clock, for administrators; zero: there is none
	last     time.Time // when its last packet arrived
	defended time.Time // when the address was last announced against it
	told     time.Time // when it was logged
	recorded time.Time // when it was written to the history
}

// voice announces an address that is held here under a lease, and listens for other holders.
type voice struct {
	*Config
	tasks sync.WaitGroup // running while the address is held
	rival rival
	begun chan struct{} // another machine has just appeared
	again chan struct{} // restarts the series of announcements

	mu    sync.Mutex
	quiet context.CancelFunc // ends the announcements; nil: there are none
	mac   string             // of the interface, when it was last looked at
}

// start repeats the announcement at growing intervals until the returned context ends.
func (v *voice) start() context.Context {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.begin()
}

// begin is start for callers that hold mu.
func (v *voice) begin() context.Context {
	if v.quiet != nil {
		v.quiet()
	}
	ctx, cancel := context.WithCancel(context.Background())
	v.quiet = cancel
	v.tasks.Go(func() { v.watchRivals(ctx) })
	v.tasks.Go(func() { v.announce(ctx) })
	return ctx
}

func (v *voice) announce(ctx context.Context) {
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-v.begun:
			continue // it was announced just now
		case <-v.again:
			i = -1
			continue
		case <-time.After(v.nextWait(announceAt[min(i, len(announceAt)-1)])):
		}
		if present, err := v.VIPs.Present(v.Spec); err != nil || !present || !v.entitled() {
			continue
		}
		if err := v.ARP.Announce(v.Spec); err != nil {
			v.Log.Warn("announcing address", "vip", v.Spec.Address, "err", err)
		}
		if i >= probeFrom {
			if err := v.ARP.Probe(v.Spec); err != nil {
				v.Log.Warn("asking for other holders of an address", "vip", v.Spec.Address, "err", err)
			}
		}
	}
}

// AnnounceAgain restarts the series of announcements, if the address is held here. It does not wait.
func (a *Address) AnnounceAgain() { clock.Wake(a.voice.again) }

// sees has the address announced anew when its interface has got another hardware address: neighbours send to the
// former one until then. It does the same when the carrier has returned, because the switch port may be another one.
func (v *voice) sees(link vip.Link, reconnected bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	former := v.mac
	v.mac = link.MAC.String()
	changed := former != "" && former != v.mac
	if v.quiet != nil && (changed || reconnected) {
		v.begin()
	}
}

// stop ends the announcements.
func (v *voice) stop() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.quiet != nil {
		v.quiet()
		v.quiet = nil
	}
}

func (v *voice) speaks() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.quiet != nil
}

// entitled reports whether this node may announce the address now. Announcements pass the kernel gate, so only this
// check holds them back.
func (v *voice) entitled() bool {
	until, ok := v.Lease.Until(v.Spec.Group)
	return ok && v.Clock().Before(until)
}

// watchRivals listens for other holders of the address, until ctx ends.
func (v *voice) watchRivals(ctx context.Context) {
	for ctx.Err() == nil {
		if err := v.ARP.WatchConflicts(ctx, v.Spec, v.contested); err != nil {
			// the interface is gone: the status reports it
			v.Log.Debug("listening for conflicts", "vip", v.Spec.Address, "err", err)
		}
		clock.Sleep(ctx, rivalRetry)
	}
}

// contested notes that another machine uses the address, and defends it. Without a lease that machine is the next
// owner: after a pause this node receives its packets before it has removed its own address.
func (v *voice) contested(by vip.Holder) {
	if !v.entitled() {
		return
	}
	now := v.Clock()
	r := &v.rival
	r.mu.Lock()
	other, pause := r.by.MAC.String() != by.MAC.String(), rivalEvent
	if other {
		pause = rivalOther
	}
	news := r.since.IsZero() || other && now.Sub(r.told) >= rivalOther
	record := news && now.Sub(r.recorded) >= pause
	defend := now.Sub(r.defended) >= defendEvery
	if r.last = now; news {
		r.by, r.since, r.told = by, time.Now(), now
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
			Why: v.conflict(by), At: time.Now()})
	}
	clock.Wake(v.begun)
	v.Wake()
}

func (v *voice) conflict(by vip.Holder) string {
	return fmt.Sprintf("the machine with the hardware address %v uses %s, which group %s holds (on %s)", by.MAC,
		v.Spec.Address.Addr(), v.Spec.Group, by.Interface)
}

// rivalWarning names the other holder of the address, and what to do; empty: there is none.
func (v *voice) rivalWarning() string {
	r := &v.rival
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.since.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s since %s: some clients reach that machine; find it by its hardware address and take the "+
		"floating address from it", v.conflict(r.by), r.since.Format(time.RFC3339))
}

// nextWait returns the wait until the next announcement: the planned one, but at most defendEvery while another machine
// uses the address. It forgets a machine that has been silent for rivalGone.
func (v *voice) nextWait(wait time.Duration) time.Duration {
	r := &v.rival
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.since.IsZero():
		return wait
	case v.Clock().Sub(r.last) < rivalGone:
		return min(wait, defendEvery)
	}
	v.Log.Info("the other machine uses the address no more", "vip", v.Spec.Address, "mac", r.by.MAC.String())
	r.since = time.Time{}
	v.Wake()
	return wait
}
