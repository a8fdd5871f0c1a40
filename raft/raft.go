// Package raft replicates cluster.State with hashicorp/raft. It provides the log store, snapshots, the
// transport and support for witnesses.
//
// The package makes no decisions about groups. It stores commands, applies them in log order and reports the
// leader. Comments refer to hashicorp/raft as "the library". DESIGN.md explains the extensions and why they
// are safe.
package raft

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"reflect"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	hraft "github.com/hashicorp/raft"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

var (
	// ErrUnknownOutcome means that leadership was lost while a command was in flight. The command may or may
	// not be applied.
	ErrUnknownOutcome = errors.New("leadership was lost while the command was in progress. " +
		"The command may still take effect, so check `hactl status` before you repeat it")
	// ErrStorage means that the data directory cannot be read or written correctly.
	ErrStorage = errors.New("raft storage")
	// ErrDamaged means that the data on disk is corrupt, so a restart does not help. It always comes with
	// ErrStorage.
	ErrDamaged = errors.New("the raft state is damaged")
	// ErrInUse means that a running agent has locked the data directory. It always comes with ErrStorage.
	ErrInUse = errors.New("the store is in use")
	// ErrWiped means that the data directory has no Raft state although this node has been in the cluster.
	ErrWiped = errors.New("the raft state is missing")
	// ErrExists is returned by Bootstrap if the directory already has Raft state.
	ErrExists = errors.New("raft state already exists")
	// ErrRemoved means that this node has removed itself from the Raft configuration.
	ErrRemoved = errors.New("this node was removed from the cluster")
	// ErrNewerVersion means that a log entry or snapshot requires a newer version of had.
	ErrNewerVersion = errors.New("the cluster runs a newer version of had, which this version is not compatible with")
	// ErrClosed means that Close has been called.
	ErrClosed = errors.New("raft is closed")
)

// NotLeaderError is returned for an operation that only the leader can perform. The operation had no effect.
type NotLeaderError struct {
	Leader string // empty if unknown
}

func (e NotLeaderError) Error() string {
	if e.Leader == "" {
		return "this node is not the leader, and no leader is known"
	}
	return "this node is not the leader; the leader is " + e.Leader
}

// Dialer connects to nodes by name, like transport.Dialer. It must detect dead connections itself. Twice
// Timing.RaftHeartbeat is a suitable timeout.
type Dialer interface {
	Dial(ctx context.Context, node, alpn string) (net.Conn, error)
}

// Config configures Open. Fields are required unless they are marked as optional.
type Config struct {
	Name    string // this node's name, which is also its Raft ID and address
	DataDir string // existing directory for raft.db and snapshots/
	Fresh   bool   // optional; allows an empty DataDir on the first start after init or join
	// Incarnation identifies the cluster's history and changes with each forced quorum. Peers with another
	// incarnation are rejected. It is empty until the first forced quorum.
	Incarnation string
	// AdmittedIndex is an optional log index at which the cluster knew this node's identity. A joining node
	// receives the log from the start and must not act on that history, so State is empty and OnChange is not
	// called before this index.
	AdmittedIndex uint64
	Dialer        Dialer
	Listener      net.Listener // for transport.ALPNRaft; closed by Close
	Timing        lease.Timing // initial timers; see SetTiming
	Log           *slog.Logger

	IsWitness  func(node string) bool   // reports whether a node may vote but not lead
	MaxApplied func(node string) uint64 // returns the highest index that a node is known to have applied
	// SealKeys returns the keys with which members authenticate log entries, the current key first. A witness
	// has none.
	SealKeys func() [][]byte

	// NeedsBootGuard is optional. It receives the stored state if this node is the only voter in it. If it returns true,
	// the node stands for election only after a comparison with another member's history, or after AllowElection.
	NeedsBootGuard func(cluster.State) bool

	// OnChange receives the new state after every applied entry and snapshot restore. It must not block.
	OnChange func(cluster.State)

	disableHints bool                  // lets tests measure latency without commit hints
	peerName     func(net.Conn) string // lets tests identify peers without TLS
}

const (
	maxPooledConns      = 3    // per peer: one each for heartbeats, replication and hints
	snapshotThreshold   = 1024 // entries
	trailingLogs        = 1024 // entries kept for followers that are slightly behind
	witnessTrailingLogs = 1 << 15
	snapshotInterval    = 30 * time.Second
	snapshotsKept       = 2
	// rpcTimeout is long because a response may wait for a slow disk. The Dialer detects dead peers sooner.
	rpcTimeout = 10 * time.Second
	// commitTimeout is long because the library's own commit notification only has to make up for lost hints.
	commitTimeout = time.Second

	// enqueueTimeout limits the wait for the library's main goroutine to accept a command. It is generous
	// because that goroutine blocks while it writes the log, and a slow disk must not look like lost
	// leadership. A follower rejects commands immediately. Callers that need the result must wait longer than
	// this.
	//safeguard:raft-slow-is-deposed
	enqueueTimeout = 2 * time.Second
)

