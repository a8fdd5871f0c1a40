package agent

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"hacluster/internal/agent/address"
	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/members"
	"hacluster/internal/agent/runner"
	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
	"hacluster/vip"
	"hacluster/vip/conns"
	"hacluster/vip/hold"
	"hacluster/vip/stack"
)

// vipDriver is the resource driver of a virtual IP, together with the draining of its connections.
type vipDriver struct {
	*address.Address
	conns *address.Drainer
}

// vipSet creates the drivers of this node's virtual IPs, and does the work that concerns all of them together.
type vipSet struct {
	nodeName   string
	clock      clock.Clock
	log        *slog.Logger
	directory  *members.Directory
	timing     *heartbeat.TimingStore
	leases     *heartbeat.Keeper
	waker      *waker
	goroutines *sync.WaitGroup // the agent waits for these when it stops
	runners    *runner.Set     // holds the drivers; set later, because it needs NewDriver

	stack        *stack.Stack
	filter       *address.Filter
	tickles      *address.ConnReplicator
	finisher     *address.Finisher
	holds        *hold.Keeper    // nil if this node cannot hold connections
	keeper       address.Renewer // renews the filter entries and the address lifetimes
	limiter      address.Limiter // limits how many VIPs change at a time
	addRate      *rate.Limiter   // limits how many VIPs are added per second
	setupRate    *rate.Limiter   // the same for new groups
	announceRate *rate.Limiter   // limits announceAgain

	// Only the reconcile loop uses these fields.
	forwardingPrepared map[string]uint64   // group -> latest epoch handled by prepareForwarding
	muted              map[netip.Addr]bool // see muteExpired
	memberReturnCount  uint64              // leases.MemberReturnCount in the previous pass

	kernelChanged atomic.Bool                 // addresses or links have changed since the previous pass
	snapshot      atomic.Pointer[[]vipDriver] // the drivers in the latest pass, for other goroutines
}

func newVIPSet(n *Node, filter *address.Filter, tickles *address.ConnReplicator) *vipSet {
	s := &vipSet{
		nodeName:   n.id.Name,
		clock:      n.clock,
		log:        n.log,
		directory:  n.directory,
		timing:     n.timing,
		leases:     n.leases,
		waker:      n.waker,
		goroutines: &n.goroutines,
		stack:      n.stack,
		filter:     filter,
		tickles:    tickles,
		keeper: address.Renewer{
			VIPs:   n.stack.VIPs,
			Filter: filter,
			Clock:  n.clock,
			Log:    n.log,
			Tasks:  &n.goroutines,
		},
		limiter:            address.NewLimiter(),
		addRate:            address.NewAddRate(),
		setupRate:          address.NewSetupRate(),
		announceRate:       rate.NewLimiter(rate.Every(time.Second), 1),
		forwardingPrepared: map[string]uint64{},
	}
	s.finisher = address.NewFinisher(address.FinisherConfig{
		Forwarder: n.stack.Forwarder,
		Conns:     n.stack.Conns,
		Clock:     n.clock,
		Log:       n.log,
		Tasks:     &n.goroutines,
		Wake:      n.waker.Wake,
		Record:    n.steps.add,
		WebPorts:  s.listWebPorts,
	})
	if n.id.Role == cluster.RoleMember && hold.Supported() == nil {
		s.holds = hold.NewKeeper(n.stack.VIPs.Namespace(), hold.Config{Socket: n.cfg.Socket + holdSocketSuffix, Log: n.log, OnChange: n.waker.Wake})
		s.holds.Adopt()
		n.addLoops(s.holds.Run)
	}
	return s
}

var _ runner.VIPDriver = vipDriver{}

