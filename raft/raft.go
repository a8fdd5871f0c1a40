// Package raft replicates placement.State: log, votes, snapshots, leader election and transport.
//
// It decides nothing about groups. It applies commands in the order of the log, keeps them on disk, and reports the
// leader. DESIGN.md explains its structure, and why the commit hint is safe.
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
	"strconv"
	"sync"
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// Sentinels; ErrNotLeader is a type because it contains the leader.
var (
	// ErrUnknownOutcome: leadership was lost while a command was in progress. It may still be applied, or never.
	ErrUnknownOutcome = errors.New("leadership was lost while the command was under way: it may still take effect, look " +
		"at the state before repeating it")
	// ErrStorage: the data directory cannot be read or written correctly.
	ErrStorage = errors.New("raft storage")
	// ErrDamaged: the data on disk cannot be trusted; a restart does not fix that. Always with ErrStorage.
	ErrDamaged = errors.New("the raft state is damaged")
	// ErrInUse: a running agent uses the directory. Always with ErrStorage.
	ErrInUse = errors.New("it is in use")
	// ErrWiped: the directory holds no Raft state although this node has been a member.
	ErrWiped = errors.New("the raft state is gone")
	// ErrExists: Bootstrap on a directory that has Raft state.
	ErrExists = errors.New("raft state exists already")
	// ErrRemoved: the group has removed this node.
	ErrRemoved = errors.New("this node was removed from the cluster")
	// ErrNewer: the log has an entry that only a later version can apply.
	ErrNewer = errors.New("the cluster runs a newer version of had, which this one does not understand")
	// ErrClosed: Close was called.
	ErrClosed = errors.New("raft is closed")
)

// ErrNotLeader refuses an operation that only the leader can do; nothing was done.
type ErrNotLeader struct {
	Leader string // empty: none known
}

func (e ErrNotLeader) Error() string {
	if e.Leader == "" {
		return "this node does not lead and knows no leader"
	}
	return "this node does not lead, " + e.Leader + " does"
}

// Dialer calls nodes by name; wire.Dialer is one. Its DeadAfter bounds the wait for a dead connection: twice
// Timing.RaftHeartbeat is suitable.
type Dialer interface {
	Dial(ctx context.Context, node, alpn string) (net.Conn, error)
}

// Config is what Open needs; all fields are required unless marked.
type Config struct {
	Name    string // of this node; also its Raft id and address
	DataDir string // exists; raft.db and snapshots/ are kept in it
	Fresh   bool   // optional: first start after init or join, an empty DataDir is expected
	// Incarnation of the cluster, from this node's identity; peers of another one are refused. Optional: as founded.
	Incarnation string
	// Admitted is an entry at which the cluster knew this node's identity. Optional. A node that has joined gets the
	// log from its beginning, and must not act by what was before: State is empty until then, and Changed is not called.
	Admitted uint64
	Dialer   Dialer
	Listener net.Listener // delivers wire.ALPNRaft; Close closes it
	Timing   lease.Timing // at the start; see SetTiming
	Log      *slog.Logger

	Witness func(node string) bool   // which nodes vote and never lead
	Knew    func(node string) uint64 // the newest entry that a node is known to have applied
	// secrets that members share and witnesses do not have, the one in use first; none on a witness
	Seals func() [][]byte

	// Changed is called after every entry and every restore with the new state. It must not block.
	Changed func(cluster.State)

	noHint bool // tests measure without it
}

const (
	maxConns          = 3    // pooled per peer: heartbeat, replication, hint
	snapshotThreshold = 1024 // entries
	trailingLogs      = 1024 // entries kept for followers that are slightly behind
	witnessTrailing   = 1 << 15
	snapshotInterval  = 30 * time.Second
	snapshotsKept     = 2
	// an answer may wait for a slow disk; the Dialer's DeadAfter detects dead peers
	rpcTimeout = 10 * time.Second
	// hints notify followers of a commit; the library's own message covers a lost hint
	commitTimeout = time.Second

	// enqueueTimeout bounds the wait until the library's only goroutine accepts a command. That goroutine blocks while
	// it writes its log, for example the first entry of a new leader. So a slow disk does not mean that this node is not
	// the leader: a follower refuses at once. Callers that need the result of a command have to wait longer than this.
	//safeguard:raft-slow-is-deposed
	enqueueTimeout = 2 * time.Second
)

// Raft is this node's member of the group.
type Raft struct {
	group
	fsm   *fsm
	store *store
	end   Found // of the log at the start
	wg    sync.WaitGroup

	mu   sync.Mutex
	wake chan struct{} // closed at the next change of leadership

	shutdown  func() hraft.Future // the library's, of which only the first call's future waits
	closeOnce sync.Once
	closeErr  error
}

