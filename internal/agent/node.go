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
	"hacluster/internal/agent/announce"
	"hacluster/internal/agent/controller"
	"hacluster/internal/agent/deployer"
	"hacluster/internal/agent/diagnostics"
	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/agent/members"
	"hacluster/internal/agent/mirror"
	"hacluster/internal/agent/outside"
	"hacluster/internal/agent/runner"
	"hacluster/internal/agent/sessions"
	"hacluster/internal/agent/shares"
	"hacluster/internal/app/appdata"
	"hacluster/internal/app/balancer"
	"hacluster/internal/base/clock"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/guard/supervisor"
	"hacluster/internal/guard/watchdog"
	"hacluster/internal/manage/notify"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/transport"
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

	Conditions func() []incident.Condition // returns problems with the agent's system service

	OnTiming func(lease.Timing) // is called with the initial timing and after each change; must not block

	MOTDFile string // where to write the message for pam_motd; empty for no message

	// The remaining options are for tests.
	clock         clock.Clock                                 // replaces clock.Now
	suspendedTime func() time.Duration                        // replaces the measured time in suspend since boot
	openStack     func(*slog.Logger) (*stack.Stack, error)    // replaces stack.Open, to use another network namespace
	wrapDial      func(transport.DialFunc) transport.DialFunc // wraps the RPC connections to other agents
}

