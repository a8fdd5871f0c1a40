package raft

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// calls bounds the attempts to connect. They are short and are repeated, so that a node that returns is reached soon.
// A candidate calls a node once at a time, and waits twice as long. Each round of an election asks anew, so on a
// starved machine its handshakes would pile up until none ends in time. A leader needs several connections at once.
type calls struct {
	limit func() time.Duration // of a leader's call
	leads func() bool
	open  sync.Map // the nodes that a candidate is calling
}

// begin returns the context of a call, which end ends. It fails if the call must not be made.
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
