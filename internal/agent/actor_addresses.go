package agent

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"hacluster/internal/agent/address"
	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/runner"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/reconcile"
	"hacluster/resources"
	"hacluster/vip"
	"hacluster/vip/conns"
	"hacluster/vip/stack"
)

// floating is a floating address of this node, with the handling of its connections.
type floating struct {
	*address.Address
	conns *address.Connections
}

// AddressConfig of Addresses. All fields are required.
type AddressConfig struct {
	Node    string       // this one
	IPs     []netip.Addr // of this node, at which it listens
	Clock   clock.Clock
	Log     *slog.Logger
	State   func() cluster.State
	Timing  func() lease.Timing
	Stack   *stack.Stack
	Gate    *address.KeeperOfGate
	Leases  *heartbeat.Keeper
	Tickles *address.Teller
	Record  func(cluster.Step) // writes to the cluster's history
	Wake    func()             // of the act loop
	Go      func(func())       // starts a goroutine that the node waits for when it ends
}

// Addresses are the floating addresses of this node, with the handling of their connections.
type Addresses struct {
	AddressConfig

	runners *runner.Set // has them as resources
	keeper  address.Keeper
	limiter address.Limiter
	addRate *rate.Limiter
	readied map[string]uint64   // group -> epoch whose connections this node will forward; only the act loop uses it
	muted   map[netip.Addr]bool // see mute; only the act loop uses it
	changed atomic.Bool         // the kernel reported a change of addresses or links
	returns uint64              // leases.Keeper.Returns in the previous round; only the act loop uses it

	kept atomic.Pointer[[]floating] // in the newest round, for those outside of the act loop

	announceRate *rate.Limiter // limits AnnounceAgain
}

// NewAddresses makes no address yet: see Driver.
func NewAddresses(c AddressConfig) *Addresses {
	return &Addresses{AddressConfig: c, limiter: address.NewLimiter(), addRate: address.NewAddRate(),
		readied: map[string]uint64{}, announceRate: rate.NewLimiter(rate.Every(time.Second), 1),
		keeper: address.Keeper{VIPs: c.Stack.VIPs, Gate: c.Gate, Clock: c.Clock, Log: c.Log, Go: c.Go}}
}

// Driver makes the driver of a floating address.
func (s *Addresses) Driver(group string, r runner.Address) resources.Driver {
	spec := vip.Spec{Group: group, Resource: r.Name, Address: r.Spec.Address, Interface: r.Spec.Interface}
	log := s.Log.With("group", group, "resource", r.Name)
	conns := address.NewOfDrain(address.ConfigOfDrain{Spec: spec, VIPs: s.Stack.VIPs, Gate: s.Gate, Forwards: s.Stack.Forwards,
		Conns: s.Stack.Conns, Node: s.Node, Clock: s.Clock, Log: log, Wake: s.Wake,
		Plan: func() (cluster.GroupState, bool) { return s.plan(group) }})
	c := address.Config{Spec: spec, VIPs: s.Stack.VIPs, ARP: s.Stack.ARP, Gate: s.Gate, Clock: s.Clock, Log: log,
		Wake: s.Wake, CarrierDelay: func() time.Duration { return s.Timing().CarrierDelay() },
		Lease:  address.Lease{Until: s.Leases.Until, Fresh: s.Leases.Fresh, Proven: s.Leases.Proven},
		Record: s.Record, Limiter: s.limiter, Possible: r.Possible, Born: r.Born, Drain: conns,
		AddRate: s.addRate, Own: slices.Contains(s.IPs, r.Spec.Address.Addr())}
	//safeguard:tickle-switched-on
	if r.Spec.Tickle {
		c.Tickle = address.NewClients(address.ClientsConfig{Spec: spec, VIPs: s.Stack.VIPs, Conns: s.Stack.Conns, Gate: s.Gate,
			Until: s.Leases.Until, Clock: s.Clock, Log: log, Lost: s.Tickles.Lost})
	}
	return floating{address.New(c), conns}
}