// Open starts this node's member from the data on disk. Errors about the data directory wrap ErrStorage or ErrWiped
// and say what to do; nothing is repaired or emptied silently.
func Open(cfg Config) (_ *Raft, err error) {
	if err := cfg.Timing.Validate(); err != nil {
		return nil, fmt.Errorf("opening raft: %w", err)
	}
	r := &Raft{group: group{server: newServer(cfg)}, wake: make(chan struct{})}
	defer func() {
		if err != nil {
			r.cancel(err)
			cfg.Listener.Close()
		}
	}()
	if r.store, err = openStore(filepath.Join(cfg.DataDir, StoreFile), cfg.Fresh, r.fault); err != nil {
		return nil, err
	}
	forgetUnfinished(cfg.DataDir)
	logger := Logger(cfg.Log)
	snaps, err := openSnapshots(cfg.DataDir, logger)
	if err != nil {
		return nil, errors.Join(err, r.store.Close())
	}
	if r.end, err = replay(cfg.DataDir, r.store, snaps); err != nil {
		return nil, errors.Join(err, r.store.Close())
	}
	// The library stores a snapshot that it was sent, and then forgets the log before it. It may have ended in between,
	// and what follows the snapshot would not continue that log.
	//safeguard:log-before-snapshot
	if last := r.store.last.Load(); last < r.end.Index {
		if err := r.store.DeleteRange(0, last); err != nil {
			return nil, errors.Join(err, r.store.Close())
		}
	}
	r.fsm = newFSM()
	r.fsm.changed, r.fsm.log, r.fsm.halt = cfg.Changed, cfg.Log, r.fault
	//safeguard:past-acted-on
	if r.end.State.Index < cfg.Admitted {
		r.fsm.from = cfg.Admitted
	}
	r.trans = newTransport(r.server, r.store, logger)
	r.hints = r.trans.hints
	if r.raft, err = r.start(snaps); err != nil {
		r.trans.Close()
		r.trans.stream.closeConns()
		return nil, errors.Join(err, r.store.Close())
	}
	//safeguard:raft-close-does-not-wait
	r.shutdown = sync.OnceValue(r.raft.Shutdown)
	r.store.live.Store(true)
	close(r.ready)
	r.watch()
	return r, nil
}

// start runs the library's constructor, which panics on a log with holes.
func (r *Raft) start(snaps hraft.SnapshotStore) (hr *hraft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil {
			hr, err = nil, cmp.Or(closedSnapshot(r.cfg.DataDir), // one that the library did not see
				damaged(r.cfg.DataDir, fmt.Errorf("the log does not continue the snapshot: %v", p)))
		}
	}()
	log := sealedLog{r.store, r.server}
	cache, err := hraft.NewLogCache(512, log)
	if err != nil {
		return nil, err
	}
	hr, err = hraft.NewRaft(r.libraryConfig(r.cfg.Timing), r.fsm, cache, log, snaps, r.trans)
	if err != nil {
		return nil, cmp.Or(closedSnapshot(r.cfg.DataDir), damaged(r.cfg.DataDir, err))
	}
	return hr, nil
}

func (r *Raft) libraryConfig(t lease.Timing) *hraft.Config {
	c := hraft.DefaultConfig()
	c.LocalID = hraft.ServerID(r.cfg.Name)
	c.HeartbeatTimeout = t.RaftHeartbeat
	c.ElectionTimeout = max(t.RaftElection, t.RaftHeartbeat)
	c.LeaderLeaseTimeout = t.RaftLease
	c.CommitTimeout = commitTimeout
	c.SnapshotThreshold = snapshotThreshold
	c.SnapshotInterval = snapshotInterval
	c.TrailingLogs = trailing(r.cfg)
	c.PreVoteDisabled = false  // a partitioned node that returns must not depose the leader
	c.ShutdownOnRemove = false // the library's own shutdown cannot be waited for: Remove does it
	c.NoLegacyTelemetry = true
	c.Logger = Logger(r.cfg.Log)
	return c
}

