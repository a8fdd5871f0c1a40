package members

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/netutil"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

const (
	redundancyCheckInterval = 5 * time.Second
	routeFailureThreshold   = 3 // consecutive failures before a warning
	maxRoutesInWarning      = 4
)

// RedundancyMonitor warns when another node responds at only some of its addresses, or when this node has
// lost an address. The cluster continues over the remaining network, so the failure would otherwise go
// unnoticed until that network fails, too.
//
// An address is monitored only after it has responded once, because a direct cable between two nodes is never
// reachable from a third one.
type RedundancyMonitor struct {
	network  routeProber
	localIPs []netip.Addr // this node's addresses in had.toml
	onChange func()       // called when Conditions changes; must not block

	// failures counts consecutive failures for each route that has ever responded. Only check uses it.
	failures map[string]int

	mu          sync.Mutex
	unreachable []string     // sorted routes that no longer respond
	absent      []netip.Addr // local addresses that no interface has
}

// routeProber is the part of Network that RedundancyMonitor uses. A route has the form NODE@HOST:PORT.
type routeProber interface {
	peerAddresses() map[string][]string
	activeAddress(node string) string
	pingRoute(ctx context.Context, route string) error
	retainRoutes(routes map[string]bool)
}

// Run checks the addresses periodically until ctx is canceled.
func (m *RedundancyMonitor) Run(ctx context.Context) {
	for clock.Sleep(ctx, redundancyCheckInterval) {
		m.check(ctx)
	}
}

// check tests the routes to all nodes that have several addresses, and this node's own addresses.
func (m *RedundancyMonitor) check(ctx context.Context) {
	var unreachable []string
	routes := map[string]bool{}
	for node, addresses := range m.network.peerAddresses() { // order-free: sorted below
		if len(addresses) < 2 {
			continue
		}
		for _, addr := range addresses {
			routes[node+"@"+addr] = true
		}
		unreachable = append(unreachable, m.checkNode(ctx, node, addresses)...)
	}
	maps.DeleteFunc(m.failures, func(route string, _ int) bool { return !routes[route] })
	m.network.retainRoutes(routes)
	slices.Sort(unreachable)
	absent := netutil.MissingAddresses(m.localIPs)

	m.mu.Lock()
	changed := !slices.Equal(m.unreachable, unreachable) || !slices.Equal(m.absent, absent)
	m.unreachable, m.absent = unreachable, absent
	m.mu.Unlock()
	if changed && ctx.Err() == nil {
		m.onChange()
	}
}

// checkNode pings a node at each address that is not in use, and returns the routes that deserve a warning.
func (m *RedundancyMonitor) checkNode(ctx context.Context, node string, addresses []string) (unreachable []string) {
	if m.failures == nil {
		m.failures = map[string]int{}
	}
	active := m.network.activeAddress(node)
	anyResponded := false
	for _, addr := range addresses {
		route := node + "@" + addr
		_, monitored := m.failures[route]
		if active == "" { // the node is down, which says nothing about a network
			if monitored {
				m.failures[route] = 0
			}
			continue
		}
		responded := addr == active || m.network.pingRoute(ctx, route) == nil
		if responded {
			anyResponded = true
			m.failures[route] = 0
		} else if monitored {
			m.failures[route]++
		}
		if m.failures[route] >= routeFailureThreshold {
			unreachable = append(unreachable, route)
		}
	}
	if !anyResponded {
		return nil // the node's port is blocked on all networks, which has its own warning
	}
	return unreachable
}

// Conditions describes the addresses that this node has lost, and those at which other nodes no longer respond.
func (m *RedundancyMonitor) Conditions() (out []incident.Condition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.absent) > 0 {
		out = append(out, incident.New(catalog.NodeAddressMissing, incident.Subject{}, "addresses", joinAddresses(m.absent)))
	}
	var where []string
	for i, route := range m.unreachable {
		if i == maxRoutesInWarning {
			where = append(where, fmt.Sprintf("%d more", len(m.unreachable)-i))
			break
		}
		node, addr, _ := strings.Cut(route, "@")
		where = append(where, node+" at "+addr)
	}
	if len(where) == 0 {
		return out
	}
	return append(out, incident.New(catalog.NetworkDegraded, incident.Subject{}, "peers", where))
}
