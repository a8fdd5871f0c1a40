package raft

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/base/clock"
	"hacluster/raft/votes"
)

var (
	errDiverged = errors.New("the two nodes have committed different histories, because one was reverted to a snapshot")
	errReverted = errors.New("this node was reverted to a snapshot, and must first receive the entries that it has lost")
)

// neverTimeout is a heartbeat timeout with which the library does not start an election. An only voter elects itself
// without any request that the transport could withhold.
const neverTimeout = 100_000 * time.Hour

// historyGuard keeps a node that was reverted to a snapshot from undoing committed entries. It compares the histories
// on each new connection, and postpones the election of an only voter that may be behind. See "Reverted members" in
// DESIGN.md.
type historyGuard struct {
	node      *Raft
	backfills chan hello    // hellos of members that need entries from this node
	changed   chan struct{} // see Raft.HistoryFindings

	mu            sync.Mutex
	chain         hashChain
	snapshotIndex uint64                      // of the latest snapshot that this process has restored
	booting       bool                        // the boot guard waits for the first comparison with a member
	committedOn   map[string]uint64           // by member: its committed index at the latest comparison
	diverged      map[string]votes.Comparison // by node
	reverted      map[string]time.Time        // by node: when it was last found to have lost entries
}

func newHistoryGuard(r *Raft) *historyGuard {
	disk := r.atStartup
	return &historyGuard{
		node:          r,
		backfills:     make(chan hello),
		changed:       make(chan struct{}, 1),
		chain:         disk.chain,
		snapshotIndex: disk.snapshotIndex,
		booting:       disk.chain.OnlyVoter == r.cfg.Name && r.cfg.NeedsBootGuard != nil && r.cfg.NeedsBootGuard(disk.State),
		committedOn:   map[string]uint64{},
		diverged:      map[string]votes.Comparison{},
		reverted:      map[string]time.Time{},
	}
}

// update makes a change under mu, and then postpones or allows the election.
func (g *historyGuard) update(change func()) {
	<-g.node.ready
	g.mu.Lock()
	defer g.mu.Unlock()
	wasHeld := g.holdsElection()
	change()
	if g.holdsElection() == wasHeld {
		return
	}
	if err := g.reloadTimers(); err != nil {
		g.node.fail(err)
	}
	clock.Wake(g.changed)
}

// reloadTimers passes the current timers to the library. The caller holds mu.
func (g *historyGuard) reloadTimers() error {
	t, next := g.node.timing.Load(), g.node.raft.ReloadableConfig()
	next.HeartbeatTimeout, next.ElectionTimeout = t.RaftHeartbeat, max(t.RaftElection, t.RaftHeartbeat)
	if g.holdsElection() {
		next.HeartbeatTimeout, next.ElectionTimeout = neverTimeout, neverTimeout
	}
	if err := g.node.raft.ReloadConfig(next); err != nil {
		return fmt.Errorf("changing the Raft timers: %w", err)
	}
	return nil
}

// holdsElection reports whether this node could elect itself but must not. The caller holds mu.
func (g *historyGuard) holdsElection() bool {
	return g.chain.OnlyVoter == g.node.cfg.Name && (g.booting || g.isBehind())
}

// committed returns the index of the last entry that is known to be committed. The caller holds mu.
func (g *historyGuard) committed() uint64 {
	return min(g.chain.Last, max(g.chain.Unilateral, g.snapshotIndex, g.node.raft.CommitIndex()))
}

// isBehind reports whether another member has reported more committed entries. The caller holds mu.
func (g *historyGuard) isBehind() bool {
	for _, index := range g.committedOn {
		//safeguard:behind-acts
		if index > g.committed() {
			return true
		}
	}
	return false
}

// onStored is called when entries have been written, before the library acts on them.
func (g *historyGuard) onStored(entries []*hraft.Log) {
	g.update(func() {
		for _, l := range entries {
			g.chain.add(l)
		}
	})
}

