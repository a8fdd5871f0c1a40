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
	ready chan struct{}
	ended chan struct{} // closed when the library has ended

	ctx    context.Context // ends with Close or a fault
	cancel context.CancelCauseFunc

	timing  atomic.Pointer[lease.Timing] // the current Raft timers
	waiting atomic.Pointer[undecided]    // as Stuck has last seen it; nil: there was none
}

// undecided is the oldest entry that a leader has not committed.
type undecided struct {
	index uint64
	since time.Time
}

func newServer(cfg Config) *server {
	s := &server{cfg: cfg, ready: make(chan struct{}), ended: make(chan struct{})}
	s.timing.Store(&cfg.Timing)
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	return s
}

// fault stops this node's member permanently; the data on disk stays unchanged.
func (s *server) fault(err error) {
	if s.ctx.Err() == nil {
		s.cfg.Log.Error("raft stops on this node", "err", err)
	}
	s.cancel(err)
}

// Done is closed when this node's member has ended; Err says why.
func (s *server) Done() <-chan struct{} { return s.ctx.Done() }

// Err is why Done is closed: ErrClosed, ErrRemoved, or a fault that wraps ErrStorage. nil before.
func (s *server) Err() error { return context.Cause(s.ctx) }

// Leader is the name of the leader known to this node; empty: none. A witness is none, should one ever pass for it:
// members run the commands of their leader, and tell it secrets.
func (s *server) Leader() string {
	_, id := s.raft.LeaderWithID()
	if s.witness(string(id)) {
		return ""
	}
	return string(id)
}

// IsLeader reports whether this node leads, as far as it knows: another may have been elected since. Barrier proves
// it.
func (s *server) IsLeader() bool {
	return s.raft.State() == hraft.Leader && s.ctx.Err() == nil
}

// Stuck reports that this node leads, and that an entry which a call saw over a second ago is still not committed. So
// it has to be called again and again. A follower whose disk hangs still answers heartbeats, so the leader does not
// step down. That is right: a disk may only be slow, and then too slow for an election.
func (s *server) Stuck() bool {
	next := s.raft.CommitIndex() + 1
	switch before := s.waiting.Load(); {
	case !s.IsLeader() || next > s.raft.LastIndex():
		s.waiting.Store(nil)
	case before == nil || before.index != next:
		s.waiting.Store(&undecided{next, time.Now()})
	default:
		return time.Since(before.since) > diskHangs/2
	}
	return false
}

// Term is the current term.
func (s *server) Term() uint64 { return s.raft.CurrentTerm() }

// wait runs a call of the library, which cannot be interrupted, and returns early when ctx ends. The library bounds
// its calls itself (a leader without quorum steps down), but those that it still has when it ends it may never answer.
// Close ends them.
func (s *server) wait(ctx context.Context, call func() hraft.Future) error {
	if s.ctx.Err() != nil {
		return s.Err()
	}
	done := make(chan error, 1)
	go func() { done <- endsWith(call(), s.ended).Error() }()
	select {
	case err := <-done:
		return s.explain(err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// endsWith has a future fail when a channel is closed. The library has an exported field for that in its unexported
// futures, but sets it only for a few of them (v1.7.3, deferError). Nothing but Error reads it.
func endsWith(f hraft.Future, ended chan struct{}) hraft.Future {
	if v := reflect.Indirect(reflect.ValueOf(f)); v.Kind() == reflect.Struct {
		if field := v.FieldByName("ShutdownCh"); field.CanSet() {
			field.Set(reflect.ValueOf(ended))
		}
	}
	return f
}

// explain translates the library's errors into this package's errors.
func (s *server) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, hraft.ErrLeadershipLost), errors.Is(err, hraft.ErrAbortedByRestore):
		return ErrUnknownOutcome
	case errors.Is(err, hraft.ErrNotLeader), errors.Is(err, hraft.ErrLeadershipTransferInProgress),
		errors.Is(err, hraft.ErrEnqueueTimeout):
		leader := s.Leader()
		if leader == s.cfg.Name {
			leader = "" // about to hand over, or stalled
		}
		return ErrNotLeader{Leader: leader}
	case s.Err() != nil: // the library does not wrap
		return s.Err()
	}
	return err
}

func (s *server) witness(name string) bool { return s.cfg.Witness(name) }

// voters are those of the newest entry, committed or not.
func (s *server) voters() (ids []hraft.ServerID) {
	for _, sv := range s.raft.GetConfiguration().Configuration().Servers {
		if sv.Suffrage == hraft.Voter {
			ids = append(ids, sv.ID)
		}
	}
	return ids
}
