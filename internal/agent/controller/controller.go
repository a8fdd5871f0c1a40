// Package controller runs the leader's loop. It gathers the nodes' reports, passes them to scheduler.Leader
// and carries out the decisions: it proposes commands, maintains the membership of the Raft group and fences
// nodes. The loop is idle while another node leads.
package controller

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/reporting"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/peer/gossip"
	"hacluster/raft"
)

const (
	idleInterval   = 2 * time.Second // the longest time between two rounds; a safety net
	barrierTimeout = 10 * time.Second
)

// ErrNotLeader means that this node is not the leader, or has not applied all entries of earlier terms yet.
var ErrNotLeader = errors.New("this node is not the leader")

// Config holds the dependencies of a Controller. All fields are required.
type Config struct {
	Ctx       context.Context // canceled when the agent stops
	Name      string          // this node's name
	Clock     clock.Clock
	Log       *slog.Logger
	Timing    TimingSource
	Leases    *heartbeat.Keeper
	Devices   *Devices
	Directory Directory
	Network   Network
	Balancers Balancers
}

// TimingSource provides the timing, which can change with the configuration. *heartbeat.TimingStore implements it.
type TimingSource interface {
	Current() lease.Timing
}

// Directory describes the nodes of the cluster. *members.Directory implements it.
type Directory interface {
	OtherNodes() []string
	GossipMembers() []gossip.Member
	IsWitness(node string) bool
}

// Network connects to other nodes. *members.Network implements it.
type Network interface {
	// CheckPort opens a new connection to the node and closes it again.
	CheckPort(ctx context.Context, node string) error
	// EnsureConnected keeps a connection open, which the node can use if it cannot open one itself.
	EnsureConnected(ctx context.Context, node string)
	// QueryAddresses queries the node for the host:port pairs of its cluster port.
	QueryAddresses(ctx context.Context, node string) ([]string, error)
}

// Raft is this node's member of the Raft group. After an error, except raft.NotLeaderError, a change may still be
// committed.
type Raft interface {
	Log
	Election
	Servers() ([]raft.Server, error) // from the latest configuration, committed or not
	AddVoter(ctx context.Context, node string) error
	Demote(ctx context.Context, node string) error
	Remove(ctx context.Context, node string) error
}

// Log is the replicated log and its state.
type Log interface {
	State() cluster.State
	Propose(ctx context.Context, c cluster.Proposal) (cluster.Result, error)
	Barrier(ctx context.Context) error // waits until all earlier entries are applied
}

// Election reports and transfers the leadership.
type Election interface {
	LeadershipChanged() <-chan struct{} // closed when the leadership may have changed
	IsLeader() bool
	Term() uint64
	TransferLeadership(ctx context.Context, to string) error // "" selects the most up-to-date voter
}

// Controller runs scheduler.Leader on this node. Its methods are safe for concurrent use, except Run and
// RunOnce.
type Controller struct {
	Members Members

	cfg         Config
	raft        Raft
	unreachable unreachableNodes
	configCheck configCheck
	wake        chan struct{}
	lastContact map[string]time.Time // by node, see contactUnreachableNodes; used only by RunOnce
	background  sync.WaitGroup       // fence operations and calls to other nodes

	mu              sync.Mutex
	leader          *scheduler.Leader
	leaderCtx       context.Context // canceled when the leadership ends or a proposal's outcome is unknown
	cancelLeaderCtx context.CancelFunc
	notes           []scheduler.Note     // why the latest round did not act, for display
	conditions      []incident.Condition // what inspectSetup found in the latest round
}

// New returns a controller. It can be created before Raft is open, but Open must be called before Run.
func New(cfg Config) *Controller {
	c := &Controller{
		cfg:             cfg,
		wake:            make(chan struct{}, 1),
		leader:          scheduler.NewLeader(cfg.Name, reporting.Report),
		cancelLeaderCtx: func() {},
	}
	c.Members.controller = c
	return c
}

// Open connects the controller to Raft.
func (c *Controller) Open(r Raft) { c.raft = r }

// TriggerRound wakes the controller loop so that it evaluates the cluster again. It never blocks.
func (c *Controller) TriggerRound() {
	clock.Wake(c.wake)
}

// Run runs the loop until ctx is canceled. Each round queries Raft for the leadership, because a notification
// may be missed, and the node may have lost and regained the leadership in between.
func (c *Controller) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	defer c.background.Wait()
	defer c.step(scheduler.Leading{}) // This cancels fence operations before they are awaited.
	for {
		changed := c.raft.LeadershipChanged() // Subscribe before the round, so that no change is missed.
		timer.Reset(c.RunOnce(ctx))
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		case <-changed:
		case <-timer.C:
		}
	}
}