// NewDriver creates the driver of a virtual IP.
func (s *vipSet) NewDriver(group string, r runner.Address) resources.Driver {
	spec := vip.Spec{
		Group:       group,
		Resource:    r.Resource.Name,
		Address:     r.Resource.Spec.Address,
		Interface:   r.Resource.Spec.Interface,
		NoARP:       r.Resource.Spec.NoARP,
		NodeAddress: s.directory.FirstIP(),
	}
	log := s.log.With("group", group, "resource", r.Resource.Name)
	conns := address.NewDrainer(address.DrainerConfig{
		Spec:      spec,
		VIPs:      s.stack.VIPs,
		Filter:    s.filter,
		Forwarder: s.stack.Forwarder,
		Conns:     s.stack.Conns,
		Node:      s.nodeName,
		Clock:     s.clock,
		Log:       log,
		Wake:      s.waker.Wake,
		Plans:     s,
		WebPorts:  func() []netip.AddrPort { return s.runners.WebPorts(group, "", spec.Address.Addr()) },
	})
	c := address.Config{
		Spec:          spec,
		VIPs:          s.stack.VIPs,
		ARP:           s.stack.ARP,
		Filter:        s.filter,
		Clock:         s.clock,
		Log:           log,
		Wake:          s.waker.Wake,
		Carrier:       s,
		Leases:        s.leases,
		Limiter:       s.limiter,
		PossibleOwner: r.PossibleOwner,
		AddedAtEpoch:  r.AddedAtEpoch,
		Drain:         conns,
		AddRate:       s.addRate,
		SetupRate:     s.setupRate,
		IsNodeAddress: slices.Contains(s.directory.IPs, r.Resource.Spec.Address.Addr()),
	}
	if r.Resource.Spec.Tickle {
		c.Tickle = address.NewTickler(address.TicklerConfig{
			Spec:   spec,
			VIPs:   s.stack.VIPs,
			Conns:  s.stack.Conns,
			Filter: s.filter,
			Leases: s.leases,
			Clock:  s.clock,
			Log:    log,
			Lost:   s.tickles,
		})
	}
	return vipDriver{Address: address.New(c), conns: conns}
}

// drivers returns the drivers of all VIPs in the current configuration, whether online or not.
func (s *vipSet) drivers() (out []vipDriver) {
	for _, r := range s.runners.Active() {
		if a, ok := r.Driver().(vipDriver); ok {
			out = append(out, a)
		}
	}
	return out
}

// listDrivers returns the drivers of the latest pass. Any goroutine may call it.
func (s *vipSet) listDrivers() []vipDriver {
	if drivers := s.snapshot.Load(); drivers != nil {
		return *drivers
	}
	return nil
}

// listWebPorts returns the ports of a web server on all VIPs of its group. Any goroutine may call it.
func (s *vipSet) listWebPorts(server reconcile.Key) (ports []netip.AddrPort) {
	for _, a := range s.listDrivers() {
		if spec := a.Spec(); spec.Group == server.Group {
			ports = append(ports, s.runners.WebPorts(server.Group, server.Resource, spec.Address.Addr())...)
		}
	}
	return ports
}

// CarrierDelay implements address.CarrierPolicy.
func (s *vipSet) CarrierDelay() time.Duration { return s.timing.Current().CarrierDelay() }

// DrainPlan returns the state of a group, including the current plan for draining its connections. known is
// false while this node's copy of the state may be stale.
func (s *vipSet) DrainPlan(group string) (gs cluster.GroupState, known bool) {
	st := s.directory.State()
	known, _ = s.leases.CaughtUp()
	return address.GroupWithDrainPlan(&st, group), known
}

// prepareForwarding sets up the forwarding tables early, while the old owner of a group is still releasing it
// to this node.
func (s *vipSet) prepareForwarding(st cluster.State) {
	// order-free: each group is handled independently
	for name, gs := range st.Groups {
		drainsToThisNode := gs.Phase == cluster.PhaseReleasing && gs.Drain != nil && gs.Drain.To == s.nodeName
		if !drainsToThisNode || s.forwardingPrepared[name] == gs.Epoch {
			continue
		}
		s.forwardingPrepared[name] = gs.Epoch
		s.goroutines.Go(func() {
			if err := s.stack.Forwarder.Ready(); err != nil {
				s.log.Warn("failed to set up connection forwarding", "err", err)
			}
		})
	}
}

