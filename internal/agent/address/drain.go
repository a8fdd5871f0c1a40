package address

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/vip"
	"hacluster/vip/conns"
)

const (
	// synRelayTimeout limits how long the old owner keeps resending SYN packets to the new owner.
	synRelayTimeout = 2 * time.Second
	// synRelayGracePeriod is how long SYN packets are still resent after the group has its new owner.
	synRelayGracePeriod = 300 * time.Millisecond
)

// DrainerConfig configures a Drainer. All fields are required.
type DrainerConfig struct {
	Spec      vip.Spec
	VIPs      *vip.Manager
	Filter    *Filter
	Forwarder *conns.Forwarder
	Conns     *conns.Table
	Node      string // the name of this node
	Clock     clock.Clock
	Log       *slog.Logger
	Wake      func() // triggers the reconcile loop, which reports the progress
	Plans     DrainPlanSource
	// WebPorts returns the ports of the VIP on which the web servers of its group listen. It may block briefly.
	WebPorts func() []netip.AddrPort
}

// DrainPlanSource provides the replicated state that controls a drain.
type DrainPlanSource interface {
	// DrainPlan returns the state of a group, as GroupWithDrainPlan does. caughtUp is false while this node's copy
	// may be stale.
	DrainPlan(group string) (gs cluster.GroupState, caughtUp bool)
}

// Drainer lets the open TCP connections of one VIP finish on the old owner after a switchover, while the new
// owner forwards their packets. It implements both roles. See "Connection draining" in DESIGN.md.
type Drainer struct {
	cfg       DrainerConfig
	tasks     sync.WaitGroup
	isLeaving atomic.Bool // see Hurry

	mu         sync.Mutex
	active     *activeDrain         // nil if no drain is in progress
	lastReport *cluster.DrainReport // the result of the previous drain, until the next one starts
}

// NewDrainer returns a Drainer. If the kernel has a drain that a previous agent process started, the Drainer
// continues it.
func NewDrainer(c DrainerConfig) *Drainer {
	out := &Drainer{cfg: c}
	out.adopt()
	return out
}

// parsePeers returns the addresses of the old and the new owner on the VIP's link.
func (drainer *Drainer) parsePeers(d *cluster.Drain) (from, to vip.Peer, err error) {
	from, err = vip.ParsePeer(d.Links[d.Node][drainer.cfg.Spec.Resource])
	if err == nil {
		to, err = vip.ParsePeer(d.Links[d.To][drainer.cfg.Spec.Resource])
	}
	return from, to, err
}

// HandOver starts draining if the release of this epoch includes a drain. If it returns false, no drain has
// started and the caller must remove the VIP.
func (drainer *Drainer) HandOver(epoch uint64) bool {
	gs, _ := drainer.cfg.Plans.DrainPlan(drainer.cfg.Spec.Group)
	plan := OutgoingDrainPlan(gs, drainer.cfg.Node, epoch)
	if plan == nil {
		return false
	}
	drainer.stopPolling() // The drain of the previous switchover may still be running.
	err := drainer.startDraining(plan)
	if err == nil {
		return true
	}
	drainer.cfg.Log.Error("failed to start connection draining; open connections will be closed",
		"vip", drainer.cfg.Spec.Address, "err", err)
	drainer.stopForwarding()
	drainer.mu.Lock()
	defer drainer.mu.Unlock()
	drainer.lastReport = &cluster.DrainReport{Epoch: epoch, Done: true, Failure: err.Error()}
	return false
}