// Raft is this node's Raft server.
type Raft struct {
	cfg   Config
	raft  *hraft.Raft // nil until ready is closed
	fsm   *fsm
	store *store
	trans *peerTransport
	hints *hinter
	guard *historyGuard

	snapshots hraft.SnapshotStore

	atStartup         DiskState                        // the contents of the data directory when Open read it
	timing            atomic.Pointer[lease.Timing]     // the current Raft timers
	oldestUncommitted atomic.Pointer[uncommittedEntry] // as last seen by IsCommitStalled; may be nil

	// ready is closed once raft is set. The library's goroutines can call the transport and the store before that.
	ready  chan struct{}
	closed chan struct{}   // closed at the end of Close
	ctx    context.Context // canceled with the reason for stopping
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup

	mu                sync.Mutex
	leadershipChanged chan struct{} // closed and replaced at each change

	// shutdown calls the library's Shutdown once, because only the future of the first call can be waited for.
	shutdown  func() hraft.Future
	closeOnce sync.Once
	closeErr  error
}

// Open starts the Raft server from the data on disk. Errors about the data directory wrap ErrStorage or
// ErrWiped and include a remedy. Open never repairs or discards damaged data.
func Open(cfg Config) (_ *Raft, err error) {
	if err := cfg.Timing.Validate(); err != nil {
		return nil, fmt.Errorf("opening raft: %w", err)
	}
	r := &Raft{
		cfg:               cfg,
		ready:             make(chan struct{}),
		closed:            make(chan struct{}),
		leadershipChanged: make(chan struct{}),
	}
	r.timing.Store(&cfg.Timing)
	r.ctx, r.cancel = context.WithCancelCause(context.Background())
	defer func() {
		if err != nil {
			r.cancel(err)
			cfg.Listener.Close()
		}
	}()
	if r.store, err = openStore(filepath.Join(cfg.DataDir, StoreFile), cfg.Fresh, r.fail); err != nil {
		return nil, err
	}
	logger := newLibraryLogger(cfg.Log)
	snaps, err := r.loadDiskState(logger)
	if err != nil {
		return nil, errors.Join(err, r.store.Close())
	}
	r.guard = newHistoryGuard(r)
	r.snapshots = chainedSnapshots{snaps, r.guard.chainForSnapshot}
	r.fsm = newFSM()
	r.fsm.onChange = cfg.OnChange
	r.fsm.log = cfg.Log
	r.fsm.halt = r.fail
	//safeguard:past-acted-on
	if r.atStartup.State.Index < cfg.AdmittedIndex {
		r.fsm.visibleFrom = cfg.AdmittedIndex
	}
	r.trans = newPeerTransport(r, logger)
	r.hints = &hinter{node: r, trans: r.trans.NetworkTransport, peers: map[hraft.ServerID]*hintPeer{}}
	if r.raft, err = r.startLibrary(); err != nil {
		r.trans.Close()
		r.trans.stream.closeConns()
		return nil, errors.Join(err, r.store.Close())
	}
	r.fsm.onRestore = r.guard.onRestored // The guard already has the snapshot that the library has restored at its start.
	r.shutdown = sync.OnceValue(r.raft.Shutdown)
	r.store.stopping, r.store.onDiskChange = r.ctx.Done(), r.onDiskChange
	r.store.live.Store(true)
	close(r.ready)
	r.startWorkers()
	return r, nil
}

// loadDiskState opens the snapshots, sets r.atStartup and cleans up after a crash.
func (r *Raft) loadDiskState(logger hclog.Logger) (hraft.SnapshotStore, error) {
	removeIncompleteSnapshots(r.cfg.DataDir)
	snaps, err := openSnapshots(r.cfg.DataDir, logger)
	if err != nil {
		return nil, err
	}
	if r.atStartup, err = replay(r.cfg.DataDir, r.store, snaps); err != nil {
		return nil, err
	}
	if err := r.store.refreshFile(); err != nil {
		return nil, err
	}
	// The library stores a received snapshot and then deletes the old log. After a crash between these steps, the
	// entries that follow the snapshot would leave a gap in that log.
	last := r.store.last.Load()
	//safeguard:log-before-snapshot
	if last < r.atStartup.Position.Index {
		if err := r.store.DeleteRange(0, last); err != nil {
			return nil, err
		}
	}
	return snaps, nil
}