// maintain brings the filter and the lifetimes of the VIPs in line with the lease. The reconcile loop calls
// it in every full pass. It returns when it must be called again, and the entries that the filter now has.
func (s *vipSet) maintain(st cluster.State, local reconcile.Local) (time.Time, []address.FilterTarget) {
	var all []address.Managed
	var tickled []vip.Spec
	s.snapshot.Store(new(s.drivers()))
	for _, old := range s.runners.Retiring() {
		if a, ok := old.Driver().(vipDriver); ok {
			all = append(all, address.Managed{Address: a.Address})
		}
	}
	for _, r := range s.runners.Active() {
		a, ok := r.Driver().(vipDriver)
		if !ok {
			continue
		}
		group, resource := a.Spec().Group, a.Spec().Resource
		gs := st.Groups[group]
		leased := local.Leased[group]
		owned := gs.Owner == s.nodeName && gs.Phase == cluster.PhaseOwned
		a.WarnIfRemovedExternally(local.Resources[group][resource].State, owned, leased)
		mine := owned && local.Released[group] < gs.Epoch
		all = append(all, address.Managed{
			Address:     a.Address,
			Runner:      r,
			LeaseExpiry: leased,
			Owned:       mine,
			Wanted:      mine && !gs.Offline && !gs.IsResourceOffline(resource, s.nodeName),
		})
		if a.IsTickleEnabled() {
			tickled = append(tickled, a.Spec())
		}
	}
	s.announceAfterReturn()
	s.tickles.Update(st, local, tickled)
	//safeguard:expired-unmuted
	s.muteExpired(all, local.FilterEnforced)
	return s.keeper.Renew(all)
}

// announceAfterReturn announces the VIPs again when a member has returned. If the member's clock was stopped,
// it has answered for the VIPs until now, and clients may have learned its hardware address.
func (s *vipSet) announceAfterReturn() {
	returns := s.leases.MemberReturnCount()
	if returns == s.memberReturnCount {
		return
	}
	s.memberReturnCount = returns
	for _, a := range s.drivers() {
		a.AnnounceAgain()
	}
}

// announceAgain restarts the announcements of the VIPs that this node holds, at most once per second. The
// series lasts several seconds, so it also covers the calls that are ignored. Any goroutine may call it.
func (s *vipSet) announceAgain() {
	if drivers := s.listDrivers(); len(drivers) > 0 && s.announceRate.Allow() {
		for _, a := range drivers {
			a.AnnounceAgain()
		}
	}
}

// muteExpired silences the VIPs that remain behind the closed filter after their lease has expired. Another
// node may have them by now, and a flush of the nftables rules would remove the filter (S1). A VIP is unmuted
// when it is removed, or before the filter opens again. filtered is true if the filter enforces the lease.
func (s *vipSet) muteExpired(all []address.Managed, filtered bool) {
	now := s.clock()
	muted := map[netip.Addr]bool{}
	var err error
	for _, k := range all {
		addr := k.Address.Spec().Address.Addr()
		if k.LeaseExpiry.After(now) {
			continue
		}
		awaitsNextLease := filtered && k.Owned && !k.LeaseExpiry.IsZero()
		if !awaitsNextLease && !s.muted[addr] {
			continue
		}
		removed := k.Runner != nil && !k.Runner.Snapshot().Running && !k.Address.IsOrphaned()
		if removed {
			continue
		}
		if !s.muted[addr] && err == nil { // stop after the first error: an old kernel refuses every attempt
			if s.leases.Remaining() > 0 { // the lease is back, and muting hundreds of VIPs would delay their return
				continue
			}
			if err = s.stack.Forwarder.Mute(addr, conns.MuteLeaseExpired, 2*address.BackupLifetime); err != nil {
				s.log.Warn("failed to protect the expired virtual IP against an nftables flush; do not flush the "+
					"ruleset while this node has no lease", "vip", addr, "err", err)
			}
		}
		muted[addr] = true
	}
	for addr := range s.muted {
		if !muted[addr] {
			s.stack.Forwarder.Unmute(addr, conns.MuteLeaseExpired)
		}
	}
	s.muted = muted
}

