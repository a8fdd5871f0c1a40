// Package heartbeat keeps this node's lease and answers the heartbeats of other nodes. lease.Machine decides; this package
// sends, waits and reports. Heartbeats also carry each node's report of itself.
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
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/internal/supervisor"
	"hacluster/internal/transport"
	"hacluster/raft"
)

// errNotOwner: the state does not give the group to this node.
var errNotOwner = errors.New("this node no longer owns the group")

// abandonedTickInterval is the wait between two ticks of a process that takes no lease any more.
const abandonedTickInterval = 2 * time.Second

// Config of a Keeper. Everything is required unless it says otherwise.
type Config struct {
	Ctx            context.Context // of the node: heartbeats in flight end with it
	Name           string
	StartedAt      time.Time // this process, by Clock
	Clock          clock.Clock
	Suspend        *clock.SuspendDetector // used by nothing else
	Log            *slog.Logger
	Timing         func() lease.Timing   // in force
	LongestPromise time.Duration         // the longest lease that a process of this node may have promised
	LeaseFile      string                // holds the end of the lease for the next process
	Pauses         *diagnostics.Recorder // optional: receives the heartbeats of other nodes

	// NeedsBootGuard reports whether a state requires AllowStart before the first lease after a boot. Optional.
	NeedsBootGuard func(cluster.State) bool

	Links *transport.Links
	Sides *transport.Links            // to the other addresses of voters that have several
	Ways  func(voter string) []string // these addresses, as Sides names them

	Renewed func(until time.Time) // called with each other end of the lease; must not wait
	Wake    func()                // called when the lease may cover other groups; must not wait
}

// Log is this node's copy of the replicated log.
type Log interface {
	State() cluster.State
	Ready(index uint64) bool         // a state that ends there has reached the end of the log on this node's disk
	Servers() ([]raft.Server, error) // by the newest configuration, committed or not
	IsLeader() bool
	Remind(node string) // of the committed entries
}

// Leader is the controller of this node, which sleeps while another node leads. Its methods must not wait, nor call the
// Keeper.
type Leader interface {
	Kick()                                         // something has changed that a leader must check
	Reported(node string, old, now cluster.Report) // a node reports something else
	Closed(node string) bool                       // a majority of the voters cannot open connections to it
	ReportedClosed()                               // a leader reports that of this node
}

// Keeper runs both ends of the lease protocol on this node.
type Keeper struct {
	Process string // random, one per process
	Reports Reports

	cfg        Config
	leader     Leader
	sender     sender
	timerReset chan struct{} // the timer must be set again

	mu            sync.Mutex
	replica       replica
	machine       *lease.Machine
	needs         lease.Needs
	nextTick      time.Time     // tick
	firstLeaseAt  time.Time     // when this process can hold a lease for the first time
	leaseChanged  chan struct{} // closed and replaced when the lease was extended
	inherited     inheritedLease
	abandoned     bool   // see Abandon
	memberReturns uint64 // see Returns

	stopwatch diagnostics.Stopwatch
	mayStart  bool // the boot guard has no objection
}

// replica is this node's copy of the state, as the machine knows it.
type replica struct {
	log        Log // nil: not open yet
	state      cluster.State
	caughtUpAt time.Time // when it had reached the end of the log on this node's disk; zero: it has not
}

// inheritedLease is what a process of this node leaves to the next one.
type inheritedLease struct {
	file  *supervisor.LeaseFile
	until time.Time // end of the previous process's lease; zero once this process holds its own
}

// New makes a Keeper. It promises nothing and sends no heartbeat before Open.
func New(cfg Config) *Keeper {
	id := make([]byte, 8)
	rand.Read(id)
	k := &Keeper{Process: hex.EncodeToString(id), cfg: cfg, timerReset: make(chan struct{}, 1), leaseChanged: make(chan struct{})}
	k.Reports.self, k.Reports.clock = cfg.Name, cfg.Clock
	k.sender = sender{k: k, destinations: map[string]*destination{}}
	now := cfg.Clock()
	k.machine = lease.NewMachine(cfg.Name, k.Process, cfg.Timing(), cfg.LongestPromise, now)
	k.inherited.file, k.inherited.until = supervisor.OpenLeaseFile(cfg.LeaseFile, now, cfg.LongestPromise)
	k.mayStart = !k.inherited.until.IsZero() // only the agent was restarted, and its lease is still valid
	return k
}

// Open starts to follow the state. It comes before Loop.
func (k *Keeper) Open(log Log, leader Leader) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.leader, k.replica.log = leader, log
	k.applyLocked(log.State()) // not an older one: what was applied before this call is not told again
}

// Close comes last.
func (k *Keeper) Close() { k.inherited.file.Close() }

