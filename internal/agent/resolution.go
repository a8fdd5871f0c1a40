package agent

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/peer/transport"
	"hacluster/vip"
)

const (
	resolutionInterval = 2 * time.Second
	// A VIP counts as unresolved after resolutionThreshold consecutive failures that last resolutionDelay. The delay
	// outlasts a tolerated pause (L4), and gives clientNetworkMonitor time to find that this node's own network is lost.
	resolutionThreshold = 5
	resolutionDelay     = 35 * time.Second
)

// ownerMACsRPC returns the MAC addresses of a node if the node holds the given VIP, and none otherwise. All of them are
// returned, because a bond or a second interface may reply for the VIP.
var ownerMACsRPC = transport.Method[netip.Prefix, []string]{Name: "owner-macs"}

func (n *Node) handleOwnerMACs(_ context.Context, _ string, address netip.Prefix) (macs []string, err error) {
	snapshot, err := n.stack.VIPs.Snapshot()
	if err != nil {
		return nil, err
	}
	link, err := snapshot.HeldLink(vip.Spec{Address: address})
	if err != nil || link.NoARP || !link.Carrier || !n.hasLease() {
		return nil, nil // Other incidents describe these cases.
	}
	for _, mac := range slices.Sorted(maps.Keys(snapshot.MACs())) {
		macs = append(macs, net.HardwareAddr(mac).String())
	}
	return macs, nil
}

// queryOwnerMACs calls ownerMACsRPC. It returns nil if the owner does not respond.
func (n *Node) queryOwnerMACs(ctx context.Context, owner string, s vip.Spec) []string {
	macs, _ := transport.Call(ctx, n.network.Links, owner, ownerMACsRPC, s.Address, resolutionInterval)
	return macs
}

// resolutionMonitor confirms once in each epoch that the VIPs of other nodes resolve to a MAC address of their owner.
// It only reports. No placement decision depends on it.
type resolutionMonitor struct {
	nodeName string
	clock    clock.Clock
	log      *slog.Logger
	state    func() cluster.State
	// vips returns the VIPs that this node could own, except those on a network that it has lost.
	vips      func() []vip.Spec
	ownerMACs func(ctx context.Context, owner string, s vip.Spec) []string
	lookup    func(context.Context, vip.Spec, time.Duration) (net.HardwareAddr, error)
	onChange  func() // called when the result of Conditions changes; must not block

	history    map[vip.Spec]resolution // only check uses it
	conditions atomic.Pointer[[]incident.Condition]
}

// resolution is what this node has observed about one VIP in one epoch.
type resolution struct {
	epoch        uint64
	confirmed    bool
	failures     int // consecutive
	failingSince time.Time
	otherMAC     string // the first machine that replied instead of the owner, if any
}

// run checks the VIPs periodically until ctx is canceled.
func (m *resolutionMonitor) run(ctx context.Context) {
	for clock.Sleep(ctx, resolutionInterval) {
		m.check(ctx)
	}
}

// check looks up each VIP that is not confirmed yet, and updates the conditions.
func (m *resolutionMonitor) check(ctx context.Context) {
	history := map[vip.Spec]resolution{}
	var conditions []incident.Condition
	for _, s := range m.vips() {
		st := m.state()
		if confirmingNode(st, s.Group) != m.nodeName {
			continue
		}
		g := st.Groups[s.Group]
		r := m.history[s]
		if r.epoch != g.Epoch {
			r = resolution{epoch: g.Epoch}
		}
		if !r.confirmed {
			r = m.observe(ctx, s, g.Owner, r)
		}
		history[s] = r
		delay := max(resolutionDelay, 2*st.Policy.PauseTolerance)
		if r.failures >= resolutionThreshold && m.clock().Sub(r.failingSince) >= delay {
			conditions = append(conditions, incident.New(catalog.VIPUnresolved,
				incident.Subject{Group: s.Group, Resource: s.Resource},
				"address", s.Address.Addr(), "owner", g.Owner, "mac", r.otherMAC))
		}
	}
	m.history = history
	if !slices.EqualFunc(conditions, m.Conditions(), incident.Condition.Equal) {
		m.conditions.Store(&conditions)
		m.onChange()
	}
}

// observe looks up a VIP once. A failure counts only while the owner responds and holds the VIP, so an owner that is
// paused or still starting its services causes none.
func (m *resolutionMonitor) observe(ctx context.Context, s vip.Spec, owner string, r resolution) resolution {
	expected := m.ownerMACs(ctx, owner, s)
	if len(expected) == 0 {
		return resolution{epoch: r.epoch}
	}
	mac, err := m.lookup(ctx, s, neighborTimeout)
	if err != nil {
		return resolution{epoch: r.epoch}
	}
	if mac != nil && slices.Contains(expected, mac.String()) {
		m.log.Info("virtual IP resolves to its owner", "vip", s.Address, "owner", owner, "mac", mac.String())
		return resolution{epoch: r.epoch, confirmed: true}
	}
	if r.failures == 0 {
		r.failingSince = m.clock()
	}
	r.failures++
	if r.otherMAC == "" {
		r.otherMAC = mac.String()
	}
	return r
}

// confirmingNode returns the member that checks the VIPs of a group now, or "". It is a single node, so that one problem
// causes one incident. It is never a witness, which may be behind a router.
func confirmingNode(st cluster.State, group string) string {
	g := st.Groups[group]
	policy, exists := st.Policy.Group(group)
	// During a drain, the previous owner still has the VIP.
	if !exists || g.Phase != cluster.PhaseOwned || g.Offline || g.Drain != nil {
		return ""
	}
	for _, node := range st.PossibleOwners(policy) {
		if node != g.Owner && !st.Nodes[node].Lost {
			return node
		}
	}
	return ""
}

// Conditions returns the VIPs that do not resolve to their owner. The caller must not modify the result.
func (m *resolutionMonitor) Conditions() []incident.Condition {
	if conditions := m.conditions.Load(); conditions != nil {
		return *conditions
	}
	return nil
}
