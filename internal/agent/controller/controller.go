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
	idle           = 2 * time.Second // between two rounds without an event; a safety net
	barrierTimeout = 10 * time.Second
)

// ErrNotLeader: this node does not lead, or does not know yet what was decided before.
var ErrNotLeader = errors.New("this node does not lead")

// Config of a Controller. Everything is required.
type Config struct {
	Ctx    context.Context // of the node
	Name   string
	Clock  clock.Clock
	Log    *slog.Logger
	Timing func() lease.Timing // in force

	Leases  *heartbeat.Keeper
	Devices *Devices
	Gossip  func() []gossip.Member
	Witness func(node string) bool                       // it votes and never leads
	Dial    func(ctx context.Context, node string) error // opens a new connection, and closes it
	Greet   func(ctx context.Context, node string)       // keeps a connection to a node that has none to this one
	// host:port of the cluster port, as the node says itself
	Addresses func(ctx context.Context, node string) ([]string, error)
	// the web servers in front; they delay planned work only
	Balancers Balancers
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
	Moves   Moves
	Members Members
	Orders  Orders

	cfg     Config
	raft    Raft
	closed  closed
	wake    chan struct{}
	greeter greeter        // only Turn uses it
	flight  sync.WaitGroup // fencings and calls; begun while this node leads

	mu     sync.Mutex
	leader *scheduler.Leader
	begun  context.Context // ends with this leadership, or when its knowledge is in doubt
	end    context.CancelFunc
	notes  []string
}

// New makes the controller of a node. It comes before Raft is open; see Open.
func New(cfg Config) *Controller {
	c := &Controller{cfg: cfg, wake: make(chan struct{}, 1), leader: scheduler.New(cfg.Name), end: func() {},
		Moves: Moves{clock: cfg.Clock, log: cfg.Log}}
	c.Members.c, c.Orders.c = c, c
	return c
}

// Open comes before Loop.
func (c *Controller) Open(r Raft) { c.raft = r }

// Kick wakes the leader's loop. It implements leases.Leader.
func (c *Controller) Kick() {
	clock.Wake(c.wake)
}

// Reported implements leases.Leader.
func (c *Controller) Reported(node string, old, now cluster.Report) { c.Moves.heard(node, old, now) }

// Loop leads whenever Raft reports leadership. It asks each time: a notice may be lost, and a term may be regained.
func (c *Controller) Loop(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	defer c.flight.Wait()
	defer c.step(scheduler.Leading{}) // last: a node that stops fences nothing
	for {
		changed := c.raft.Leadership() // before asking, so that nothing is missed
		timer.Reset(c.Turn(ctx))
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		case <-changed:
		case <-timer.C:
		}
	}
}

// Turn runs one round, and returns how long to wait for the next one without an event.
func (c *Controller) Turn(ctx context.Context) (wait time.Duration) {
	wait = idle
	if c.lead(ctx) {
		//safeguard:silent-uncalled
		c.greeter.greet()
		if c.cfg.Leases.IsStartBlocked() { // the cluster may have continued elsewhere, so this node must not fence or place anything
			return wait
		}
		if next := c.decide(ctx); !next.IsZero() {
			wait = max(0, min(idle, next.Sub(c.cfg.Clock())))
		}
		if c.Members.maintain(ctx) {
			wait = min(wait, promoteAfter)
		}
	} else if c.raft.IsLeader() { // the barrier did not succeed, and no event reports when it can
		wait = c.cfg.Timing().Heartbeat
	}
	return wait
}

// step passes an event to leader.Leader.
func (c *Controller) step(e scheduler.Event) scheduler.Effects {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.take(e)
}

// take is step for a caller that holds mu. Work that a leadership has begun ends with it.
func (c *Controller) take(e scheduler.Event) scheduler.Effects {
	before := c.leader.Since()
	out := c.leader.Step(e, c.cfg.Clock())
	if since := c.leader.Since(); !since.Equal(before) {
		if c.end(); !since.IsZero() {
			c.begun, c.end = context.WithCancel(c.cfg.Ctx)
		}
	}
	return out
}

// since is since when this node leads and knows every earlier decision; zero: it does not.
func (c *Controller) since() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader.Since()
}

// lead ensures that the state has everything of earlier terms; false when not leading.
func (c *Controller) lead(ctx context.Context) bool {
	term := c.raft.Term()
	if !c.raft.IsLeader() {
		if !c.since().IsZero() {
			c.cfg.Log.Info("no longer leading", "term", term)
		}
		c.step(scheduler.Leading{})
		c.closed.note(nil) // the next leader reports that
		return false
	}
	if !c.step(scheduler.Leading{Term: term}).Barrier {
		return !c.since().IsZero()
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
	c.Members.forget()
	c.closed.note(nil)
	c.Moves.forget()
	c.step(scheduler.CaughtUp{Term: term})
	c.cfg.Log.Info("leading", "term", term)
	return !c.since().IsZero()
}

// known is what this node knows besides the state.
func (c *Controller) known() scheduler.Known {
	all := c.cfg.Leases.Reports.All()
	k := scheduler.Known{Nodes: make(map[string]scheduler.Received, len(all)), Cleared: c.cfg.Leases.Cleared(),
		Listening: c.cfg.Leases.Reports.ReceivingSince(c.cfg.Timing().Suspect * 3 / 4), Wall: time.Now(),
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
	return c.leader.View(c.raft.State(), c.known(), c.cfg.Clock()), !c.leader.Since().IsZero()
}

// decide runs one decision and executes it. It returns when the next one is due.
func (c *Controller) decide(ctx context.Context) time.Time {
	c.mu.Lock()
	st, k, now := c.raft.State(), c.known(), c.cfg.Clock()
	c.Moves.begin(now)
	out := c.take(scheduler.Look{State: st, Known: k})
	for _, cmd := range out.Commands {
		if cmd.Kind() == cluster.CmdTakeover {
			last := k.Nodes[st.Groups[cmd.Group()].Owner].At // also before the election: this voter heard it then, too
			if last.IsZero() {
				last = c.leader.Since()
			}
			c.Moves.Because(cmd.Group(), cmd.Reason.Rule, now.Sub(last), now)
		}
	}
	if out.Record != nil {
		c.fence(out.Record, nil)
	}
	out.Commands, c.notes = finish(c.cfg.Balancers, st, k, out)
	c.mu.Unlock()
	if out.Yield != "" {
		c.cfg.Log.Warn("handing leadership over", "reason", out.Yield)
		c.Members.transfer(ctx, "")
	}
	if !c.proposeTogether(ctx, out.Commands) {
		return c.cfg.Clock().Add(c.cfg.Timing().Heartbeat)
	}
	if len(out.Commands) > 0 {
		c.Kick() // check the result
	}
	return out.Wake
}

// warn logs an error unless the node ends.
func (c *Controller) warn(what string, err error) {
	if err != nil && c.cfg.Ctx.Err() == nil {
		c.cfg.Log.Warn(what, "err", err)
	}
}