// all are the addresses of the configuration in force, online or not.
func (s *Addresses) all() (out []floating) {
	for _, r := range s.runners.All() {
		if a, ok := r.Driver.(floating); ok {
			out = append(out, a)
		}
	}
	return out
}

// plan is the state of a group with the plan in force for its connections; known is false while this node's copy
// of it may be old.
func (s *Addresses) plan(group string) (gs cluster.GroupState, known bool) {
	st := s.State()
	known, _ = s.Leases.CaughtUp()
	return address.Planned(&st, group), known
}

// readyDrains sets up the forwarding tables while the old owner of a group is still releasing it to this node.
func (s *Addresses) readyDrains(st cluster.State) {
	// order-free: each group once
	for name, gs := range st.Groups {
		if d := gs.Drain; d == nil || gs.Phase != cluster.PhaseReleasing || d.To != s.Node || s.readied[name] == gs.Epoch {
			continue
		}
		s.readied[name] = gs.Epoch
		s.Go(func() {
			if err := s.Stack.Forwards.Ready(); err != nil {
				s.Log.Warn("setting up the forwarding of connections", "err", err)
			}
		})
	}
}

// keep is the part of the floating addresses in a round of the act loop. It returns when the next round is due, and the
// fronts of the gate.
func (s *Addresses) keep(st cluster.State, local reconcile.Local,
	released map[string]uint64) (time.Time, []address.Front) {
	var all []address.Kept
	var told []vip.Spec
	s.kept.Store(new(s.all()))
	for _, old := range s.runners.Retiring() {
		if a, ok := old.Driver.(floating); ok {
			all = append(all, address.Kept{Address: a.Address})
		}
	}
	for _, r := range s.runners.All() {
		a, ok := r.Driver.(floating)
		if !ok {
			continue
		}
		group, resource := a.Spec.Group, a.Spec.Resource
		gs := st.Groups[group]
		leased := local.Leased[group]
		owned := gs.Owner == s.Node && gs.Phase == cluster.PhaseOwned
		a.Miss(local.Resources[group][resource].State, owned, leased)
		mine := owned && released[group] < gs.Epoch
		all = append(all, address.Kept{Address: a.Address, Runner: r, Leased: leased, Mine: mine,
			Wanted: mine && !gs.Offline && !gs.ResourceOffline(resource, s.Node)})
		if a.Tickle != nil {
			told = append(told, a.Spec)
		}
	}
	s.announceAfterReturn()
	s.Tickles.Follow(st, local, told)
	//safeguard:expired-unmuted
	s.mute(all, local.Gated)
	return s.keeper.Keep(all)
}

// announceAfterReturn announces the addresses again when a member is back. If its clock was stopped, it has answered
// for them until now, and clients may have learned its hardware address.
func (s *Addresses) announceAfterReturn() {
	returns := s.Leases.Returns()
	if returns == s.returns {
		return
	}
	s.returns = returns
	for _, a := range s.all() {
		a.AnnounceAgain()
	}
}

// AnnounceAgain restarts the announcements of the addresses that this node holds, at most once per second. The series
// lasts several seconds, so it also covers the calls that are ignored. Any goroutine may call it.
func (s *Addresses) AnnounceAgain() {
	if kept := s.kept.Load(); kept != nil && s.announceRate.Allow() {
		for _, a := range *kept {
			a.AnnounceAgain()
		}
	}
}

