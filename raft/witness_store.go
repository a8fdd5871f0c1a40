package raft

import (
	"errors"
	"slices"
	"sync"
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/core/lease"
)

// A witness store is a voter without a process. While this member holds the witness vote, its transport grants that
// voter's votes and acknowledges its entries. See "Witness vote" in DESIGN.md.

var errNoWitnessVote = errors.New("this member does not hold the witness vote")

// witnessVote is the voter for which this node answers.
type witnessVote struct {
	mu      sync.Mutex
	voter   string        // "" if there is none
	changed chan struct{} // closed at the next change; nil until somebody waits
}

// SetWitnessVote makes this node answer for the voter of a witness store, or stop answering if voter is "". Every entry
// that was acknowledged for a previous voter is in this node's log when the call returns.
func (r *Raft) SetWitnessVote(voter string) {
	w := &r.trans.witnessVote
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.voter == voter {
		return
	}
	w.voter = voter
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}

// isHeld reports whether this node answers for a voter. The channel is closed when that may have changed.
func (w *witnessVote) isHeld(id hraft.ServerID) (bool, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.changed == nil {
		w.changed = make(chan struct{})
	}
	//safeguard:witness-vote-not-held
	return w.voter == string(id), w.changed
}

func isWitnessStore(id hraft.ServerID) bool { return lease.IsWitnessStore(string(id)) }

// awaitWitnessVote blocks until this leader holds the witness vote. It fails when the leadership in term ends, or the
// voter is removed. Failing immediately would make the library back off for up to 10 s.
func (t *peerTransport) awaitWitnessVote(id hraft.ServerID, term uint64) error {
	for {
		leadershipChanged, stateChanged := t.node.LeadershipChanged(), t.node.Changed()
		held, voteChanged := t.witnessVote.isHeld(id)
		if !t.node.hints.isLeaderIn(term) || !slices.Contains(t.node.voters(), id) {
			return errNoWitnessVote
		}
		if held {
			return nil
		}
		select {
		case <-t.node.ctx.Done():
			return t.node.Err()
		case <-leadershipChanged:
		case <-stateChanged:
		case <-voteChanged:
		}
	}
}

// appendToWitnessStore acknowledges entries. They are not stored a second time: the vote does not leave this member
// until the other member has them.
func (t *peerTransport) appendToWitnessStore(id hraft.ServerID, req *hraft.AppendEntriesRequest,
	resp *hraft.AppendEntriesResponse) error {
	if err := t.awaitWitnessVote(id, req.Term); err != nil {
		return err
	}
	if t.node.IsDiskHung() {
		return errDiskHung
	}
	*resp = hraft.AppendEntriesResponse{Term: req.Term, LastLog: req.PrevLogEntry + uint64(len(req.Entries)), Success: true}
	return nil
}

// preVoteOfWitnessStore reports whether the witness store grants a pre-vote. It waits for one round of the election, so
// that a candidate wins as soon as it has acquired the vote.
func (t *peerTransport) preVoteOfWitnessStore(id hraft.ServerID) bool {
	timeout := time.NewTimer(2 * t.node.raft.ReloadableConfig().ElectionTimeout)
	defer timeout.Stop()
	for {
		held, changed := t.witnessVote.isHeld(id)
		if held {
			return true
		}
		select {
		case <-t.node.ctx.Done():
			return false
		case <-timeout.C:
			return false
		case <-changed:
		}
	}
}