// startDraining closes the filter to everything except open connections, which may continue until the plan's
// timeout. The VIP stays configured, but this node no longer answers ARP requests or new connections for it.
func (drainer *Drainer) startDraining(plan *cluster.Drain) error {
	addr := drainer.cfg.Spec.Address.Addr()
	from, to, err := drainer.parsePeers(plan)
	if err != nil {
		return err
	}
	d := NewOutgoingDrain(plan, drainer.cfg.Clock())
	d.Report.Until = time.Now().Add(plan.Timeout)
	// Extend the lifetime before closing the filter. Otherwise the kernel would remove the VIP at the end of
	// the lease, while connections are still open.
	drainer.cfg.Filter.MarkOutlivesLease(addr)
	if err := drainer.cfg.VIPs.RenewBy([]vip.Spec{drainer.cfg.Spec}, d.Until.Add(DrainGracePeriod)); err != nil {
		return err
	}
	if err := drainer.cfg.Forwarder.Ready(); err != nil {
		return err
	}
	relay, err := drainer.cfg.Forwarder.RelaySYNs(drainer.cfg.Spec, to)
	if err != nil {
		drainer.cfg.Log.Warn("failed to relay new connections to the new owner; clients may see a delay of about 1 "+
			"second",
			"vip", drainer.cfg.Spec.Address, "err", err)
		relay = func(context.Context, []conns.Conn) error { return nil }
	}
	err = drainer.cfg.Filter.ShutForDrain(addr, func() error {
		return drainer.cfg.Forwarder.DrainTo(addr, from, to, plan.Timeout+DrainGracePeriod)
	})
	if err != nil {
		return errors.Join(err, relay(canceledContext(), nil))
	}
	//safeguard:drain-flushed
	drainer.mute(plan.Timeout + DrainGracePeriod)
	open, err := drainer.cfg.Conns.Connections(addr)
	if err != nil {
		drainer.cfg.Log.Warn("failed to count open connections", "err", err)
		relay(canceledContext(), nil) // Without the list, packets of this node's own connections might be relayed.
	} else {
		drainer.relaySYNs(relay, open)
	}
	d.RecordFilterClosed(len(open), drainer.cfg.Clock())
	drainer.cfg.Log.Info("draining open connections",
		"vip", drainer.cfg.Spec.Address, "connections", len(open), "for", plan.Timeout)
	drainer.startPolling(d)
	return nil
}

// mute keeps the VIP silent between a flush of the nftables ruleset and the poll that detects the flush (S1).
func (drainer *Drainer) mute(d time.Duration) {
	if err := drainer.cfg.Forwarder.Mute(drainer.cfg.Spec.Address.Addr(), conns.MuteDraining, d); err != nil {
		drainer.cfg.Log.Warn("failed to protect connection draining against an nftables flush; do not flush the "+
			"ruleset until draining has finished", "vip", drainer.cfg.Spec.Address, "err", err)
	}
}

// canceledContext returns a context that makes a SYN relay release its resources without sending anything.
func canceledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// relaySYNs resends to the new owner the SYN packets that arrive while neither node accepts connections.
// Otherwise those clients would wait a second to retransmit. The connections in own are not relayed.
func (drainer *Drainer) relaySYNs(run func(context.Context, []conns.Conn) error, own []conns.Conn) {
	ctx, cancel := context.WithTimeout(context.Background(), synRelayTimeout)
	drainer.tasks.Go(func() {
		defer cancel()
		drainer.tasks.Go(func() { // Stop once the new owner has had time to open its filter.
			for clock.Sleep(ctx, synRelayGracePeriod/10) {
				if gs, _ := drainer.cfg.Plans.DrainPlan(drainer.cfg.Spec.Group); gs.Phase == cluster.PhaseOwned {
					time.AfterFunc(synRelayGracePeriod, cancel)
					return
				}
			}
		})
		if err := run(ctx, own); err != nil {
			drainer.cfg.Log.Warn("failed to relay new connections to the new owner",
				"vip", drainer.cfg.Spec.Address, "err", err)
		}
	})
}

