// Package heartbeat maintains this node's lease and answers the heartbeats of other nodes. lease.Machine
// makes the decisions, and this package provides its timers and network. Heartbeats also carry each node's
// status report.
package heartbeat

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"log/slog"
	"sync"
	"time"

	"hacluster/internal/agent/diagnostics"
	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/guard/supervisor"
	"hacluster/internal/peer/transport"
	"hacluster/raft"
)

// errNotOwner means that the replicated state does not assign the group to this node.
var errNotOwner = errors.New("this node no longer owns the group")

// abandonedTickInterval is the time between ticks once this process no longer renews its lease.
const abandonedTickInterval = 2 * time.Second

// Config configures a Keeper. Fields are required unless they are marked as optional.
type Config struct {
	Ctx            context.Context // cancels the heartbeats in flight when the agent stops
	Name           string
	Machine        string    // optional: describes this machine in the alert about a duplicate node
	StartedAt      time.Time // when this process started, by Clock
	Clock          clock.Clock
	Suspend        *clock.SuspendDetector // must not be shared, because each suspend is reported only once
	Log            *slog.Logger
	Timing         func() lease.Timing        // returns the current timing of this node
	LongestPromise time.Duration              // the longest lease that a previous process may have promised
	LeaseFile      string                     // path of the file that passes the lease expiry to the next process
	Pauses         *diagnostics.PauseRecorder // optional: receives the heartbeats of other nodes

	Links      *transport.Client // the main connection to each voter
	Alternates *transport.Client // connections over the routes that Router returns
	Router     Router
	Waker      Waker
}

// Router finds additional paths to voters that have several addresses. *members.Network implements it.
type Router interface {
	// AlternateRoutes returns the addresses that the main connection does not use, as NODE@HOST:PORT.
	AlternateRoutes(voter string) []string
}

// Waker wakes the agent's reconcile loop. Its methods must not block.
type Waker interface {
	// Wake is called when the lease may cover a different set of groups.
	Wake()
	// LeaseChanged is called with each new expiry of the lease.
	LeaseChanged(until time.Time)
}

// Log is this node's copy of the replicated log. *raft.Raft implements it.
type Log interface {
	State() cluster.State
	IsCaughtUp(index uint64) bool    // reports whether a state at index includes the whole log on this node's disk
	Servers() ([]raft.Server, error) // returns the latest Raft configuration, committed or not
	IsLeader() bool
	ResendCommitHint(node string) // sends the commit index to a follower
}

// Leader is this node's controller, which is idle while another node leads. Its methods must not block or
// call the Keeper.
type Leader interface {
	TriggerRound()                          // signals a change that a leader must examine
	IsUnreachableByQuorum(node string) bool // reports whether a quorum cannot connect to the node
	MarkSelfUnreachable()                   // signals that a quorum cannot connect to this node
}

// Keeper runs both sides of the lease protocol on this node: it requests this node's lease, and promises
// leases to other nodes. It is safe for concurrent use. All times are on the clock Config.Clock.
type Keeper struct {
	Process     string // random ID of this agent process
	Separations Separations
	Reports     Reports

	cfg        Config
	leader     Leader
	sender     sender
	timerReset chan struct{} // signals that nextTick has moved to an earlier time

	mu                sync.Mutex
	replica           replica
	machine           *lease.Machine
	needs             lease.Needs
	nextTick          time.Time
	firstLeaseAt      time.Time     // when this process first held a usable lease
	leaseChanged      chan struct{} // closed and replaced when the expiry or a clearance changes
	inherited         inheritedLease
	abandoned         bool   // set by Abandon and Revoke
	memberReturnCount uint64 // see MemberReturnCount

	stopwatch diagnostics.Stopwatch
}

// replica is the replicated state as it was last passed to the lease machine.
type replica struct {
	log        Log // nil before Open
	state      cluster.State
	caughtUpAt time.Time // when state reached the end of the log on this node's disk; zero until then
}

func (r *replica) isCaughtUp() bool { return !r.caughtUpAt.IsZero() }

// inheritedLease passes the lease from one agent process to the next.
type inheritedLease struct {
	file  *supervisor.LeaseFile
	until time.Time // expiry of the previous process's lease; zero once this process has its own
}

