package controller

import (
	"context"
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/raft"
)

const (
	portCheckInterval    = 30 * time.Second
	portRecheckInterval  = 3 * time.Second // replaces portCheckInterval while a node is unreachable
	minPortCheckInterval = time.Second     // limits the rate of TriggerCheck
	portCheckAttempts    = 3               // A node is unreachable if all attempts fail.
)

// PortChecker checks whether this node can open new connections to the others. Connections last for weeks, so
// a firewall that drops new ones would otherwise go unnoticed until a failure requires one.
type PortChecker struct {
	directory Directory
	network   Network
	onChange  func()
	wake      chan struct{}

	mu          sync.Mutex
	unreachable []string // sorted node names
}

// NewPortChecker returns a checker that calls onChange when the result of Unreachable changes. onChange must
// not block.
func NewPortChecker(directory Directory, network Network, onChange func()) *PortChecker {
	return &PortChecker{directory: directory, network: network, onChange: onChange, wake: make(chan struct{}, 1)}
}

// TriggerCheck makes Run check the ports before the interval has passed. It never blocks.
func (p *PortChecker) TriggerCheck() {
	clock.Wake(p.wake)
}

// Run checks the ports periodically until ctx is canceled.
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

// canConnect reports whether a node accepts a new connection. A canceled check counts as a success.
func (p *PortChecker) canConnect(ctx context.Context, node string) bool {
	for range portCheckAttempts {
		if p.network.CheckPort(ctx, node) == nil || ctx.Err() != nil {
			return true
		}
	}
	return false
}

// Unreachable returns the sorted names of the nodes to which this node cannot connect.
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

// unreachableNodes holds the nodes to which a quorum cannot connect.
type unreachableNodes struct {
	mu             sync.Mutex
	nodes          map[string]bool // as evaluated while this node is the leader
	selfReportedAt time.Time       // when a leader last found this node unreachable
}

func (n *unreachableNodes) set(nodes map[string]bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.nodes = nodes
}

// wasSelfReported reports whether a leader recently found this node unreachable. If this node is then
// elected, it can transfer the leadership without finding that out again.
func (n *unreachableNodes) wasSelfReported() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Since(n.selfReportedAt) < portCheckInterval
}

// MarkSelfUnreachable records that a leader found that a quorum cannot connect to this node. It implements
// heartbeat.Leader.
func (c *Controller) MarkSelfUnreachable() {
	c.unreachable.mu.Lock()
	defer c.unreachable.mu.Unlock()
	c.unreachable.selfReportedAt = time.Now()
}

// IsUnreachableByQuorum reports whether a quorum cannot connect to the node. It implements heartbeat.Leader.
func (c *Controller) IsUnreachableByQuorum(node string) bool {
	c.unreachable.mu.Lock()
	defer c.unreachable.mu.Unlock()
	return c.unreachable.nodes[node]
}