// RunOnce runs one round, and returns how long the next one may wait if no event triggers it.
func (c *Controller) RunOnce(ctx context.Context) (wait time.Duration) {
	leading := c.establishLeadership(ctx)
	if !leading {
		if c.raft.IsLeader() { // The barrier failed, and no event signals when it could succeed.
			return c.cfg.Timing.Current().Heartbeat
		}
		return idleInterval
	}
	//safeguard:silent-uncalled
	c.contactUnreachableNodes()
	wait = idleInterval
	if next := c.decide(ctx); !next.IsZero() {
		wait = max(0, min(wait, next.Sub(c.cfg.Clock())))
	}
	if again := c.Members.maintain(ctx); again {
		wait = min(wait, promotionDelay)
	}
	return wait
}

// step passes an event to the scheduler.
func (c *Controller) step(e scheduler.Event) scheduler.Effects {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stepLocked(e)
}

// stepLocked is step for a caller that holds c.mu. If the event ends or starts a period of leadership, it
// cancels or renews c.leaderCtx.
func (c *Controller) stepLocked(e scheduler.Event) scheduler.Effects {
	before := c.leader.Since()
	out := c.leader.Step(e, c.cfg.Clock())
	if since := c.leader.Since(); !since.Equal(before) {
		c.cancelLeaderCtx()
		if !since.IsZero() {
			c.leaderCtx, c.cancelLeaderCtx = context.WithCancel(c.cfg.Ctx)
		}
	}
	return out
}

// leaderSince returns since when this node has been the leader with all earlier entries applied, or zero.
func (c *Controller) leaderSince() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader.Since()
}

// establishLeadership reports whether this node may make decisions. After an election or a proposal with an
// unknown outcome, it first waits until all earlier entries are applied.
func (c *Controller) establishLeadership(ctx context.Context) bool {
	term := c.raft.Term()
	if !c.raft.IsLeader() {
		if !c.leaderSince().IsZero() {
			c.cfg.Log.Info("this node is no longer the leader", "term", term)
		}
		c.step(scheduler.Leading{})
		c.unreachable.set(nil) // The next leader evaluates this again.
		return false
	}
	effects := c.step(scheduler.Leading{Term: term})
	if !effects.Barrier {
		return !c.leaderSince().IsZero()
	}
	bounded, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	err := c.raft.Barrier(bounded)
	if err != nil {
		c.cfg.Log.Warn("new leader failed to apply the log of earlier terms; retrying", "term", term, "err", err)
	}
	if err != nil || c.raft.Term() != term || !c.raft.IsLeader() {
		c.step(scheduler.OutcomeUnknown{})
		return false
	}
	c.lastContact = map[string]time.Time{}
	c.Members.reset()
	c.unreachable.set(nil)
	c.step(scheduler.CaughtUp{Term: term})
	c.cfg.Log.Info("this node is now the leader", "term", term)
	return !c.leaderSince().IsZero()
}

// gatherObservations collects the scheduler's inputs other than the replicated state.
func (c *Controller) gatherObservations() scheduler.Observations {
	all := c.cfg.Leases.Reports.All()
	k := scheduler.Observations{Nodes: make(map[string]scheduler.Heartbeat, len(all)), Cleared: c.cfg.Leases.Cleared(),
		Wall: time.Now(), GraceUntil: c.cfg.Leases.GraceUntil()}
	for node, r := range all {
		k.Nodes[node] = r.Received()
	}
	return k
}

// View returns the leader's current view of the cluster, and whether this node is the leader.
func (c *Controller) View() (scheduler.View, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader.View(c.raft.State(), c.gatherObservations(), c.cfg.Clock()), !c.leader.Since().IsZero()
}

// decide runs the scheduler once and carries out its decisions. It returns when the next run is due, or zero.
func (c *Controller) decide(ctx context.Context) time.Time {
	out := c.runScheduler()
	if !out.Yield.IsZero() {
		c.cfg.Log.Warn("transferring leadership", "reason", out.Yield)
		c.Members.transferLeadership(ctx, "")
	}
	if ok := c.proposeAll(ctx, out.Commands); !ok {
		return c.cfg.Clock().Add(c.cfg.Timing.Current().Heartbeat)
	}
	if len(out.Commands) > 0 {
		c.TriggerRound() // The new state may require further decisions.
	}
	return out.Wake
}

// runScheduler is the part of decide that holds c.mu. It starts any fence operation and returns the other effects.
func (c *Controller) runScheduler() scheduler.Effects {
	c.mu.Lock()
	defer c.mu.Unlock()
	st := c.raft.State()
	observed := c.gatherObservations()
	c.conditions = c.inspectSetup(st)
	observed.Conditions = slices.Concat(c.conditions, c.cfg.Balancers.ClusterConditions())
	out := c.stepLocked(scheduler.Evaluate{State: st, Observations: observed})
	if out.Record != nil {
		c.startFencing(out.Record, nil)
	}
	out.Commands, c.notes = deferForBalancers(c.cfg.Balancers, st, observed, out)
	return out
}

// logError logs err as a warning, unless it is nil or the agent is stopping.
func (c *Controller) logError(msg string, err error) {
	if err != nil && c.cfg.Ctx.Err() == nil {
		c.cfg.Log.Warn(msg, "err", err)
	}
}
