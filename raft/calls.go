package raft

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// dialLimiter limits the duration and concurrency of dials. Dials are short and repeated, so that a returning
// node is reached quickly.
//
// A leader needs several connections per peer. Any other node gets one dial per peer at a time, with twice
// the timeout. Each election round dials again, so on an overloaded machine handshakes would otherwise pile
// up until none completed.
type dialLimiter struct {
	timeout  func() time.Duration // of a leader's call
	isLeader func() bool
	dialing  sync.Map // set of the nodes being dialed while this node is not the leader
}

// acquire returns the context for a dial, or an error if the dial must not start. The caller must call
// release afterwards.
func (c *dialLimiter) acquire(ctx context.Context, node string) (_ context.Context, release func(), _ error) {
	if c.isLeader() {
		ctx, cancel := context.WithTimeout(ctx, c.timeout())
		return ctx, cancel, nil
	}
	if _, busy := c.dialing.LoadOrStore(node, true); busy {
		return nil, nil, fmt.Errorf("dialing %s: it has not answered the last call yet", node)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*c.timeout())
	return ctx, func() { cancel(); c.dialing.Delete(node) }, nil
}
