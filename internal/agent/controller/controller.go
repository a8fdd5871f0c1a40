// Package controller is the leader's loop. It gathers the reports of the nodes, calls leader.Leader, and executes
// its decisions: it proposes commands, maintains the members of the Raft group and has nodes fenced. It sleeps while
// another node leads.
package controller

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/gossip"
	"hacluster/internal/lease"
	"hacluster/internal/scheduler"
	"hacluster/raft"
)

const (
	idleInterval   = 2 * time.Second // between two rounds without an event; a safety net
	barrierTimeout = 10 * time.Second
)

// ErrNotLeader: this node does not lead, or does not know yet what was decided before.
var ErrNotLeader = errors.New("this node does not lead")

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
	// QueryAddresses asks the node for the host:port pairs of its cluster port.
	QueryAddresses(ctx context.Context, node string) ([]string, error)
}

// Raft is this node's member of the Raft group. After an error, except raft.ErrNotLeader, a change may still be
// committed.
type Raft interface {
	Log
	Election
	Servers() ([]raft.Server, error) // by the newest configuration, committed or not
	AddVoter(ctx context.Context, node string) error
	Demote(ctx context.Context, node string) error
	Remove(ctx context.Context, node string) error
}

// Log is the replicated log and its state.
type Log interface {
	State() cluster.State
	Propose(ctx context.Context, c cluster.Proposal) (cluster.Result, error)
	Barrier(ctx context.Context) error // waits until the state has every decision of earlier terms
}

// Election reports who leads.
type Election interface {
	Leadership() <-chan struct{} // closed when that may have changed
	IsLeader() bool
	Term() uint64
	TransferLeadership(ctx context.Context, to string) error // empty: to the voter with the most of the log
}

// Controller runs leader.Leader on this node.
type Controller struct {
	Moves   MoveTracker
	Members Members

	cfg         Config
	raft        Raft
	unreachable unreachableNodes
	wake        chan struct{}
	greeter     greeter        // only Turn uses it
	background  sync.WaitGroup // fencings and calls; begun while this node leads

	mu              sync.Mutex
	leader          *scheduler.Leader
	leaderCtx       context.Context // ends with this leadership, or when its knowledge is in doubt
	cancelLeaderCtx context.CancelFunc
	notes           []string
}

// New makes the controller of a node. It comes before Raft is open; see Open.
func New(cfg Config) *Controller {
	c := &Controller{cfg: cfg, wake: make(chan struct{}, 1), leader: scheduler.New(cfg.Name), cancelLeaderCtx: func() {},
		Moves: MoveTracker{clock: cfg.Clock, log: cfg.Log}}
	c.Members.c = c
	return c
}

// Open comes before Loop.
func (c *Controller) Open(r Raft) { c.raft = r }

// Kick wakes the leader's loop. It implements leases.Leader.
func (c *Controller) Kick() {
	clock.Wake(c.wake)
}

// Reported implements leases.Leader.
func (c *Controller) Reported(node string, old, now cluster.Report) {
	c.Moves.observeReport(node, old, now)
}

// Run leads whenever Raft reports leadership. It asks each time: a notice may be lost, and a term may be regained.
func (c *Controller) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	defer c.background.Wait()
	defer c.step(scheduler.Leading{}) // last: a node that stops fences nothing
	for {
		changed := c.raft.Leadership() // before asking, so that nothing is missed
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

// RunOnce runs one round, and returns how long to wait for the next one without an event.
func (c *Controller) RunOnce(ctx context.Context) (wait time.Duration) {
	wait = idleInterval
	if c.establishLeadership(ctx) {
		//safeguard:silent-uncalled
		c.greeter.greet()
		if c.cfg.Leases.IsStartBlocked() { // the cluster may have continued elsewhere, so this node must not fence or place anything
			return wait
		}
		if next := c.decide(ctx); !next.IsZero() {
			wait = max(0, min(idleInterval, next.Sub(c.cfg.Clock())))
		}
		if c.Members.maintain(ctx) {
			wait = min(wait, promotionDelay)
		}
	} else if c.raft.IsLeader() { // the barrier did not succeed, and no event reports when it can
		wait = c.cfg.Timing.Current().Heartbeat
	}
	return wait
}

// step passes an event to leader.Leader.
func (c *Controller) step(e scheduler.Event) scheduler.Effects {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stepLocked(e)
}

// stepLocked is step for a caller that holds mu. Work that a leadership has begun ends with it.
func (c *Controller) stepLocked(e scheduler.Event) scheduler.Effects {
	before := c.leader.Since()
	out := c.leader.Step(e, c.cfg.Clock())
	if since := c.leader.Since(); !since.Equal(before) {
		if c.cancelLeaderCtx(); !since.IsZero() {
			c.leaderCtx, c.cancelLeaderCtx = context.WithCancel(c.cfg.Ctx)
		}
	}
	return out
}

// leaderSince is since when this node leads and knows every earlier decision; zero: it does not.
func (c *Controller) leaderSince() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader.Since()
}

