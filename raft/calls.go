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
type calls struct {
	limit func() time.Duration // of a leader's call
	leads func() bool
	open  sync.Map // set of the nodes being dialed while this node is not the leader
}

// acquire returns the context for a dial, or an error if the dial must not start. The caller must call
// release afterwards.
func (c *calls) begin(ctx context.Context, node string) (_ context.Context, end func(), _ error) {
	if c.leads() {
		ctx, cancel := context.WithTimeout(ctx, c.limit())
		return ctx, cancel, nil
	}
	if _, busy := c.open.LoadOrStore(node, true); busy {
		return nil, nil, fmt.Errorf("dialing %s: it has not answered the last call yet", node)
	}
	ctx, cancel := context.WithTimeout(ctx, 2*c.limit())
	return ctx, func() { cancel(); c.open.Delete(node) }, nil
}