// watch turns the library's observations into wakes.
func (r *Raft) watch() {
	ch := make(chan hraft.Observation, 16) // dropping one is harmless: a wake is pending then
	candidates := make(chan hraft.RequestPreVoteRequest, 1)
	obs := hraft.NewObserver(ch, false, func(o *hraft.Observation) bool {
		switch data := o.Data.(type) {
		case hraft.LeaderObservation, hraft.RaftState:
			return true
		case hraft.RequestPreVoteRequest:
			select {
			case candidates <- data:
			default: // it asks again
			}
		}
		return false
	})
	r.raft.RegisterObserver(obs)
	r.wg.Go(r.inquire)
	r.wg.Go(r.trans.receive)
	r.wg.Go(func() { r.handOver(candidates) })
	r.wg.Go(func() {
		defer r.raft.DeregisterObserver(obs)
		for {
			select {
			case <-ch:
				r.wakeAll()
			case <-r.ctx.Done():
				r.wakeAll()
				r.shutdown()
				return
			}
		}
	})
}

func (r *Raft) wakeAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.wake)
	r.wake = make(chan struct{})
}

// DiskHangs reports that a write has not ended for seconds. The library does nothing else meanwhile.
func (r *Raft) DiskHangs() bool { return r.store.hangs() }

// Changed is closed at the next change of the state. Take it before reading the state, so that no change is missed.
func (r *Raft) Changed() <-chan struct{} { return *r.fsm.next.Load() }

// Leadership is closed when the leader, or this node's role in the group, may have changed. Take the channel, read,
// then wait: so no change is missed.
func (r *Raft) Leadership() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.wake
}

// RefusedBy is a node that refuses the certificate of this one, because this node was removed or the cluster
// continued without it; empty: none does.
func (r *Raft) RefusedBy() string {
	by, _ := r.trans.stream.refusedBy.Load().(string)
	return by
}

// Position is the end of this node's log, committed or not.
func (r *Raft) Position() Position {
	last := r.raft.LastIndex()
	return Position{Index: last, Term: r.termAt(last), Applied: r.State().Index}
}

// termAt is the term of an entry of the log, or of the last one in the snapshot; 0: there is no such entry.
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

// State is the newest applied state; treat it as immutable.
func (r *Raft) State() cluster.State { return r.fsm.shown() }

// Ready reports whether a state that ends at index has reached the end of the log on this node's disk. A new process
// may lack before that what this node itself has reported. An end that was never committed disappears with the next
// leader.
func (r *Raft) Ready(index uint64) bool { return index >= r.store.seen.Load() }

// Known is the state by which this node decides who is a member of the cluster. After a start no entry after the
// snapshot is applied before a leader reports what is committed, and only the end of the log may contain that leader.
// So the whole log counts until this node has caught up with it.
func (r *Raft) Known() cluster.State {
	if st := r.State(); st.Index >= r.end.State.Index || r.fsm.term.Load() > r.end.decided {
		return st
	}
	return r.end.State
}

// Snapshot writes a snapshot of the applied state now, independent of the size of the log.
func (r *Raft) Snapshot(ctx context.Context) error {
	return r.wait(ctx, func() hraft.Future { return r.raft.Snapshot() })
}

// Propose replicates a command and returns the result of the state machine. Leader only. ErrNotLeader means that
// nothing was done. After ErrUnknownOutcome, or an ended ctx, it may still be applied.
func (r *Raft) Propose(ctx context.Context, c cluster.Proposal) (cluster.Result, error) {
	b, err := json.Marshal(c)
	if err != nil {
		return cluster.Result{}, fmt.Errorf("encoding command %s: %w", c.Kind(), err)
	}
	var f hraft.ApplyFuture
	if err := r.wait(ctx, func() hraft.Future {
		f = r.raft.Apply(b, enqueueTimeout)
		return f
	}); err != nil {
		return cluster.Result{}, fmt.Errorf("proposing %s: %w", c.Kind(), err)
	}
	a, ok := f.Response().(applied)
	if !ok {
		return cluster.Result{}, fmt.Errorf("proposing %s: the state machine answered %T", c.Kind(), f.Response())
	}
	if !r.cfg.noHint {
		r.hints.committed(f.Index(), a.term)
	}
	return a.result, nil
}

// Barrier waits until every entry of earlier terms is applied here, and proves that a quorum still follows. Leader
// only.
func (r *Raft) Barrier(ctx context.Context) error {
	return r.wait(ctx, func() hraft.Future { return r.raft.Barrier(enqueueTimeout) })
}

// Close ends this node's member and waits for all that uses its files. It does not leave the group.
func (r *Raft) Close() error {
	r.closeOnce.Do(func() {
		r.cancel(ErrClosed)
		f := r.shutdown()
		r.trans.stream.closeConns() // ends calls that wait for an answer
		err := f.Error()
		r.trans.Close()
		r.trans.CloseStreams()
		r.trans.stream.closeConns()
		r.hints.close()
		r.wg.Wait()
		r.trans.stream.wait()
		r.closeErr = errors.Join(err, r.store.Close())
		close(r.ended)
	})
	return r.closeErr
}
