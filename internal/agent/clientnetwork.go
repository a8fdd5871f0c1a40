package agent

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/vip"
)

const (
	clientNetworkInterval = 10 * time.Second
	// A network counts as lost after clientNetworkThreshold checks without a response, which follow each other at the
	// shorter clientNetworkRetry. Together they outlast an interruption of 10 seconds (L4).
	clientNetworkRetry     = 4 * time.Second
	clientNetworkThreshold = 4
	neighborTimeout        = 600 * time.Millisecond
)

// neighborProber queries the machines on the network of a VIP. *vip.Announcer implements it.
type neighborProber interface {
	Neighborhood(vip.Spec) (vip.Neighborhood, error)
	Responding(ctx context.Context, n vip.Neighborhood, ips []netip.Addr, wait time.Duration) ([]netip.Addr, error)
}

// clientNetworkMonitor checks that this node reaches some other machine on the network of each VIP. A wrong VLAN or a
// broken uplink leaves the carrier up, and the heartbeats may use another network.
type clientNetworkMonitor struct {
	nodeName string
	state    func() cluster.State
	prober   neighborProber
	onChange func() // called when the result of addToReport changes; must not block

	networks atomic.Pointer[map[clientNetwork][]vip.Spec]
	lost     atomic.Pointer[map[clientNetwork]string] // the name of the interface of each lost network
	history  map[clientNetwork]networkHistory         // only check uses it
}

// clientNetwork identifies the VIPs that share one check.
type clientNetwork struct {
	subnet netip.Prefix
	device string // as configured; usually empty
}

type networkHistory struct {
	responder netip.Addr // the machine that responded last
	misses    int        // consecutive checks without a response
}

// configure selects the networks of the groups that this node can own. A VIP without ARP has no network whose
// machines this node could query, so neither this monitor nor resolutionMonitor checks it.
func (m *clientNetworkMonitor) configure(c config.Cluster) {
	networks := map[clientNetwork][]vip.Spec{}
	for _, g := range c.Groups {
		for _, r := range g.EssentialResources() {
			if r.Spec.Address.IsValid() && !r.Spec.NoARP && g.IsPossibleOwner(m.nodeName) {
				key := clientNetwork{subnet: r.Spec.Address.Masked(), device: r.Spec.Interface}
				networks[key] = append(networks[key],
					vip.Spec{Group: g.Name, Resource: r.Name, Address: r.Spec.Address, Interface: r.Spec.Interface})
			}
		}
	}
	m.networks.Store(&networks)
}

// run checks the networks periodically until ctx is canceled.
func (m *clientNetworkMonitor) run(ctx context.Context) {
	for wait := clientNetworkRetry; clock.Sleep(ctx, wait); {
		wait = m.check(ctx)
	}
}

// check checks each network once, and returns the time until the next check.
func (m *clientNetworkMonitor) check(ctx context.Context) (wait time.Duration) {
	wait = clientNetworkInterval
	history := map[clientNetwork]networkHistory{}
	lost := map[clientNetwork]string{}
	for key, specs := range loadMap(&m.networks) {
		neighborhood, err := m.prober.Neighborhood(specs[0])
		if err != nil {
			continue // The driver of the VIP reports a missing interface.
		}
		h := m.probe(ctx, neighborhood, specs, m.history[key])
		history[key] = h
		if h.misses > 0 {
			wait = clientNetworkRetry
		}
		if h.misses >= clientNetworkThreshold {
			lost[key] = neighborhood.Link.Name
		}
	}
	m.history = history
	if !maps.Equal(lost, loadMap(&m.lost)) {
		m.lost.Store(&lost)
		m.onChange()
	}
	return wait
}

