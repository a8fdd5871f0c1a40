package members

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/clock"
	"hacluster/internal/netutil"
	"hacluster/internal/transport"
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
	localIPs  []netip.Addr                                // of this node, by had.toml
	Others    func() []string                             // nodes
	Addresses func(node string) []string                  // HOST:PORT
	Used      func(node string) string                    // the one in use, or where it calls from; empty: no answer
	Ask       func(ctx context.Context, way string) error // NODE@HOST:PORT
	Keep      func(ways map[string]bool)                  // ends the connections to all others
	onChange  func()                                      // Warnings have changed; must not wait

	failures    map[string]int // failures in a row of the addresses that have answered; of the loop only
	mu          sync.Mutex
	unreachable []string     // sorted
	absent      []netip.Addr // those of Own that are on no interface
}

// newSpares watches the addresses of the nodes that n is connected to.
func newSpares(n *Network) *RedundancyMonitor {
	known := n.cfg.Directory
	return &RedundancyMonitor{localIPs: known.IPs, Others: known.OtherNodes, Addresses: known.RecordedAddresses, onChange: n.cfg.OnChange,
		Keep: n.Alternates.Keep,
		Used: func(node string) string {
			if c := n.Links.Conn(node); c != nil {
				return c.RemoteAddr().String()
			}
			return ""
		},
		Ask: func(ctx context.Context, route string) error {
			_, err := transport.Ask(ctx, n.Alternates, route, helloRPC, struct{}{}, rpcTimeout)
			return err
		}}
}

// Run checks the addresses periodically until ctx is canceled.
func (s *RedundancyMonitor) Run(ctx context.Context) {
	for clock.Sleep(ctx, redundancyCheckInterval) {
		s.check(ctx)
	}
}

// check asks every other node at each address that is not in use.
func (s *RedundancyMonitor) check(ctx context.Context) {
	was, silent := s.failures, []string(nil)
	s.failures = map[string]int{}
	routes := map[string]bool{}
	for _, node := range s.Others() {
		used, addresses := s.Used(node), s.Addresses(node)
		if len(addresses) < 2 {
			continue
		}
		some, dead := false, []string(nil)
		for _, a := range addresses {
			route := node + "@" + a
			routes[route] = true
			failures, answered := was[route]
			switch {
			case used == "": // the node is away, which says nothing about a network
				failures = 0
			case a == used || s.Ask(ctx, route) == nil:
				failures, answered, some = 0, true, true
			default:
				failures++
			}
			if !answered {
				continue
			}
			if s.failures[route] = failures; failures >= routeFailureThreshold {
				dead = append(dead, route)
			}
		}
		if some { // else no network is out: its port is closed, and it calls the others; see controller.Ports
			silent = append(silent, dead...)
		}
	}
	s.Keep(routes)
	slices.Sort(silent)
	absent := netutil.MissingAddresses(s.localIPs)
	s.mu.Lock()
	news := !slices.Equal(s.unreachable, silent) || !slices.Equal(s.absent, absent)
	s.unreachable, s.absent = silent, absent
	s.mu.Unlock()
	if news && ctx.Err() == nil {
		s.onChange()
	}
}

// Warnings describes the addresses that this node has lost, and those at which other nodes no longer respond.
func (s *RedundancyMonitor) Warnings() (out []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.absent) > 0 {
		out = append(out, controller.AbsentWarning+joinAddresses(s.absent)+", at which the others call this node: if the "+
			"machine got another address, write that to `addresses` in had.toml and restart had; else give it back")
	}
	var where []string
	for i, route := range s.unreachable {
		if i == maxRoutesInWarning {
			where = append(where, fmt.Sprintf("%d more", len(s.unreachable)-i))
			break
		}
		node, addr, _ := strings.Cut(route, "@")
		where = append(where, node+" at "+addr)
	}
	if len(where) == 0 {
		return out
	}
	return append(out, "one network is out: no answer from "+strings.Join(where, ", ")+"; look at its cables, "+
		"its switch and these addresses: when the other network fails, too, nodes lose each other")
}