// TakeOver makes this node forward the packets of the old owner's connections. It must be called before this
// node answers for the VIP. A failure is only logged: it breaks those connections, but not the switchover.
func (drainer *Drainer) TakeOver() {
	addr := drainer.cfg.Spec.Address.Addr()
	//safeguard:mute-stays
	defer drainer.cfg.Forwarder.Unmute(addr, conns.MuteDraining) // A drain that was never adopted may have muted the VIP.
	gs, _ := drainer.cfg.Plans.DrainPlan(drainer.cfg.Spec.Group)
	plan := IncomingDrainPlan(gs, drainer.cfg.Node)
	//safeguard:drain-left-behind
	if plan == nil && drainer.current() == nil && !drainer.isKernelForwarding() {
		return
	}
	//safeguard:drain-beside-drain 2 lines
	drainer.stopPolling()
	if plan == nil { // Connections left from an earlier switchover are local again.
		drainer.stopForwarding()
		return
	}
	from, _, err := drainer.parsePeers(plan)
	if err == nil {
		err = drainer.cfg.Forwarder.TakeFrom(addr, from, plan.Timeout+DrainGracePeriod)
	}
	if err != nil {
		drainer.cfg.Log.Error("failed to forward open connections to the previous owner",
			"vip", drainer.cfg.Spec.Address, "err", err)
		drainer.stopForwarding() // Stale rules would send new connections to an earlier owner.
		return
	}
	drainer.startPolling(NewIncomingDrain(plan, drainer.cfg.Clock()))
}

// isKernelForwarding reports whether the kernel has drain rules for the VIP. They remain if removing them
// failed.
func (drainer *Drainer) isKernelForwarding() bool {
	all, _ := drainer.cfg.Forwarder.Drains() // If the query fails, removing the rules would fail too.
	return slices.ContainsFunc(all, func(rule conns.Drain) bool { return rule.Address == drainer.cfg.Spec.Address.Addr() })
}

// adopt continues a drain that a previous agent process left in the kernel.
func (drainer *Drainer) adopt() {
	all, err := drainer.cfg.Forwarder.Drains()
	if err != nil {
		drainer.cfg.Log.Warn("failed to list forwarded connections", "err", err)
	}
	for _, rule := range all {
		if rule.Address != drainer.cfg.Spec.Address.Addr() {
			continue
		}
		outgoing := rule.NewOwner.IsValid()
		count := 0
		if outgoing {
			drainer.mute(rule.Remaining)
			open, _ := drainer.cfg.Conns.Connections(rule.Address)
			count = len(open)
		}
		d := AdoptDrain(outgoing, count, rule.Remaining, drainer.cfg.Clock())
		if outgoing {
			d.Report.Until = time.Now().Add(rule.Remaining - DrainGracePeriod)
		}
		drainer.startPolling(d)
	}
}

// current returns the drain in progress, or nil.
func (drainer *Drainer) current() *activeDrain {
	drainer.mu.Lock()
	defer drainer.mu.Unlock()
	return drainer.active
}

// IsDraining reports whether the VIP remains on this node only so that open connections can finish.
func (drainer *Drainer) IsDraining() bool {
	drainer.mu.Lock()
	defer drainer.mu.Unlock()
	return drainer.active != nil && drainer.active.state.Outgoing
}

// End aborts the current drain, if any, because the VIP is being removed.
func (drainer *Drainer) End() {
	if drainer.current() == nil {
		return
	}
	drainer.stopPolling()
	drainer.stopForwarding()
}

// Hurry limits the drains of an agent that stops permanently to the time that running requests need to finish.
func (drainer *Drainer) Hurry() { drainer.isLeaving.Store(true) }

// AbortDrain resets the connections that are draining on this node and removes the VIP. An agent that stops
// permanently calls it, because the connections would otherwise hang.
func (drainer *Drainer) AbortDrain() {
	d := drainer.current()
	if d == nil || !drainer.IsDraining() {
		return
	}
	drainer.stopPolling()
	if drainer.Report() != nil { // The drain has just finished by itself.
		return
	}
	requests, err := drainer.countRequests()
	if err != nil {
		drainer.cfg.Log.Warn("failed to count open connections", "err", err)
	}
	drainer.resetAndRemove(d, requests)
}

// countRequests counts the clients on all ports of the VIP. It leaves out unfinished handshakes, which the old owner does not
// continue.
func (drainer *Drainer) countRequests() (conns.Requests, error) {
	return drainer.cfg.Conns.Requests(netip.AddrPortFrom(drainer.cfg.Spec.Address.Addr(), 0))
}

