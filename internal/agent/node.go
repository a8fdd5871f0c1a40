// Package agent runs one node of the cluster. It builds the components of the agent, connects them (open.go)
// and runs their loops (node.go), including the reconcile loop that starts and stops resources
// (reconciler.go).
//
// The decisions are made by the pure packages scheduler, reconcile and lease. This package and its
// subpackages gather their input and carry out their results. See DESIGN.md.
package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/admin"
	"hacluster/internal/agent/controller"
	"hacluster/internal/agent/diagnostics"
	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/members"
	"hacluster/internal/balancer"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/identity"
	"hacluster/internal/notify"
	"hacluster/internal/supervisor"
	"hacluster/internal/transport"
	"hacluster/internal/watchdog"
	"hacluster/raft"
	"hacluster/vip/stack"
)

// Options configures a Node. Only Config and Version are required.
type Options struct {
	Config     config.Node
	Version    string
	Log        *slog.Logger // nil discards the log
	Supervisor Supervisor   // nil if the agent runs without a supervisor

	Watchdog *watchdog.Info // the watchdog that the supervisor feeds, if any

	DescribeService func(context.Context) string // returns the state of the agent's system service, for diagnostics
	RecentLog       func() string                // returns the last lines of the log, for diagnostics

	Warnings func() []string // returns warnings about the agent's system service

	clock         clock.Clock                                 // replaces clock.Now
	suspendedTime func() time.Duration                        // replaces the measured time in suspend since boot
	openStack     func(*slog.Logger) (*stack.Stack, error)    // replaces stack.Open, to use another network namespace
	wrapDial      func(transport.DialFunc) transport.DialFunc // wraps the RPC connections to other agents
}

// describeEnforcement lists the mechanisms that enforce the expiry of a lease on this node, for the status.
func (o Options) describeEnforcement(t *heartbeat.TimingStore) string {
	text := "agent"
	if o.Supervisor != nil {
		text += ", supervisor"
	}
	if lifetime := t.DescribeLifetimeLayer(); lifetime != "" {
		text += ", " + lifetime
	} else {
		text += " only"
	}
	if o.Watchdog != nil {
		text += fmt.Sprintf(", watchdog (%s, %s)", o.Watchdog.Identity, o.Watchdog.Timeout)
	}
	return text
}

// Node is a running agent.
type Node struct {
	Options
	id identity.Identity

	waker         *waker
	directory     *members.Directory
	network       *members.Network
	tokenAttempts transport.FailureLimiter // wrong ones
	stack         *stack.Stack
	leases        *heartbeat.Keeper
	controller    *controller.Controller
	reconciler    *reconciler
	raft          *raft.Raft
	backend       *admin.Backend
	told
	knowledge
	life
}

// knowledge is for people: no decision depends on it.
type knowledge struct {
	drift        *driftChecker
	diagnostics  *diagnostics.Memory
	listenErrors listenErrors
}

// told are those outside of the cluster whom the leader tells what happens.
type told struct {
	notifier       *notify.Post
	restartGrace   restartGrace
	balancers      *balancer.Keeper
	balancerConfig atomic.Pointer[config.Cluster] // what the balancers send requests to
}

// life is how long a node and its goroutines run.
type life struct {
	ctx        context.Context
	cancel     context.CancelCauseFunc
	background []func(context.Context) // for Run
	loops      sync.WaitGroup
}

// onStateChange is called by Raft after it has applied an entry.
func (n *Node) onStateChange(st cluster.State) {
	n.network.Applied(st)
	if e, news := n.reconciler.phases.ObserveState(st); news {
		n.controller.Moves.ObserveEvent(e) // each event is measured once
	}
	n.leases.Applied(st) // the lease must know the state before any loop acts on it
	n.waker.Wake()
	n.controller.Kick()
}