// startLibrary calls the library's constructor, and converts its panic on a gap in the log into an error.
func (r *Raft) startLibrary() (hr *hraft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil {
			hr, err = nil, cmp.Or(checkSnapshotsOpenable(r.cfg.DataDir), // The library skips a locked snapshot.
				newDamageError(r.cfg.DataDir, fmt.Errorf("the log does not continue the snapshot: %v", p)))
		}
	}()
	log := sealingStore{store: r.store, node: r}
	hr, err = hraft.NewRaft(r.libraryConfig(r.cfg.Timing), r.fsm, log, log, r.snapshots, r.trans)
	if err != nil {
		return nil, cmp.Or(checkSnapshotsOpenable(r.cfg.DataDir), newDamageError(r.cfg.DataDir, err))
	}
	return hr, nil
}

func (r *Raft) libraryConfig(t lease.Timing) *hraft.Config {
	c := hraft.DefaultConfig()
	c.LocalID = hraft.ServerID(r.cfg.Name)
	c.HeartbeatTimeout = t.RaftHeartbeat
	c.ElectionTimeout = max(t.RaftElection, t.RaftHeartbeat)
	//safeguard:elected-before-guard
	if r.guard.booting {
		c.HeartbeatTimeout, c.ElectionTimeout = neverTimeout, neverTimeout
	}
	c.LeaderLeaseTimeout = t.RaftLease
	c.CommitTimeout = commitTimeout
	c.SnapshotThreshold = snapshotThreshold
	c.SnapshotInterval = snapshotInterval
	c.TrailingLogs = trailingLogsFor(r.cfg)
	c.PreVoteDisabled = false  // A node that returns from a partition must not depose the leader.
	c.ShutdownOnRemove = false // Remove does the shutdown, because Close could not wait for the library's own.
	c.NoLegacyTelemetry = true
	c.Logger = newLibraryLogger(r.cfg.Log)
	return c
}

// SetTiming changes the Raft timers as far as the library allows while it runs. A new t.RaftLease takes effect at the
// next Open, and until then the previous value limits the heartbeat timeout. Calls must not overlap.
func (r *Raft) SetTiming(t lease.Timing) error {
	r.trans.pacer.setTiming(r.cfg.Timing, t)

	// The library refuses a heartbeat timeout below the leader lease. It accepts a much longer one, but the leader would
	// then step down between two of its own heartbeats, which are up to a fifth of the timeout apart.
	if fixed := r.cfg.Timing.RaftLease; t.RaftLease != fixed {
		t.RaftLease = fixed
		t.RaftHeartbeat = min(max(t.RaftHeartbeat, fixed), 2*fixed)
	}
	t.RaftElection = max(t.RaftElection, t.RaftHeartbeat)

	r.guard.mu.Lock()
	defer r.guard.mu.Unlock()
	r.timing.Store(&t)
	return r.guard.reloadTimers()
}

// startWorkers subscribes to the library's observations and starts the background goroutines. They shut the
// library down and exit when r.ctx is done.
func (r *Raft) startWorkers() {
	ch := make(chan hraft.Observation, 16) // If it overflows, a notification is pending anyway.
	candidates := make(chan hraft.RequestPreVoteRequest, 1)
	obs := hraft.NewObserver(ch, false, func(o *hraft.Observation) bool {
		switch data := o.Data.(type) {
		case hraft.LeaderObservation, hraft.RaftState:
			return true
		case hraft.RequestPreVoteRequest:
			select {
			case candidates <- data:
			default: // The candidate will retry.
			}
		}
		return false
	})
	r.raft.RegisterObserver(obs)
	r.wg.Go(r.detectRemovalLoop)
	r.wg.Go(r.trans.receiveLoop)
	r.wg.Go(r.guard.backfillMembers)
	r.wg.Go(func() { r.backfillLoop(candidates) })
	r.wg.Go(func() {
		defer r.raft.DeregisterObserver(obs)
		for {
			select {
			case <-ch:
				r.notifyLeadershipChange()
			case <-r.ctx.Done():
				r.notifyLeadershipChange()
				r.shutdown()
				return
			}
		}
	})
}

func (r *Raft) notifyLeadershipChange() {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.leadershipChanged)
	r.leadershipChanged = make(chan struct{})
}

// Changed returns a channel that is closed at the next state change. Call it before State to avoid missing a
// change.
func (r *Raft) Changed() <-chan struct{} { return *r.fsm.changedCh.Load() }