// mute keeps silent the addresses that wait behind the gate for the next lease, also if somebody flushes the packet
// rules: another node may serve them by now (S1). That ends with the address, or before the gate opens again.
func (s *Addresses) mute(all []address.Kept, gated bool) {
	now, stays := s.Clock(), map[netip.Addr]bool{}
	var err error
	for _, k := range all {
		addr := k.Spec.Address.Addr()
		if waits := s.muted[addr] || gated && k.Mine && !k.Leased.IsZero(); !waits || k.Leased.After(now) {
			continue
		}
		if gone := k.Runner != nil && !k.Local().Running && !k.Lingers(); gone {
			continue
		}
		if !s.muted[addr] && err == nil { // an old kernel would refuse each of them
			if s.Leases.Remaining() > 0 { // the lease is back: muting hundreds of addresses would delay their return
				continue
			}
			if err = s.Stack.Forwards.Mute(addr, conns.Expiry, 2*address.Backup); err != nil {
				s.Log.Warn("do not flush the packet rules while this node has no lease", "vip", addr, "err", err)
			}
		}
		stays[addr] = true
	}
	for addr := range s.muted {
		if !stays[addr] {
			s.Stack.Forwards.Unmute(addr, conns.Expiry)
		}
	}
	s.muted = stays
}

// report adds the state of drains to a report: how others reach this node, and which connections finish here.
func (s *Addresses) report(report cluster.Report) {
	forwards := s.Gate.Binds() && s.Stack.Forwards.Supported() == nil
	for _, a := range s.all() {
		g, ok := report.Groups[a.Spec.Group]
		if !ok {
			continue
		}
		if p := a.Peer(); forwards && p != "" {
			if g.Links == nil {
				g.Links = map[string]string{}
			}
			g.Links[a.Spec.Resource] = p
		}
		if r := a.conns.Report(); r != nil {
			g.Drain = address.Sum(g.Drain, *r)
		}
		report.Groups[a.Spec.Group] = g
	}
}

// CutDrains resets the connections that still finish on this node. Any goroutine may call it.
func (s *Addresses) CutDrains() {
	if kept := s.kept.Load(); kept != nil {
		for _, a := range *kept {
			a.conns.Cut()
		}
	}
}

// gaveUp reports whether this agent removed a floating address itself when the supervisor did.
func (s *Addresses) gaveUp(addr netip.Addr, at time.Time) bool {
	return slices.ContainsFunc(s.all(), func(a floating) bool { return a.GaveUp(addr, at) })
}

// sweep removes addresses that carry our mark and belong to no resource of this node.
func (s *Addresses) sweep() {
	known := s.runners.Addresses()
	swept, err := s.Stack.VIPs.Sweep(func(p netip.Prefix) bool { return known[p.Addr()] })
	// An agent that may not change the network, had@NAME, sees the addresses of the member on its machine.
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		s.Log.Error("removing leftover addresses", "err", err)
	}
	for _, h := range swept {
		s.Log.Warn("removed a leftover address", "vip", h.Address, "interface", h.Interface)
	}
}

// ask makes the runners ask the kernel about every floating address.
func (s *Addresses) ask() {
	for _, r := range s.runners.All() {
		if r.Resource.ResourcePolicy.Address {
			r.Ask()
		}
	}
}

// Drop closes the gate and removes all addresses.
func (s *Addresses) Drop() {
	if _, err := s.Stack.Release(); err != nil {
		s.Log.Error("removing addresses", "err", err)
	}
}

// Watch asks the kernel about the addresses again after each of its events, and calls links after those of interfaces.
func (s *Addresses) Watch(ctx context.Context, links func()) {
	changed := func() {
		s.changed.Store(true)
		s.Wake()
	}
	again := time.AfterFunc(time.Hour, changed) // no event tells that an interface has stayed away
	defer again.Stop()
	for ctx.Err() == nil {
		err := s.Stack.VIPs.Watch(ctx, func(l bool) {
			if l {
				links() // first: the report of the failure must not be sent into a dead network
			}
			changed()
			again.Reset(address.LinkPatience * 5 / 4)
		})
		if err != nil && ctx.Err() == nil {
			s.Log.Warn("watching addresses and links", "err", err)
		}
		clock.Sleep(ctx, time.Second)
	}
}
