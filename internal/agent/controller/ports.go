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
	portsEvery = 30 * time.Second // between two checks of the others' ports
	portsAgain = 3 * time.Second  // the same while one is closed
	portsPause = time.Second      // never sooner
	portsTries = 3                // that must all fail
)

// Ports checks whether this node can open connections to the others. Connections live for weeks, so a firewall that
// drops new ones shows only when one breaks, which is the worst moment.
type Ports struct {
	others func() []string
	dial   func(ctx context.Context, node string) error
	news   func()
	wake   chan struct{}

	mu     sync.Mutex
	closed []string // nodes whose port this node does not reach, sorted
}

// NewPorts tries the ports of others by dial. It calls news, which must not wait, when Unreached has changed.
func NewPorts(others func() []string, dial func(ctx context.Context, node string) error, news func()) *Ports {
	return &Ports{others: others, dial: dial, news: news, wake: make(chan struct{}, 1)}
}

// Kick makes the next check soon.
func (p *Ports) Kick() {
	clock.Wake(p.wake)
}

// Loop checks until ctx ends.
func (p *Ports) Loop(ctx context.Context) {
	timer := time.NewTimer(portsPause)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-p.wake:
		}
		var closed []string
		for _, node := range p.others() {
			if !p.open(ctx, node) {
				closed = append(closed, node)
			}
		}
		slices.Sort(closed)
		p.mu.Lock()
		news := !slices.Equal(p.closed, closed)
		p.closed = closed
		p.mu.Unlock()
		if news {
			p.news()
		}
		if len(closed) > 0 {
			timer.Reset(portsAgain)
		} else {
			timer.Reset(portsEvery)
		}
		clock.Sleep(ctx, portsPause)
	}
}

// open reports whether a node accepts a new connection.
func (p *Ports) open(ctx context.Context, node string) bool {
	for range portsTries {
		if p.dial(ctx, node) == nil || ctx.Err() != nil {
			return true
		}
	}
	return false
}

// Unreached are the nodes whose port this node does not reach, sorted.
func (p *Ports) Unreached() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closed
}

// reachable reports whether a majority of the voters can open connections to a node, by their reports.
func reachable(node string, servers []raft.Server, reports map[string]cluster.Report) bool {
	voters, can := 0, 0
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		if s.Name == node || !slices.Contains(reports[s.Name].UnreachableNodes, node) {
			can++
		}
	}
	return can > voters/2
}

// AbsentWarning begins that of a node whose address the machine does not have any more. Nobody can call it there.
const AbsentWarning = "no interface has "

// PortWarnings names the nodes that are up but accept no connection, and the nodes that report it. Two that do not
// reach each other are named once.
func PortWarnings(st cluster.State, reports map[string]cluster.Report, up func(node string) bool) (out []string) {
	for _, node := range slices.Sorted(maps.Keys(st.Nodes)) {
		if slices.ContainsFunc(reports[node].Warnings, func(w string) bool { return strings.HasPrefix(w, AbsentWarning) }) {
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

// closed holds the nodes that a majority of the voters cannot call.
type closed struct {
	mu    sync.Mutex
	nodes map[string]bool // by this leader's evaluation
	self  time.Time       // when a leader last reported that for this node
}

// note replaces the nodes.
func (c *closed) note(nodes map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = nodes
}

// told reports whether a leader recently named this node: if it is elected by chance, it need not find out again.
func (c *closed) told() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.self) < portsEvery
}

// ReportedClosed implements leases.Leader.
func (c *Controller) ReportedClosed() {
	c.closed.mu.Lock()
	defer c.closed.mu.Unlock()
	c.closed.self = time.Now()
}

// Closed implements leases.Leader.
func (c *Controller) Closed(node string) bool {
	c.closed.mu.Lock()
	defer c.closed.mu.Unlock()
	return c.closed.nodes[node]
}