// LeadershipChanged returns a channel that is closed when the leader or this node's Raft role may have
// changed. Call it before Leader or IsLeader to avoid missing a change.
func (r *Raft) LeadershipChanged() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leadershipChanged
}

// RefusedBy returns a node that rejects this node's certificate, or "" if there is none. That happens after
// this node was removed, or after quorum was forced without it.
func (r *Raft) RefusedBy() string {
	by, _ := r.trans.stream.refusedBy.Load().(string)
	return by
}

// Position returns the end of this node's log, which may be uncommitted.
func (r *Raft) Position() Position {
	last := r.raft.LastIndex()
	return Position{Index: last, Term: r.termAt(last), Applied: r.State().Index}
}

// termAt returns the term of a log entry or of the snapshot's last entry. It returns 0 for any other index.
func (r *Raft) termAt(index uint64) uint64 {
	var l hraft.Log
	if index > 0 && r.store.read(index, &l) == nil {
		return l.Term
	}
	if stats := r.raft.Stats(); stats["last_snapshot_index"] == strconv.FormatUint(index, 10) {
		term, _ := strconv.ParseUint(stats["last_snapshot_term"], 10, 64)
		return term
	}
	return 0
}

// State returns the latest applied state. Callers must not modify it.
func (r *Raft) State() cluster.State { return r.fsm.visibleState() }

// IsCaughtUp reports whether a state at index includes all entries in this node's stored log. Until then, a
// restarted agent may not see facts that it reported itself. Uncommitted entries do not block it forever,
// because the next leader commits or removes them.
//
// The disk may have been reverted to a snapshot. The result is therefore also false until a leader has sent a commit
// index, and while another member has reported more committed entries.
func (r *Raft) IsCaughtUp(index uint64) bool {
	r.guard.mu.Lock()
	defer r.guard.mu.Unlock()
	isConfirmed := r.raft.CommitIndex() > 0 || r.guard.chain.Last == 0
	return isConfirmed && !r.guard.isBehind() && index >= r.store.lastFSMIndex.Load()
}

// MembershipState returns the state from which this node determines who belongs to the cluster.
//
// After a restart, entries after the snapshot are applied only when a leader reports them as committed, but
// that leader may have joined in one of these entries. Until this node has caught up, the result therefore
// includes the whole stored log.
func (r *Raft) MembershipState() cluster.State {
	st := r.State()
	caughtUp := st.Index >= r.atStartup.State.Index
	logSuperseded := r.fsm.term.Load() > r.atStartup.lastCommandTerm
	if caughtUp || logSuperseded {
		return st
	}
	return r.atStartup.State
}

// Snapshot takes a snapshot of the applied state, regardless of the size of the log.
func (r *Raft) Snapshot(ctx context.Context) error {
	return r.await(ctx, func() hraft.Future { return r.raft.Snapshot() })
}

// Propose replicates a command and returns the result of applying it. After a NotLeaderError the command had
// no effect. After ErrUnknownOutcome or a context error it may still be applied.
func (r *Raft) Propose(ctx context.Context, c cluster.Proposal) (cluster.Result, error) {
	b, err := json.Marshal(c)
	if err != nil {
		return cluster.Result{}, fmt.Errorf("encoding command %s: %w", c.Kind(), err)
	}
	var f hraft.ApplyFuture
	if err := r.await(ctx, func() hraft.Future {
		f = r.raft.Apply(b, enqueueTimeout)
		return f
	}); err != nil {
		return cluster.Result{}, fmt.Errorf("proposing %s: %w", c.Kind(), err)
	}
	a, ok := f.Response().(applyResponse)
	if !ok {
		return cluster.Result{}, fmt.Errorf("proposing %s: the state machine returned %T", c.Kind(), f.Response())
	}
	if !r.cfg.disableHints {
		r.hints.recordCommit(f.Index(), a.term)
	}
	return a.result, nil
}

// Barrier waits until all preceding entries are applied locally, which also confirms that this node is the
// leader of a quorum. It returns the same errors as Propose.
func (r *Raft) Barrier(ctx context.Context) error {
	return r.await(ctx, func() hraft.Future { return r.raft.Barrier(enqueueTimeout) })
}

// Close stops the server and waits until its files are closed. The node stays in the Raft configuration.
func (r *Raft) Close() error {
	r.closeOnce.Do(func() {
		r.cancel(ErrClosed)
		f := r.shutdown()
		r.trans.stream.closeConns() // This unblocks pending RPCs.
		err := f.Error()
		r.trans.Close()
		r.trans.CloseStreams()
		r.trans.stream.closeConns()
		r.hints.close()
		r.wg.Wait()
		r.trans.stream.waitForAccepted()
		r.closeErr = errors.Join(err, r.store.Close())
		close(r.closed)
	})
	return r.closeErr
}