// onRestored is called when a snapshot from another node has replaced the log.
func (g *historyGuard) onRestored(chain hashChain) {
	g.update(func() { g.chain, g.snapshotIndex = chain, chain.Last })
}

func (g *historyGuard) chainForSnapshot(index uint64, servers hraft.Configuration) (hashChain, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.chain.forSnapshot(index, servers)
}

// newHello returns this node's hello for a peer.
func (g *historyGuard) newHello(peer string) hello {
	r := g.node
	<-r.ready
	g.mu.Lock()
	defer g.mu.Unlock()
	h := votes.History{Node: r.cfg.Name, Committed: g.committed(), Unilateral: g.chain.Unilateral,
		OnlyVoter: g.chain.OnlyVoter, Voters: g.chain.Voters}
	h.Hash, _ = g.chain.at(h.Committed)

	leader, voters := r.Leader(), r.voters()
	needsPeer := leader == peer || len(voters) <= 2 && slices.Contains(voters, hraft.ServerID(peer))
	h.Active = leader != "" && !needsPeer || h.IsOnlyVoter() && !g.booting
	return hello{Incarnation: r.cfg.Incarnation, Term: r.Term(), History: h}
}

// hasDivergedFrom reports whether another node's history is not longer than that of this node, and yet is no prefix of it.
func (g *historyGuard) hasDivergedFrom(other votes.History) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if other.Committed > g.committed() {
		return false
	}

	// A follower that was down for very long gets a snapshot as usual. An only voter may have decisions of its own.
	hash, known := g.chain.at(other.Committed)
	if !known {
		return other.IsOnlyVoter()
	}
	//safeguard:guard-ignores-history
	return hash != other.Hash
}

// record acts on the comparison at the start of a connection. It returns an error if the connection must not be used.
func (g *historyGuard) record(c votes.Comparison, isOutgoing bool) error {
	peer := c.Other.Node

	// A witness may be compromised. It must be able neither to stop a member nor to let it start.
	isMember := !g.node.isWitness(peer)
	//safeguard:witness-history-trusted
	if !isMember {
		c.Other = votes.History{Node: peer}
	}

	// A rejoining node also receives entries that were written under its name.
	wasReverted := c.WasReverted() && c.Own.Committed >= g.node.cfg.AdmittedIndex

	g.update(func() {
		if c.Diverged {
			if !g.diverged[peer].MustStop() { // That verdict is final, because the other node relies on it.
				g.diverged[peer] = c
			}
			delete(g.committedOn, peer)
		} else {
			delete(g.diverged, peer)
			g.committedOn[peer] = c.Other.Committed
		}
		if isMember && !g.diverged[peer].MustStop() {
			g.booting = false
		}
	})
	if wasReverted {
		g.recordRevert(c.Own.Node)
	}

	switch {
	case c.Diverged:
		clock.Wake(g.changed)
		return errDiverged
	case wasReverted && isOutgoing:
		return errReverted // After a revert that includes the memory, this node may still be the leader.
	}
	return nil
}

func (g *historyGuard) recordRevert(node string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reverted[node] = time.Now()
	clock.Wake(g.changed)
}

// checkRequest refuses a request that would replace a committed entry. The library would truncate the log, or skip the
// new entry if it has the same term. This covers a leader whose history diverges after it has connected.
func (g *historyGuard) checkRequest(command any) error {
	req, isAppend := command.(*hraft.AppendEntriesRequest)
	if !isAppend || req.Term < g.node.Term() {
		return nil
	}
	g.mu.Lock()
	replacesCommitted := slices.ContainsFunc(req.Entries, func(l *hraft.Log) bool {
		return l.Index <= g.committed() && g.chain.contradicts(l)
	})
	g.mu.Unlock()

	//safeguard:committed-entry-replaced
	if replacesCommitted {
		g.node.trans.stream.resetConns() // The next connection compares the histories again.
		return errDiverged
	}
	return nil
}