// New creates a Keeper. It makes no promise and sends no heartbeat before Open.
func New(cfg Config) *Keeper {
	id := make([]byte, 8)
	rand.Read(id)
	k := &Keeper{
		Process:      hex.EncodeToString(id),
		cfg:          cfg,
		timerReset:   make(chan struct{}, 1),
		leaseChanged: make(chan struct{}),
	}
	k.Reports.clock = cfg.Clock
	k.sender.destinations = map[string]*destination{}
	now := cfg.Clock()
	k.Separations.startedAt = k.cfg.Clock()
	k.machine = lease.NewMachine(cfg.Name, k.Process, cfg.Timing(), cfg.LongestPromise, now)
	k.inherited.file, k.inherited.until = supervisor.OpenLeaseFile(cfg.LeaseFile, now, cfg.LongestPromise)
	return k
}

// Open connects the Keeper to the log and the controller. It must be called before Run.
func (k *Keeper) Open(log Log, leader Leader) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.leader = leader
	k.replica.log = log
	k.applyLocked(log.State()) // Applied has ignored all states until now
}

// Close closes the lease file. It must be called after Run has returned.
func (k *Keeper) Close() { k.inherited.file.Close() }

// Run drives the timers of the lease machine until ctx is canceled.
func (k *Keeper) Run(ctx context.Context) {
	defer k.stopSending()
	opened := k.cfg.Clock()
	timer := clock.NewTimer()
	defer timer.Close()
	k.Step(lease.Tick{})
	logged := false
	for {
		k.mu.Lock()
		next, first, ready := k.nextTick, k.firstLeaseAt, k.replica.caughtUpAt
		k.mu.Unlock()
		if !logged && !first.IsZero() {
			// Until the first lease, only the remainder of the inherited lease covers the running resources.
			// These times help to explain an outage that a slow start has caused.
			at := func(t time.Time) time.Duration { return t.Sub(k.cfg.StartedAt).Round(100 * time.Microsecond) }
			k.cfg.Log.Info("acquired the first lease since startup",
				"opened", at(opened), "caught_up", at(ready), "lease", at(first))
			logged = true
		}
		timer.Reset(next.Sub(k.cfg.Clock()))
		select {
		case <-ctx.Done():
			return
		case <-k.timerReset:
		case <-timer.C:
			k.Step(lease.Tick{})
		}
	}
}

// Applied passes a new state to the Keeper. It must be called for each state, in order, before any other
// component acts on that state.
func (k *Keeper) Applied(st cluster.State) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.applyLocked(st)
}

// applyLocked is Applied for a caller that holds mu.
func (k *Keeper) applyLocked(st cluster.State) {
	if k.replica.log == nil || st.Index < k.replica.state.Index {
		return
	}
	k.countReturnedMembers(st)
	k.replica.state = st
	if !k.replica.isCaughtUp() && k.replica.log.IsCaughtUp(st.Index) {
		k.replica.caughtUpAt = k.cfg.Clock()
	}
	k.stepLocked(lease.Applied{State: st.Lease(k.cfg.Name, k.replica.isCaughtUp())})
}

// Step passes an event to the lease machine, carries out the effects and returns them.
func (k *Keeper) Step(e lease.Event) lease.Effects {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.stepLocked(e)
}

// stepLocked is Step for a caller that holds mu.
func (k *Keeper) stepLocked(e lease.Event) lease.Effects {
	k.dropLeaseAfterSuspend()
	if !k.replica.isCaughtUp() && k.replica.log != nil && k.replica.log.IsCaughtUp(k.replica.state.Index) {
		k.applyLocked(k.replica.state) // Raft has dropped an uncommitted tail of the log, so the state is now complete
		k.cfg.Waker.Wake()
	}
	//safeguard:abandoned-renews
	if k.abandoned {
		k.nextTick = k.cfg.Clock().Add(abandonedTickInterval)
		return lease.Effects{Wake: k.nextTick}
	}
	return k.applyEffects(k.machine.Step(e, k.cfg.Clock()))
}

// applyEffects carries out the effects of a step of the lease machine, and returns them. The caller holds mu.
func (k *Keeper) applyEffects(effects lease.Effects) lease.Effects {
	k.stopwatch.Advance(k.cfg.Clock(), k.nextTick)
	//safeguard:blind-owner-renews
	if effects.Heartbeat != nil && !k.sender.yields {
		k.broadcast(*effects.Heartbeat)
	}
	if effects.LeaseChanged {
		k.publishLease()
	}
	if effects.Wake.Before(k.nextTick) || k.nextTick.IsZero() {
		clock.Wake(k.timerReset)
	}
	k.nextTick = effects.Wake
	return effects
}

