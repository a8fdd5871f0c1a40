package raft

import (
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/lease"
)

// SetTiming changes the Raft timers while this node is running. Calls must not overlap.
func (r *Raft) SetTiming(t lease.Timing) error {
	if t.HasSameRaftTimers(*r.timing.Load()) {
		return nil
	}
	next := r.libraryConfig(t)
	if err := hraft.ValidateConfig(next); err != nil {
		return fmt.Errorf("changing the Raft timers: %w", err)
	}
	current := liveConfig(r.raft)
	if current == nil {
		return errors.New("changing the Raft timers: this version of hashicorp/raft does not support it")
	}
	current.Store(*next)
	r.timing.Store(&t)
	return nil
}

// liveConfig returns the variable from which the library reads its configuration whenever it starts a timer, or nil if
// the library has no such variable.
//
// ReloadConfig (v1.7.3) writes the same variable. But it cannot change LeaderLeaseTimeout, and it refuses a
// HeartbeatTimeout below that value. Nodes start before the cluster has a configuration, so with ReloadConfig the
// first `hactl apply` would require a restart of every agent.
func liveConfig(r *hraft.Raft) *atomic.Value {
	field := reflect.ValueOf(r).Elem().FieldByName("conf")
	if !field.IsValid() || field.Type() != reflect.TypeFor[atomic.Value]() {
		return nil
	}
	return (*atomic.Value)(field.Addr().UnsafePointer())
}