// Run sends ticks to the machine until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	defer k.sender.close()
	opened := k.cfg.Clock()
	timer := clock.NewTimer()
	defer timer.Close()
	k.Step(lease.Tick{})
	for logged := false; ; {
		k.mu.Lock()
		next, first, ready := k.nextTick, k.firstLeaseAt, k.replica.caughtUpAt
		k.mu.Unlock()
		if !logged && !first.IsZero() {
			// Until then only the rest of the previous process's lease covers what runs here: a slow start shows as an
			// outage.
			at := func(t time.Time) time.Duration { return t.Sub(k.cfg.StartedAt).Round(100 * time.Microsecond) }
			k.cfg.Log.Info("this agent holds a lease", "opened", at(opened), "caught_up", at(ready), "lease", at(first))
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

// Applied accepts a newer state. It is called for each state, in order, before anything acts by it.
func (k *Keeper) Applied(st cluster.State) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.applyLocked(st)
}

func (k *Keeper) applyLocked(st cluster.State) {
	if k.replica.log == nil || st.Index < k.replica.state.Index {
		return
	}
	k.noteRecordedReturns(st)
	if k.replica.state = st; k.replica.caughtUpAt.IsZero() && k.isReady(st) {
		k.replica.caughtUpAt = k.cfg.Clock()
	}
	k.stepLocked(lease.Applied{State: st.Lease(k.cfg.Name, !k.replica.caughtUpAt.IsZero())})
}

// Step passes an event to the machine.
func (k *Keeper) Step(e lease.Event) lease.Effects {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.stepLocked(e)
}

// stepLocked is Step for a caller that holds mu.
func (k *Keeper) stepLocked(e lease.Event) lease.Effects {
	k.dropLeaseAfterSuspend()
	if k.replica.caughtUpAt.IsZero() && k.replica.log != nil && k.isReady(k.replica.state) {
		k.applyLocked(k.replica.state) // the end of the log was never committed, and was dropped
		k.cfg.Wake()
	}
	//safeguard:abandoned-renews
	if k.abandoned {
		k.nextTick = k.cfg.Clock().Add(abandonedTickInterval)
		return lease.Effects{Wake: k.nextTick}
	}
	return k.applyEffects(k.machine.Step(e, k.cfg.Clock()))
}

// applyEffects executes the effects of the machine. The caller holds mu.
func (k *Keeper) applyEffects(effects lease.Effects) lease.Effects {
	k.stopwatch.Advance(k.cfg.Clock(), k.nextTick)
	//safeguard:blind-owner-renews
	if effects.Heartbeat != nil && !k.sender.yields {
		k.sender.broadcast(*effects.Heartbeat)
	}
	if effects.Lease { // another end of it, or a clearance
		until, now := k.machine.Until(), k.cfg.Clock()
		k.inherited.file.Leave(until)
		if k.firstLeaseAt.IsZero() && !k.replica.caughtUpAt.IsZero() && until.After(now) {
			k.firstLeaseAt = now
		}
		close(k.leaseChanged)
		k.leaseChanged = make(chan struct{})
		for _, gs := range k.replica.state.Groups { // order-free
			if gs.Taken > 0 { // it may be cleared now
				k.leader.Kick()
				k.cfg.Wake()
				break
			}
		}
		k.cfg.Renewed(until)
	}
	if effects.Wake.Before(k.nextTick) || k.nextTick.IsZero() {
		clock.Wake(k.timerReset)
	}
	k.nextTick = effects.Wake
	return effects
}

// dropLeaseAfterSuspend drops the lease after this machine was suspended. The kernel enforces the end of a lease by ticks, which do
// not count during a suspend, so it would end the lease too late. The call comes before every use of the lease. The
// caller holds mu.
func (k *Keeper) dropLeaseAfterSuspend() {
	slept := k.cfg.Suspend.Detect()
	//safeguard:suspend-unnoticed
	if slept == 0 {
		return
	}
	if now := k.cfg.Clock(); k.inherited.until.After(now) {
		k.inherited.until = now // it has ended, but there was one: what the former process started must end
	}
	k.inherited.file.Leave(k.cfg.Clock())
	if k.abandoned {
		k.applyEffects(k.machine.Drop())
	} else {
		k.applyEffects(k.machine.Step(lease.Suspended{}, k.cfg.Clock()))
	}
	k.cfg.Log.Warn("this machine was suspended; its lease has expired", "suspended", slept)
	k.cfg.Wake()
}

// SetReport sets the report for the voters; a change is sent at once.
func (k *Keeper) SetReport(report cluster.Report) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.sender.setReport(report) {
		k.stepLocked(lease.News{})
	}
}

// SetNeeds sets what the lease is for; Ending is left to End. A node that yields sends no heartbeats, so that the others
// take its groups over. It still votes.
func (k *Keeper) SetNeeds(n lease.Needs, yields bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.sender.yields, n.Ending = yields, k.needs.Ending
	if n != k.needs {
		k.needs = n
		k.stepLocked(lease.Needed{Needs: k.needs})
	}
}

// ExtendForRestart asks for a lease that lasts until the next process has its own, and waits for it. From now on every heartbeat
// reports that this process ends in order.
func (k *Keeper) ExtendForRestart(ctx context.Context) {
	k.mu.Lock()
	t := k.cfg.Timing()
	enough := k.cfg.Clock().Add(t.Usable(t.Longest))
	k.needs.Ending = true
	k.stepLocked(lease.Needed{Needs: k.needs})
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

// GraceUntil is as lease.Machine.GraceUntil.
func (k *Keeper) GraceUntil() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.machine.GraceUntil()
}

// LongestPromise is the longest lease that this node may promise, or may have promised lately.
func (k *Keeper) LongestPromise() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.machine.Longest()
}

// Abandon stops every extension of the lease: no supervisor enforces its end any more.
func (k *Keeper) Abandon() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.abandoned = true
}

// IsAbandoned reports whether Abandon was called.
func (k *Keeper) IsAbandoned() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.abandoned
}