func (o Options) withDefaults() Options {
	if o.clock == nil {
		o.clock = clock.Now
	}
	if o.OnTiming == nil {
		o.OnTiming = func(lease.Timing) {}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.openStack == nil {
		o.openStack = stack.Open
	}
	return o
}

// Node is one agent. It owns all components, which Open creates and connects.
type Node struct {
	opts      Options
	cfg       config.Node // had.toml
	id        identity.Identity
	log       *slog.Logger
	clock     clock.Clock
	startedAt time.Time
	patch     admin.LocalPatch

	// Membership and consensus.
	keys        *members.KeyStore
	directory   *members.Directory
	network     *members.Network
	raft        *raft.Raft
	timing      *heartbeat.TimingStore
	leases      *heartbeat.Keeper
	witnessVote *witnessVoter

	// The resources on this node.
	reconciler *reconciler
	waker      *waker // wakes the reconciler
	runners    *runner.Set
	deployer   *deployer.Deployer
	sessions   *sessions.Mover
	shares     *shares.Monitor
	mirrors    *mirror.Manager
	vips       *vipSet
	announcer  *announce.Runner
	stack      *stack.Stack // the kernel's addresses, filter and connections
	deadline   *supervisorDeadline
	steps      *stepQueue

	// The work of a leader.
	controller     *controller.Controller
	fenceDevices   *controller.Devices
	balancers      *balancer.Manager
	balancerConfig atomic.Pointer[config.Cluster] // the configuration that balancers uses
	notifier       *notify.Notifier

	// Monitors, which mainly contribute to this node's report.
	disk         *diskMonitor
	links        *members.LinkMonitor
	copies       *members.CopyDetector
	outside      *outside.Monitor
	clientNet    *clientNetworkMonitor
	resolution   *resolutionMonitor
	drift        *driftChecker
	dataSearch   *appdata.Monitor
	services     serviceList
	leaderless   *controller.LeaderMonitor
	pauses       *diagnostics.PauseRecorder
	diagnostics  *diagnostics.Service
	listenErrors listenErrors

	// The API for administrators.
	backend       *admin.Backend
	tokenAttempts transport.FailureLimiter // limits attempts with wrong tokens

	// The lifetime of the agent.
	ctx        context.Context // canceled when the agent stops
	cancel     context.CancelCauseFunc
	listening  chan struct{}           // closed when the control socket is open
	loops      []func(context.Context) // started by Run
	goroutines sync.WaitGroup          // awaited by close
}

// state returns the latest applied state.
func (n *Node) state() cluster.State { return n.directory.State() }

// latestKnownState is like state, but returns the checkpoint of the previous process while that is newer.
func (n *Node) latestKnownState() cluster.State {
	return n.reconciler.checkpoint.latestState(n.raft.State())
}

// stateForStatus is like latestKnownState, but also reports whether later entries were on disk when the agent started.
// Only a leader can say whether those entries are committed. In that case the result includes them, so that it lists
// the current nodes and groups.
func (n *Node) stateForStatus() (st cluster.State, unconfirmed bool) {
	stored := n.raft.MembershipState() // This is read first, so that an entry applied in between does not count.
	if known := n.latestKnownState(); known.Index >= stored.Index {
		return known, false
	}
	return stored, true
}

// isActiveLeader reports whether this node leads and has applied all earlier decisions.
func (n *Node) isActiveLeader() bool {
	_, leads := n.controller.View()
	return leads
}

// onConfigChange is called by the reconcile loop with each new configuration, and passes it to the components outside
// that loop. c is nil if this process has never been able to parse a configuration.
func (n *Node) onConfigChange(st cluster.State, c *config.Cluster) {
	if c == nil {
		// This node may still become leader, and then it is the only one that sends notifications.
		n.notifier.Configure(config.AppliedReceivers(st))
		return
	}
	if n.id.Role != cluster.RoleWitness { // a witness never leads
		n.fenceDevices.Configure(c.Fences)
		n.configureBalancers(*c)
		n.sessions.Configure(*c, n.runners.Spec)
		n.shares.Configure(*c)
		n.mirrors.Configure(*c, n.runners.Spec)
		n.clientNet.configure(*c)
		n.services.configure(st, *c, n.id.Name, n.runners.Spec)
		n.announcer.Configure(*c)
		n.configureDataSearch(*c)
	}
	n.notifier.Configure(c.Receivers) // also on a witness, which may be the last node left
	n.drift.configure(st, *c)
	n.outside.Configure(*c)
}

// onStateChange is called by Raft after it has applied an entry.
func (n *Node) onStateChange(st cluster.State) {
	n.network.Applied(st)
	n.reconciler.moves.ObserveState(st)
	n.leases.Applied(st) // the lease must know the state before any loop acts on it
	n.waker.Wake()
	n.controller.TriggerRound()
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
	close(n.listening)
	for _, serve := range servers {
		n.goroutines.Go(serve)
	}
	for _, loop := range n.loops {
		n.goroutines.Go(func() { loop(n.ctx) })
	}
	n.log.Info("had is running", "node", n.id.Name, "role", n.id.Role, "cluster", n.id.Cluster, "version", n.opts.Version)
	select {
	case <-n.ctx.Done():
	case <-n.raft.Done():
		// This node will never follow another decision, so it releases its VIPs and the other nodes continue.
		n.fail(fmt.Errorf("raft has stopped: %w", n.raft.Err()))
		n.vips.releaseAll()
	}
	if err := context.Cause(n.ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// Listening returns a channel that is closed when Run has opened the control socket, so that hactl can connect.
func (n *Node) Listening() <-chan struct{} { return n.listening }

// fail stops the agent and makes Run return err.
func (n *Node) fail(err error) { n.cancel(err) }

// logError logs a non-nil error as a warning, unless the agent is stopping.
func (n *Node) logError(what string, err error) {
	if err != nil && n.ctx.Err() == nil {
		n.log.Warn(what, "err", err)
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
		n.logError("failed to stop gossip", n.directory.StopGossip(false))
	}
	if n.raft != nil {
		n.logError("failed to close Raft", n.raft.Close())
	}
	if n.network != nil {
		n.logError("failed to close the cluster port", n.network.Close())
	}
	n.goroutines.Wait()
	if n.waker != nil {
		n.logError("failed to close the lease timer", n.waker.Close())
	}
	if n.leases != nil {
		n.leases.Close()
	}
	if n.runners != nil {
		n.runners.Close()
	}
	//safeguard:abandoned-start
	if n.leases != nil && n.leases.IsAbandoned() { // a start may have been in progress when Abandon killed
		supervisor.KillAll(n.deadline.exclusiveResources(), 0, n.log)
	}
	if n.stack != nil {
		n.logError("failed to close the virtual IP manager", n.stack.Close())
	}
}
