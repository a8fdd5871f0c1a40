package raft

import (
	"context"
	"errors"
	"reflect"
	"sync/atomic"
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/lease"
)

// server is the library's server on this node: whether it runs, who leads, and how to call it. The other parts of this
// package build on it.
type server struct {
	cfg  Config
	raft *hraft.Raft // nil until ready is closed
	// closed when the library has started. It calls its transport and its log before that, from other goroutines.
	ready  chan struct{}
	closed chan struct{} // closed when the library has ended

	ctx    context.Context // ends with Close or a fault
	cancel context.CancelCauseFunc

	timing            atomic.Pointer[lease.Timing]     // the current Raft timers
	oldestUncommitted atomic.Pointer[uncommittedEntry] // as Stuck has last seen it; nil: there was none
}

// uncommittedEntry records when an entry was first seen waiting for its commit.
type uncommittedEntry struct {
	index uint64
	since time.Time
}

func newServer(cfg Config) *server {
	s := &server{cfg: cfg, ready: make(chan struct{}), closed: make(chan struct{})}
	s.timing.Store(&cfg.Timing)
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	return s
}

// fail stops the server permanently. It does not change the data on disk.
func (s *server) fail(err error) {
	if s.ctx.Err() == nil {
		s.cfg.Log.Error("raft stops on this node", "err", err)
	}
	s.cancel(err)
}

// Done returns a channel that is closed when the server stops. Err then returns the reason.
func (s *server) Done() <-chan struct{} { return s.ctx.Done() }

// Err returns nil while the server is running. Afterwards it returns ErrClosed, ErrRemoved, or an error that
// wraps ErrStorage or ErrNewerVersion.
func (s *server) Err() error { return context.Cause(s.ctx) }

// Leader returns the name of the leader, or "" if none is known. As a safeguard it never returns a witness,
// because members run the leader's commands and send it secrets.
func (s *server) Leader() string {
	_, id := s.raft.LeaderWithID()
	if s.isWitness(string(id)) {
		return ""
	}
	return string(id)
}

// IsLeader reports whether this node considers itself the leader. Another node may have been elected since;
// use Barrier to be sure.
func (s *server) IsLeader() bool {
	return s.raft.State() == hraft.Leader && s.ctx.Err() == nil
}

// IsCommitStalled reports whether this node is the leader and an entry has been uncommitted for more than a
// second. The time counts from the first call that saw the entry, so callers must poll.
//
// A follower with a hung disk causes this. It still responds to heartbeats, so the leader does not step down.
// That is intended, because a disk that is merely slow would also be too slow for an election.
func (s *server) IsCommitStalled() bool {
	next := s.raft.CommitIndex() + 1
	switch before := s.oldestUncommitted.Load(); {
	case !s.IsLeader() || next > s.raft.LastIndex():
		s.oldestUncommitted.Store(nil)
	case before == nil || before.index != next:
		s.oldestUncommitted.Store(&uncommittedEntry{next, time.Now()})
	default:
		return time.Since(before.since) > diskHangTimeout/2
	}
	return false
}

// Term returns the current Raft term.
func (s *server) Term() uint64 { return s.raft.CurrentTerm() }

// await runs a library call and waits for its future or for ctx. The call cannot be canceled, so it continues
// in the background. It finishes at the latest when the leader steps down for lack of quorum, or at Close.
func (s *server) await(ctx context.Context, call func() hraft.Future) error {
	if s.ctx.Err() != nil {
		return s.Err()
	}
	done := make(chan error, 1)
	go func() { done <- withShutdownChannel(call(), s.closed).Error() }()
	select {
	case err := <-done:
		return s.translateError(err)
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
func (s *server) translateError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, hraft.ErrLeadershipLost), errors.Is(err, hraft.ErrAbortedByRestore):
		return ErrUnknownOutcome
	case errors.Is(err, hraft.ErrNotLeader), errors.Is(err, hraft.ErrLeadershipTransferInProgress),
		errors.Is(err, hraft.ErrEnqueueTimeout):
		leader := s.Leader()
		if leader == s.cfg.Name {
			leader = "" // This node is stalled or is transferring leadership.
		}
		return NotLeaderError{Leader: leader}
	case s.Err() != nil: // The library does not wrap the cause.
		return s.Err()
	}
	return err
}

func (s *server) isWitness(name string) bool { return s.cfg.IsWitness(name) }

// voters returns the voters of the latest configuration, which may be uncommitted.
func (s *server) voters() (ids []hraft.ServerID) {
	for _, sv := range s.raft.GetConfiguration().Configuration().Servers {
		if sv.Suffrage == hraft.Voter {
			ids = append(ids, sv.ID)
		}
	}
	return ids
}