// probe queries the machine that responded last, and the others only if that fails. Silence counts only if a gateway or
// an owner must have responded, because any other machine may simply have been switched off.
func (m *clientNetworkMonitor) probe(ctx context.Context, n vip.Neighborhood, specs []vip.Spec,
	h networkHistory) networkHistory {
	var previous []netip.Addr
	if h.responder.IsValid() {
		previous = []netip.Addr{h.responder}
	}
	expected := slices.Concat(n.Gateways, m.vipOfOtherNode(specs))
	for _, ips := range [][]netip.Addr{previous, slices.Concat(expected, n.Cached)} {
		responding, err := m.prober.Responding(ctx, n, ips, neighborTimeout)
		if len(responding) > 0 {
			return networkHistory{responder: responding[0]}
		}
		if err != nil {
			return h
		}
	}
	if len(expected) > 0 {
		h.misses++
	}
	return h
}

// vipOfOtherNode returns one of the VIPs for which another node should respond now, or nil.
func (m *clientNetworkMonitor) vipOfOtherNode(specs []vip.Spec) []netip.Addr {
	st := m.state()
	for _, policy := range st.Policy.Groups {
		g := st.Groups[policy.Name]
		isElsewhere := g.Phase == cluster.PhaseOwned && g.Owner != m.nodeName && g.Drain == nil
		// The VIP may wait for a service that is starting.
		hasStarted := g.Recovery.HasRun || !slices.ContainsFunc(policy.Resources, policy.IsColdService)
		if !isElsewhere || !hasStarted || len(g.OfflineResources) > 0 || g.ManualRestart.IsActive() || st.IsGroupDown(policy.Name) {
			continue
		}
		if i := slices.IndexFunc(specs, func(s vip.Spec) bool { return s.Group == policy.Name }); i >= 0 {
			return []netip.Addr{specs[i].Address.Addr()}
		}
	}
	return nil
}

// reachableVIPs returns the VIPs on the networks that are not lost, sorted by address.
func (m *clientNetworkMonitor) reachableVIPs() (specs []vip.Spec) {
	lost := loadMap(&m.lost)
	for key, vips := range loadMap(&m.networks) {
		if _, isLost := lost[key]; !isLost {
			specs = append(specs, vips...)
		}
	}
	slices.SortFunc(specs, func(a, b vip.Spec) int { return a.Address.Addr().Compare(b.Address.Addr()) })
	return specs
}

// isClientLinkDown queries the kernel for the result of isLinkDown.
func (n *Node) isClientLinkDown() bool {
	links, err := n.stack.VIPs.Snapshot()
	return err == nil && n.clientNet.isLinkDown(links.Resolve)
}

// isLinkDown reports whether every group that has VIPs needs an interface that is missing or has no carrier. Unlike the
// periodic check, it has no delay.
func (m *clientNetworkMonitor) isLinkDown(resolve func(vip.Spec) (vip.Link, error)) bool {
	groups, cutOff := map[string]bool{}, map[string]bool{}
	for _, specs := range loadMap(&m.networks) {
		link, err := resolve(specs[0])
		isDown := errors.Is(err, vip.ErrNoInterface) || err == nil && !(link.Up && link.Carrier)
		for _, s := range specs {
			groups[s.Group] = true
			if isDown {
				cutOff[s.Group] = true
			}
		}
	}
	return len(groups) > 0 && len(cutOff) == len(groups)
}

// addToReport marks the groups that have a VIP on a lost network.
func (m *clientNetworkMonitor) addToReport(r *cluster.Report) {
	networks := loadMap(&m.networks)
	for key, device := range loadMap(&m.lost) {
		for _, s := range networks[key] {
			g, ok := r.Groups[s.Group]
			// Of several lost networks, the same one must be reported each time.
			if ok && (g.FailedCheck.IsZero() || s.Resource < g.FailedCheck.Resource) {
				g.FailedCheck = cluster.Obstacle{Resource: s.Resource, Why: catalog.New(catalog.CheckNetworkLost, "interface", device)}
				r.Groups[s.Group] = g
			}
		}
	}
}

// loadMap returns the map that p points to, or nil.
func loadMap[K comparable, V any](p *atomic.Pointer[map[K]V]) map[K]V {
	if m := p.Load(); m != nil {
		return *m
	}
	return nil
}
