package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/raft"
)

const (
	portCheckInterval    = 30 * time.Second // between two checks of the others' ports
	portRecheckInterval  = 3 * time.Second  // the same while one is closed
	minPortCheckInterval = time.Second      // never sooner
	portCheckAttempts    = 3                // that must all fail
)

// PortChecker checks whether this node can open connections to the others. Connections live for weeks, so a firewall that
// drops new ones shows only when one breaks, which is the worst moment.
type PortChecker struct {
	directory Directory
	network   Network
	onChange  func()
	wake      chan struct{}

	mu          sync.Mutex
	unreachable []string // nodes whose port this node does not reach, sorted
}

// NewPortChecker tries the ports of others by dial. It calls news, which must not wait, when Unreached has changed.
func NewPortChecker(directory Directory, network Network, onChange func()) *PortChecker {
	return &PortChecker{directory: directory, network: network, onChange: onChange, wake: make(chan struct{}, 1)}
}

// Kick makes the next check soon.
func (p *PortChecker) Kick() {
	clock.Wake(p.wake)
}

// Run checks until ctx ends.
func (p *PortChecker) Run(ctx context.Context) {
	timer := time.NewTimer(minPortCheckInterval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-p.wake:
		}
		var unreachable []string
		for _, node := range p.directory.OtherNodes() {
			if !p.canConnect(ctx, node) {
				unreachable = append(unreachable, node)
			}
		}
		slices.Sort(unreachable)
		p.mu.Lock()
		changed := !slices.Equal(p.unreachable, unreachable)
		p.unreachable = unreachable
		p.mu.Unlock()
		if changed {
			p.onChange()
		}
		if len(unreachable) > 0 {
			timer.Reset(portRecheckInterval)
		} else {
			timer.Reset(portCheckInterval)
		}
		clock.Sleep(ctx, minPortCheckInterval)
	}
}

// canConnect reports whether a node accepts a new connection.
func (p *PortChecker) canConnect(ctx context.Context, node string) bool {
	for range portCheckAttempts {
		if p.network.CheckPort(ctx, node) == nil || ctx.Err() != nil {
			return true
		}
	}
	return false
}

// Unreachable are the nodes whose port this node does not reach, sorted.
func (p *PortChecker) Unreachable() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unreachable
}

// isReachableByQuorum reports whether a majority of the voters can open connections to a node, by their reports.
func isReachableByQuorum(node string, servers []raft.Server, reports map[string]cluster.Report) bool {
	voters, connecting := 0, 0
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		if s.Name == node || !slices.Contains(reports[s.Name].UnreachableNodes, node) {
			connecting++
		}
	}
	return connecting > voters/2
}

// MissingAddressPrefix begins that of a node whose address the machine does not have any more. Nobody can call it there.
const MissingAddressPrefix = "no interface has "

// PortWarnings names the nodes that are up but accept no connection, and the nodes that report it. Two that do not
// reach each other are named once.
func PortWarnings(st cluster.State, reports map[string]cluster.Report, up func(node string) bool) (out []string) {
	for _, node := range slices.Sorted(maps.Keys(st.Nodes)) {
		if slices.ContainsFunc(reports[node].Warnings, func(w string) bool { return strings.HasPrefix(w, MissingAddressPrefix) }) {
			continue // no firewall is to blame
		}
		var from []string
		for _, other := range slices.Sorted(maps.Keys(reports)) {
			switch there := slices.Contains(reports[node].UnreachableNodes, other); {
			case !up(node) || !up(other) || !slices.Contains(reports[other].UnreachableNodes, node):
			case !there:
				from = append(from, other)
			case node < other:
				out = append(out, fmt.Sprintf("%s: it and %s do not reach each other: look at the network and the firewalls "+
					"between them; until then another node carries their messages", node, other))
			}
		}
		if len(from) > 0 {
			out = append(out, fmt.Sprintf("%s: new connections from %s to %s (tcp) do not get through, "+
				"older ones do: allow them in the firewall of %s, or restart had there if its address has changed",
				node, strings.Join(from, " and "), strings.Join(st.Nodes[node].Addresses, " and "), node))
		}
	}
	return out
}

// unreachableNodes holds the nodes that a majority of the voters cannot call.
type unreachableNodes struct {
	mu             sync.Mutex
	nodes          map[string]bool // by this leader's evaluation
	selfReportedAt time.Time       // when a leader last reported that for this node
}

// set replaces the nodes.
func (c *unreachableNodes) set(nodes map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = nodes
}

// wasSelfReported reports whether a leader recently named this node: if it is elected by chance, it need not find out again.
func (c *unreachableNodes) wasSelfReported() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.selfReportedAt) < portCheckInterval
}

// ReportedClosed implements leases.Leader.
func (c *Controller) ReportedClosed() {
	c.unreachable.mu.Lock()
	defer c.unreachable.mu.Unlock()
	c.unreachable.selfReportedAt = time.Now()
}

// Closed implements leases.Leader.
func (c *Controller) Closed(node string) bool {
	c.unreachable.mu.Lock()
	defer c.unreachable.mu.Unlock()
	return c.unreachable.nodes[node]
}