func (drainer *Drainer) stopForwarding() {
	if err := drainer.cfg.Forwarder.EndDrain(drainer.cfg.Spec.Address.Addr()); err != nil {
		drainer.cfg.Log.Warn("failed to stop forwarding connections", "vip", drainer.cfg.Spec.Address, "err", err)
	}
}

// Close stops the Drainer's goroutines and waits for them. The kernel keeps forwarding, and the next Drainer
// adopts its rules.
func (drainer *Drainer) Close() {
	drainer.mu.Lock()
	if drainer.active != nil {
		drainer.active.stop()
	}
	drainer.mu.Unlock()
	drainer.tasks.Wait()
}

// maxResetAttempts limits how often a connection reset is attempted when it times out on a busy machine.
const maxResetAttempts = 10

// activeDrain is a drain in progress, with the handles of the goroutine that polls it.
type activeDrain struct {
	state DrainState
	stop  context.CancelFunc
	done  chan struct{}
}

// startPolling starts a goroutine that polls the drain until this node's part in it is complete.
func (drainer *Drainer) startPolling(state DrainState) {
	ctx, cancel := context.WithCancel(context.Background())
	d := &activeDrain{state: state, stop: cancel, done: make(chan struct{})}
	drainer.mu.Lock()
	drainer.active = d
	drainer.lastReport = nil
	drainer.mu.Unlock()
	drainer.tasks.Go(func() {
		defer close(d.done)

		// Scanning the connections must not delay the poll that detects a flushed filter.
		var scanner sync.WaitGroup
		defer scanner.Wait()
		defer cancel()
		if state.Outgoing {
			scanner.Go(func() { drainer.closeIdle(ctx) })
			//safeguard:drain-cuts-requests
			scanner.Go(func() { drainer.finishRequests(ctx, d) })
		}

		for clock.Sleep(ctx, DrainPollInterval) {
			if drainer.poll(d) {
				return
			}
		}
	})
	drainer.cfg.Wake()
}

// closeIdle keeps browsers from using both nodes at the same time, if the nodes do not share their login sessions.
// Each node would replace the session cookie of the other, and log the user out again.
func (drainer *Drainer) closeIdle(ctx context.Context) {
	// An agent that has just restarted may not know the plan yet.
	spec := drainer.cfg.Spec
	for {
		if gs, caughtUp := drainer.cfg.Plans.DrainPlan(spec.Group); caughtUp && gs.Drain != nil && gs.Drain.CloseIdle {
			break
		}
		if !clock.Sleep(ctx, DrainPollInterval) {
			return
		}
	}

	if err := drainer.cfg.Forwarder.CloseIdle(ctx, spec.Address.Addr()); err != nil {
		drainer.cfg.Log.Warn("failed to close idle connections; users may be logged out more than once", "vip", spec.Address, "err", err)
	}
}

// finishRequests keeps new requests away in the last seconds of a drain, so that its end interrupts none (L7). It resets each
// connection as soon as its requests have finished, because the new owner can serve that client immediately.
func (drainer *Drainer) finishRequests(ctx context.Context, d *activeDrain) {
	isDue := func() bool {
		drainer.mu.Lock()
		defer drainer.mu.Unlock()
		return d.state.IsFinishing(drainer.cfg.Clock())
	}
	for !isDue() {
		if !clock.Sleep(ctx, DrainPollInterval) {
			return
		}
	}

	ports := drainer.cfg.WebPorts()
	blockRequests(ctx, drainer.cfg.Forwarder, ports, drainer.cfg.Log, func() error {
		for {
			if err := drainer.cfg.Conns.ResetFinished(ports...); err != nil || !clock.Sleep(ctx, DrainPollInterval) {
				return err
			}
		}
	})
}

// stopPolling stops the polling goroutine and forgets the drain. It leaves the kernel's rules in place.
func (drainer *Drainer) stopPolling() {
	if d := drainer.current(); d != nil {
		d.stop()
		<-d.done
		drainer.mu.Lock()
		drainer.active = nil
		drainer.mu.Unlock()
	}
}

