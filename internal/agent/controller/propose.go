package controller

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
)

// ProposeTimeout bounds the wait for a proposal.
const ProposeTimeout = 5 * time.Second

// maxConcurrentProposals bounds the proposals in flight; as many as Raft sends in one message.
const maxConcurrentProposals = 64

// Propose commits one command and logs its decision. Errors: as Raft.
func (c *Controller) Propose(ctx context.Context, cmd cluster.Proposal) (cluster.Result, error) {
	// The caller may go away; the outcome of the proposal must be known all the same.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ProposeTimeout)
	defer cancel()
	failed := c.Moves.annotate(&cmd, c.raft.State())
	res, err := c.raft.Propose(ctx, cmd)
	if err != nil || !res.Applied {
		failed()
	}
	switch {
	case err != nil: // it may still be committed: a barrier shows the outcome
		//safeguard:decide-after-lost-proposal 2 lines
		c.step(scheduler.Doubt{})
		c.Kick()
	case res.Applied:
		c.cfg.Log.Info("decided", "command", cmd.Kind(), "group", cmd.Group(), "node", cmd.Node(),
			"epoch", cmd.Epoch(), "reason", cmd.Reason.Text, "evidence", strings.Join(cmd.Reason.Evidence, "; "))
	default:
		c.cfg.Log.Info("not applied", "command", cmd.Kind(), "group", cmd.Group(), "node", cmd.Node(), "epoch", cmd.Epoch(),
			"why", res.Why)
	}
	return res, err
}

// proposeAll commits the commands of one decision. Raft writes all waiting entries with one disk write, here and
// on every follower, so all groups of a dead node cost two or three writes and not one each. The commands are about
// different groups or nodes, so their order does not matter; it is mostly kept. False: the outcome of one is unknown,
// and no further one was started.
func (c *Controller) proposeAll(ctx context.Context, commands []cluster.Proposal) bool {
	var next atomic.Int64
	var failed atomic.Bool
	work := func() {
		for !failed.Load() {
			i := int(next.Add(1)) - 1
			if i >= len(commands) {
				return
			}
			if _, err := c.Propose(ctx, commands[i]); err != nil {
				if !failed.Swap(true) { // the others in flight end the same way
					c.cfg.Log.Warn("proposing", "command", commands[i].Kind(), "group", commands[i].Group(), "of", len(commands),
						"err", err)
				}
			}
		}
	}
	var all sync.WaitGroup
	for range min(len(commands), maxConcurrentProposals) - 1 {
		all.Go(work)
	}
	work()
	all.Wait()
	return !failed.Load()
}