// publishLease passes a new expiry or clearance on to the lease file, to waiting goroutines and to the reconcile
// loop. The caller holds mu.
func (k *Keeper) publishLease() {
	until, now := k.machine.Until(), k.cfg.Clock()
	k.inherited.file.Write(until)
	if k.firstLeaseAt.IsZero() && k.replica.isCaughtUp() && until.After(now) {
		k.firstLeaseAt = now
	}
	close(k.leaseChanged)
	k.leaseChanged = make(chan struct{})
	for _, gs := range k.replica.state.Groups { // order-free: searches for any takeover
		if gs.TakeoverIndex > 0 { // the takeover may be cleared now
			k.leader.TriggerRound()
			k.cfg.Waker.Wake()
			break
		}
	}
	k.cfg.Waker.LeaseChanged(until)
}

// dropLeaseAfterSuspend drops the lease if the machine has been suspended. The kernel's timeouts do not count
// time in suspend, so they would enforce the expiry too late. It must be called before every use of the
// lease. The caller holds mu.
func (k *Keeper) dropLeaseAfterSuspend() {
	slept := k.cfg.Suspend.Detect()
	//safeguard:suspend-unnoticed
	if slept == 0 {
		return
	}
	if now := k.cfg.Clock(); k.inherited.until.After(now) {
		k.inherited.until = now // expired rather than zero, so that inherited resources are stopped
	}
	k.inherited.file.Write(k.cfg.Clock())
	if k.abandoned {
		k.applyEffects(k.machine.Drop())
	} else {
		k.applyEffects(k.machine.Step(lease.Suspended{}, k.cfg.Clock()))
	}
	k.cfg.Log.Warn("this machine was suspended; its lease has expired", "suspended", slept)
	k.cfg.Waker.Wake()
}

// SetReport sets the report that heartbeats carry. A changed report is sent immediately.
func (k *Keeper) SetReport(report cluster.Report) {
	k.mu.Lock()
	defer k.mu.Unlock()
	changed := k.sender.version == 0 || !k.sender.report.Equal(report)
	k.sender.report = report
	if changed {
		k.sender.version++
		k.stepLocked(lease.HeartbeatRequested{})
	}
}

// SetNeeds describes what the lease must cover. n.Exiting is ignored; only ExtendForRestart sets it. If yields
// is true, this node stops sending heartbeats so that other nodes take over its groups. It still votes.
func (k *Keeper) SetNeeds(n lease.Needs, yields bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.sender.yields = yields
	n.Exiting = k.needs.Exiting
	if n != k.needs {
		k.needs = n
		k.stepLocked(lease.NeedsChanged{Needs: k.needs})
	}
}

// ExtendForRestart requests a lease that lasts until the next process has its own, and waits until that lease
// is granted or ctx is canceled. From then on every heartbeat carries a shutdown notice.
func (k *Keeper) ExtendForRestart(ctx context.Context) {
	k.mu.Lock()
	t := k.cfg.Timing()
	enough := k.cfg.Clock().Add(t.Usable(t.Longest))
	k.needs.Exiting = true
	k.stepLocked(lease.NeedsChanged{Needs: k.needs})
	k.mu.Unlock()
	for {
		k.mu.Lock()
		leaseChanged, until := k.leaseChanged, k.machine.Until()
		k.mu.Unlock()
		if !until.Before(enough) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-leaseChanged:
		}
	}
}

// GraceUntil returns the result of lease.Machine.GraceUntil.
func (k *Keeper) GraceUntil() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.machine.GraceUntil()
}

// LongestPromise returns the longest lease that this node may promise, or may have promised recently.
func (k *Keeper) LongestPromise() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.machine.LongestPromise()
}

// Abandon permanently stops renewing the lease. It is for an agent whose supervisor has died.
func (k *Keeper) Abandon() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.abandoned = true
}

// IsAbandoned reports whether Abandon or Revoke has been called.
func (k *Keeper) IsAbandoned() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.abandoned
}

// Report returns the latest report of this node, even if no heartbeat has carried it.
func (k *Keeper) Report() cluster.Report {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.sender.report
}