// establishLeadership ensures that the state has everything of earlier terms; false when not leading.
func (c *Controller) establishLeadership(ctx context.Context) bool {
	term := c.raft.Term()
	if !c.raft.IsLeader() {
		if !c.leaderSince().IsZero() {
			c.cfg.Log.Info("no longer leading", "term", term)
		}
		c.step(scheduler.Leading{})
		c.unreachable.set(nil) // the next leader reports that
		return false
	}
	if !c.step(scheduler.Leading{Term: term}).Barrier {
		return !c.leaderSince().IsZero()
	}
	bounded, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	err := c.raft.Barrier(bounded)
	if err != nil {
		c.cfg.Log.Warn("leading: waiting for the barrier", "term", term, "err", err)
	}
	if err != nil || c.raft.Term() != term || !c.raft.IsLeader() {
		c.step(scheduler.Doubt{})
		return false
	}
	c.greeter = greeter{c: c, last: map[string]time.Time{}}
	c.Members.reset()
	c.unreachable.set(nil)
	c.Moves.reset()
	c.step(scheduler.CaughtUp{Term: term})
	c.cfg.Log.Info("leading", "term", term)
	return !c.leaderSince().IsZero()
}

// gatherObservations is what this node knows besides the state.
func (c *Controller) gatherObservations() scheduler.Known {
	all := c.cfg.Leases.Reports.All()
	k := scheduler.Known{Nodes: make(map[string]scheduler.Received, len(all)), Cleared: c.cfg.Leases.Cleared(),
		Listening: c.cfg.Leases.Reports.ReceivingSince(c.cfg.Timing.Current().Suspect * 3 / 4), Wall: time.Now(),
		GraceUntil: c.cfg.Leases.GraceUntil()}
	for node, r := range all {
		k.Nodes[node] = r.Received()
	}
	return k
}

// View is what the leader knows now; false: this node does not lead.
func (c *Controller) View() (scheduler.View, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader.View(c.raft.State(), c.gatherObservations(), c.cfg.Clock()), !c.leader.Since().IsZero()
}

// decide runs one decision and executes it. It returns when the next one is due.
func (c *Controller) decide(ctx context.Context) time.Time {
	c.mu.Lock()
	st, k, now := c.raft.State(), c.gatherObservations(), c.cfg.Clock()
	c.Moves.startDecision(now)
	out := c.stepLocked(scheduler.Look{State: st, Known: k})
	for _, cmd := range out.Commands {
		if cmd.Kind() == cluster.CmdTakeover {
			last := k.Nodes[st.Groups[cmd.Group()].Owner].At // also before the election: this voter heard it then, too
			if last.IsZero() {
				last = c.leader.Since()
			}
			c.Moves.SetTrigger(cmd.Group(), cmd.Reason.Rule, now.Sub(last), now)
		}
	}
	if out.Record != nil {
		c.startFencing(out.Record, nil)
	}
	out.Commands, c.notes = deferForBalancers(c.cfg.Balancers, st, k, out)
	c.mu.Unlock()
	if out.Yield != "" {
		c.cfg.Log.Warn("handing leadership over", "reason", out.Yield)
		c.Members.transferLeadership(ctx, "")
	}
	if !c.proposeAll(ctx, out.Commands) {
		return c.cfg.Clock().Add(c.cfg.Timing.Current().Heartbeat)
	}
	if len(out.Commands) > 0 {
		c.Kick() // check the result
	}
	return out.Wake
}

// logError logs an error unless the node ends.
func (c *Controller) logError(msg string, err error) {
	if err != nil && c.cfg.Ctx.Err() == nil {
		c.cfg.Log.Warn(msg, "err", err)
	}
}