// addToReport adds the state of connection draining to a report: where other nodes can forward packets to
// this node, and which connections are still draining here. It also counts the held connections.
func (s *vipSet) addToReport(report cluster.Report) {
	forwards := s.filter.IsRequired() && report.Abilities.Has(cluster.AbilityDrain)
	for _, a := range s.drivers() {
		g, ok := report.Groups[a.Spec().Group]
		if !ok {
			continue
		}
		if p := a.Peer(); forwards && p != "" {
			if g.Links == nil {
				g.Links = map[string]string{}
			}
			g.Links[a.Spec().Resource] = p
		}
		if r := a.conns.Report(); r != nil {
			g.Drain = address.MergeDrainReports(g.Drain, *r)
		}
		g.Held = g.Held.Plus(s.countHeld(a.Spec().Address.Addr()))
		report.Groups[a.Spec().Group] = g
	}
}

// endDrains lets the running requests finish on the connections that are still draining on this node, until ctx ends, and
// then resets the rest. Any goroutine may call it.
func (s *vipSet) endDrains(ctx context.Context) {
	drivers := s.listDrivers()
	for _, a := range drivers {
		a.conns.Hurry()
	}

	// A drain does not end by itself while its group is back on this node.
	ctx, cancel := context.WithTimeout(ctx, cluster.ShutdownDrainTime+time.Second)
	defer cancel()
	for _, a := range drivers {
		for a.conns.IsDraining() && clock.Sleep(ctx, address.DrainPollInterval) {
		}
		a.conns.AbortDrain()
	}
}

// removeLeftovers removes the addresses that an agent added and that no longer belong to a resource.
func (s *vipSet) removeLeftovers() {
	known := s.runners.Addresses()
	swept, err := s.stack.VIPs.Sweep(func(p netip.Prefix) bool { return known[p.Addr()] })
	// An unprivileged agent (had@NAME) sees the VIPs of the member on the same machine, and may not remove
	// them.
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		s.log.Error("failed to remove stale virtual IPs", "err", err)
	}
	for _, h := range swept {
		s.log.Warn("removed a stale virtual IP", "vip", h.Address, "interface", h.Interface)
	}
}

// refreshStatus makes the runner of each VIP query the kernel again.
func (s *vipSet) refreshStatus() {
	for _, r := range s.runners.Active() {
		if r.Resource().ResourcePolicy.Address {
			r.Refresh()
		}
	}
}

// releaseAll closes the filter and removes all VIPs.
func (s *vipSet) releaseAll() {
	if _, err := s.stack.Release(); err != nil {
		s.log.Error("failed to remove virtual IPs", "err", err)
	}
}

// watchKernel wakes the reconcile loop whenever the kernel reports a change of addresses or links, until ctx
// is canceled. For a change of links it calls onLinkChange first.
func (s *vipSet) watchKernel(ctx context.Context, onLinkChange func()) {
	changed := func() {
		s.kernelChanged.Store(true)
		s.waker.Wake()
	}
	recheck := time.AfterFunc(time.Hour, changed) // no event reports that an interface has stayed down
	defer recheck.Stop()
	for ctx.Err() == nil {
		err := s.stack.VIPs.Watch(ctx, func(isLinkEvent bool) {
			if isLinkEvent {
				onLinkChange() // first, so that the failure is not reported over the dead network
			}
			changed()
			recheck.Reset(address.LinkTimeout * 5 / 4)
		})
		if err != nil && ctx.Err() == nil {
			s.log.Warn("failed to watch addresses and interfaces for changes", "err", err)
		}
		clock.Sleep(ctx, time.Second)
	}
}