// Run runs the agent until ctx is canceled, and then returns nil. It returns an error if the agent cannot
// continue. In both cases it closes the Node.
func (n *Node) Run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() {
		n.announceShutdown()
		n.cancel(context.Cause(ctx))
	})
	defer stop()
	defer n.close()
	servers, err := n.listen()
	if err != nil {
		return err
	}
	for _, serve := range servers {
		n.loops.Go(serve)
	}
	for _, loop := range append(n.background, n.bootstrapCluster) {
		n.loops.Go(func() { loop(n.ctx) })
	}
	n.Log.Info("had is running", "node", n.id.Name, "role", n.id.Role, "cluster", n.id.Cluster, "version", n.Version)
	select {
	case <-n.ctx.Done():
	case <-n.raft.Done():
		// Without its store this node cannot follow decisions, so it releases its VIPs and the other nodes
		// continue.
		n.fail(fmt.Errorf("raft has stopped: %w", n.raft.Err()))
		n.reconciler.vips.releaseAll()
	}
	if err := context.Cause(n.ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

func (n *Node) fail(err error) { n.cancel(err) }

func (n *Node) logError(what string, err error) {
	if err != nil && n.ctx.Err() == nil {
		n.Log.Warn(what, "err", err)
	}
}

// bootstrapCluster commits the first entries of a new cluster, retrying as needed. It does nothing unless
// `hactl init` has marked this node as the founder.
func (n *Node) bootstrapCluster(ctx context.Context) {
	boot, founder, err := identity.LoadBootstrap(n.Config.DataDir)
	if err != nil || !founder {
		return
	}
	for ctx.Err() == nil {
		changed := n.raft.Changed()
		st := n.raft.State()
		if _, known := st.Nodes[n.id.Name]; known {
			n.logError("removing the bootstrap marker", identity.ClearBootstrap(n.Config.DataDir))
			return
		}
		if n.raft.IsLeader() {
			for _, c := range []cluster.Proposal{
				{
					Command: cluster.InitCluster{ID: n.id.ClusterID, Cluster: n.id.Cluster},
					Reason:  cluster.Reason{Rule: cluster.RuleNode, Text: "cluster " + n.id.Cluster + " is founded"},
				},
				{
					Command: cluster.UpsertNode{
						Node: n.id.Name,
						Info: &cluster.NodeState{ID: n.id.NodeID, Role: n.id.Role,
							Addresses: boot.Addresses, Gossip: boot.Gossip, Version: n.Version},
					},
					Reason: cluster.Reason{Rule: cluster.RuleNode,
						Text: fmt.Sprintf("node %s is a %s now", n.id.Name, n.id.Role)},
				},
			} {
				c.At, c.By = time.Now(), n.id.Name
				_, err := n.controller.Propose(ctx, c)
				n.logError("founding the cluster", err)
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// SinceLastPass returns the time since the reconcile loop last completed a pass. A large value indicates a
// hang.
func (n *Node) SinceLastPass() time.Duration { return n.reconciler.sinceLastPass() }

// close stops everything that Open and Run have started, even if Open failed halfway. Resources keep running
// for as long as their lease lasts.
func (n *Node) close() {
	n.cancel(context.Canceled)
	if n.directory != nil {
		n.logError("closing gossip", n.directory.StopGossip(false))
	}
	if n.raft != nil {
		n.logError("closing raft", n.raft.Close())
	}
	if n.network != nil {
		n.logError("closing the cluster port", n.network.Close())
	}
	n.loops.Wait()
	if n.waker != nil {
		n.logError("closing the alarm", n.waker.Close())
	}
	if n.leases != nil {
		n.leases.Close()
	}
	if n.reconciler != nil {
		n.reconciler.runners.Close()
	}
	//safeguard:abandoned-start
	if n.leases != nil && n.leases.IsAbandoned() { // a start may have been in progress when Abandon killed
		supervisor.KillAll(n.reconciler.deadline.exclusiveResources(), 0, n.Log)
	}
	if n.stack != nil {
		n.logError("closing the address table", n.stack.Close())
	}
}