// backfillMembers sends committed entries to each member that needs them while this node knows no leader.
func (g *historyGuard) backfillMembers() {
	r := g.node
	for {
		select {
		case <-r.ctx.Done():
			return
		case to := <-g.backfills:
			hasLeader := r.Leader() != "" && !r.IsDiskHung() // A stalled node does not notice the loss of its leader.
			if hasLeader || r.isWitness(r.cfg.Name) {
				continue
			}
			if err := g.backfillMember(to); err != nil {
				r.cfg.Log.Warn("failed to send the cluster state to a member that is behind", "member", to.History.Node, "err", err)
			}
		}
	}
}

// backfillMember sends a member what it lacks of this node's committed history. The requests name no leader and no
// commit index. The member applies the entries after the next election.
func (g *historyGuard) backfillMember(to hello) error {
	r := g.node
	id, address := hraft.ServerID(to.History.Node), hraft.ServerAddress(to.History.Node)
	header := hraft.RPCHeader{ProtocolVersion: hraft.ProtocolVersionMax}
	term := max(r.Term(), to.Term)
	prev, end := to.History.Committed, g.newHello(to.History.Node).History.Committed

	// An empty request deposes a member that still leads, so that it writes nothing while the entries arrive.
	err := r.trans.NetworkTransport.AppendEntries(id, address, &hraft.AppendEntriesRequest{RPCHeader: header, Term: term},
		new(hraft.AppendEntriesResponse))
	if err != nil {
		return err
	}

	// A snapshot stands for the entries that have been compacted.
	snapshots, err := r.snapshots.List()
	if err != nil {
		return err
	}
	if len(snapshots) > 0 && snapshots[0].Index > prev {
		meta, data, err := r.snapshots.Open(snapshots[0].ID)
		if err != nil {
			return err
		}
		defer data.Close()
		req := &hraft.InstallSnapshotRequest{RPCHeader: header, SnapshotVersion: meta.Version, Term: term, Size: meta.Size,
			LastLogIndex: meta.Index, LastLogTerm: meta.Term,
			Configuration: hraft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex}
		if err := r.trans.NetworkTransport.InstallSnapshot(id, address, req, new(hraft.InstallSnapshotResponse), data); err != nil {
			return err
		}
		prev = meta.Index
	}

	r.backfill(id, term, prev, Position{Index: end, Term: r.termAt(end)})
	return nil
}

// IsElectionHeld reports whether this node is the only voter according to its log, but does not stand for election.
// It has not compared its history with that of the other member yet, or it is behind.
func (r *Raft) IsElectionHeld() bool {
	r.guard.mu.Lock()
	defer r.guard.mu.Unlock()
	return r.guard.holdsElection()
}

// AllowElection lets an only voter continue with its own history, because the other member seems to be off.
func (r *Raft) AllowElection() {
	r.guard.update(func() {
		r.guard.booting = false
		clear(r.guard.committedOn)
	})
}

// CommittedIndex returns the index of the last entry that this node knows to be committed.
func (r *Raft) CommittedIndex() uint64 {
	r.guard.mu.Lock()
	defer r.guard.mu.Unlock()
	return r.guard.committed()
}

// CompareHistory connects to a node only to exchange the histories. It blocks for at most the dial timeout.
func (r *Raft) CompareHistory(node string) {
	if c, err := r.trans.stream.Dial(hraft.ServerAddress(node), 0); err == nil {
		c.Close()
	}
}

// HistoryFindings returns a channel for a single receiver. It signals a new result of IsElectionHeld, Divergences or
// Reverts.
func (r *Raft) HistoryFindings() <-chan struct{} { return r.guard.changed }

// Divergences returns the latest comparison with each node whose history has diverged, sorted by node.
func (r *Raft) Divergences() (all []votes.Comparison) {
	r.guard.mu.Lock()
	defer r.guard.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(r.guard.diverged)) {
		all = append(all, r.guard.diverged[node])
	}
	return all
}

// Reverts returns, by node, when this process last found that the node had lost committed entries.
func (r *Raft) Reverts() map[string]time.Time {
	r.guard.mu.Lock()
	defer r.guard.mu.Unlock()
	return maps.Clone(r.guard.reverted)
}