// uncommittedEntry records when an entry was first seen waiting for its commit.
type uncommittedEntry struct {
	index uint64
	since time.Time
}

// fail stops the server permanently. It does not change the data on disk.
func (r *Raft) fail(err error) {
	if r.ctx.Err() == nil {
		r.cfg.Log.Error("stopping raft on this node because of an error", "err", err)
	}
	r.cancel(err)
}

// Done returns a channel that is closed when the server stops. Err then returns the reason.
func (r *Raft) Done() <-chan struct{} { return r.ctx.Done() }

// Err returns nil while the server is running. Afterwards it returns ErrClosed, ErrRemoved, or an error that
// wraps ErrStorage or ErrNewerVersion.
func (r *Raft) Err() error { return context.Cause(r.ctx) }

// Leader returns the name of the leader, or "" if none is known. As a safeguard it never returns a witness,
// because members run the leader's commands and send it secrets.
func (r *Raft) Leader() string {
	_, id := r.raft.LeaderWithID()
	id = cmp.Or(r.leaderWhileStalled(), id)
	if r.isWitness(string(id)) {
		return ""
	}
	return string(id)
}

// IsLeader reports whether this node considers itself the leader. Another node may have been elected since;
// use Barrier to be sure.
func (r *Raft) IsLeader() bool {
	return r.raft.State() == hraft.Leader && r.ctx.Err() == nil && r.DiskError() == nil && r.leaderWhileStalled() == ""
}

// IsCommitStalled reports whether this node is the leader and an entry has been uncommitted for more than a
// second. The time counts from the first call that saw the entry, so callers must poll.
//
// A follower with a hung disk causes this. It still responds to heartbeats, so the leader does not step down.
// That is intended, because a disk that is merely slow would also be too slow for an election.
func (r *Raft) IsCommitStalled() bool {
	next := r.raft.CommitIndex() + 1
	switch before := r.oldestUncommitted.Load(); {
	case !r.IsLeader() || next > r.raft.LastIndex():
		r.oldestUncommitted.Store(nil)
	case before == nil || before.index != next:
		r.oldestUncommitted.Store(&uncommittedEntry{next, time.Now()})
	default:
		return time.Since(before.since) > diskHangTimeout/2
	}
	return false
}

// Term returns the current Raft term.
func (r *Raft) Term() uint64 { return r.raft.CurrentTerm() }

// await runs a library call and waits for its future or for ctx. The call cannot be canceled, so it continues
// in the background. It finishes at the latest when the leader steps down for lack of quorum, or at Close.
func (r *Raft) await(ctx context.Context, call func() hraft.Future) error {
	if r.ctx.Err() != nil {
		return r.Err()
	}
	done := make(chan error, 1)
	go func() { done <- withShutdownChannel(call(), r.closed).Error() }()
	select {
	case err := <-done:
		return r.translateError(err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// withShutdownChannel makes f fail when shutdown is closed, because the library abandons some futures when it
// stops. Its unexported futures have a field for this, but it sets the field only on a few (deferError in
// v1.7.3). Only the Error method reads the field.
func withShutdownChannel(f hraft.Future, shutdown chan struct{}) hraft.Future {
	if v := reflect.Indirect(reflect.ValueOf(f)); v.Kind() == reflect.Struct {
		if field := v.FieldByName("ShutdownCh"); field.CanSet() {
			field.Set(reflect.ValueOf(shutdown))
		}
	}
	return f
}

// translateError converts a library error into an error of this package.
func (r *Raft) translateError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, hraft.ErrLeadershipLost), errors.Is(err, hraft.ErrAbortedByRestore):
		return ErrUnknownOutcome
	case errors.Is(err, hraft.ErrNotLeader), errors.Is(err, hraft.ErrLeadershipTransferInProgress),
		errors.Is(err, hraft.ErrEnqueueTimeout):
		leader := r.Leader()
		if leader == r.cfg.Name {
			leader = "" // This node is stalled or is transferring leadership.
		}
		return NotLeaderError{Leader: leader}
	case r.Err() != nil: // The library does not wrap the cause.
		return r.Err()
	}
	return err
}

func (r *Raft) isWitness(name string) bool { return r.cfg.IsWitness(name) }

// voters returns the voters of the latest configuration, which may be uncommitted.
func (r *Raft) voters() (ids []hraft.ServerID) {
	for _, sv := range r.raft.GetConfiguration().Configuration().Servers {
		if sv.Suffrage == hraft.Voter {
			ids = append(ids, sv.ID)
		}
	}
	return ids
}