// poll advances the drain by one step and reports whether this node's part in it is complete.
func (drainer *Drainer) poll(d *activeDrain) bool {
	addr := drainer.cfg.Spec.Address.Addr()
	var requests conns.Requests
	input := DrainInput{Node: drainer.cfg.Node, Leaving: drainer.isLeaving.Load()}
	input.IsGuarded = func() bool { return drainer.cfg.Filter.IsGuarded(addr) }
	input.Count = func() (n int, err error) {
		requests, err = drainer.countRequests()
		return requests.Open, err
	}
	input.Group, input.CaughtUp = drainer.cfg.Plans.DrainPlan(drainer.cfg.Spec.Group)
	state := d.state // Step works on a copy, so that mu is not held while it queries the kernel.
	next := state.Step(input, drainer.cfg.Clock())
	drainer.mu.Lock()
	d.state = state
	drainer.mu.Unlock()
	switch next {
	case DrainWait:
		return false
	case DrainUpdateReport:
		drainer.cfg.Wake()
		return false
	case DrainCut:
		drainer.resetAndRemove(d, requests)
	case DrainStopForwarding:
		drainer.stopForwarding()
	}
	return true
}

// retryReset calls reset until it finishes in time, at most maxAttempts times. It retries only while the VIP
// is guarded. Without the filter, this node would answer for the VIP alongside its new owner (S1), so the VIP
// must be removed immediately.
func retryReset(reset func() (timedOut bool), isGuarded func() bool, maxAttempts int) {
	for attempt := 1; ; attempt++ {
		timedOut := reset()
		//safeguard:drain-reset-without-filter
		if !timedOut || attempt >= maxAttempts || !isGuarded() {
			return
		}
	}
}

// resetAndRemove ends an outgoing drain. It resets the connections that are still open and removes the VIP.
func (drainer *Drainer) resetAndRemove(d *activeDrain, requests conns.Requests) {
	addr := drainer.cfg.Spec.Address.Addr()
	drainer.cfg.Filter.ResetConnections(addr, maxResetAttempts)
	err := drainer.cfg.VIPs.Remove(drainer.cfg.Spec) // Remove the VIP first, because EndDrain unmutes it.
	if err == nil {
		drainer.cfg.Filter.ClearOutlivesLease(addr)
	}
	if err = errors.Join(err, drainer.cfg.Forwarder.EndDrain(addr)); err != nil {
		drainer.cfg.Log.Error("failed to clean up after connection draining",
			"vip", drainer.cfg.Spec.Address, "err", err)
	}
	last := d.state.FinalReport(requests.Running)
	drainer.mu.Lock()
	drainer.lastReport = &last
	drainer.active = nil
	drainer.mu.Unlock()
	drainer.cfg.Log.Info("connection draining finished",
		"vip", drainer.cfg.Spec.Address, "finished", last.Total-last.Cut,
		"cut", last.Cut)
	drainer.cfg.Wake()
}

// Report returns the progress of the current outgoing drain or the result of the previous one. It returns nil
// if there is neither.
func (drainer *Drainer) Report() *cluster.DrainReport {
	drainer.mu.Lock()
	defer drainer.mu.Unlock()
	if drainer.active == nil || !drainer.active.state.Outgoing {
		return drainer.lastReport
	}
	r := drainer.active.state.Report
	return &r
}

// MergeDrainReports adds the report of one VIP to the total of its group and returns the new total. sum may
// be nil, and may be modified. Only reports of the latest epoch count.
func MergeDrainReports(sum *cluster.DrainReport, r cluster.DrainReport) *cluster.DrainReport {
	if sum == nil || sum.Epoch < r.Epoch {
		return &r
	}
	if r.Epoch < sum.Epoch {
		return sum
	}
	sum.Remaining += r.Remaining
	sum.Total += r.Total
	sum.Cut += r.Cut
	sum.Done = sum.Done && r.Done
	if sum.Failure == "" {
		sum.Failure = r.Failure
	}
	if sum.Until.Before(r.Until) {
		sum.Until = r.Until
	}
	return sum
}
