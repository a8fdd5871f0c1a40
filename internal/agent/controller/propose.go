package controller

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// ProposeTimeout bounds the wait for a proposal.
const ProposeTimeout = 5 * time.Second

// maxConcurrentProposals is the number of entries that Raft sends in one message.
const maxConcurrentProposals = 64

// Propose commits one proposal and logs the result. After any error other than raft.NotLeaderError, the
// proposal may still be committed, so the controller decides nothing until a barrier has completed.
func (c *Controller) Propose(ctx context.Context, cmd cluster.Proposal) (cluster.Result, error) {
	// The outcome must become known even if the caller stops waiting.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ProposeTimeout)
	defer cancel()
	res, err := c.raft.Propose(ctx, cmd)
	switch {
	case err != nil:
		//safeguard:decide-after-lost-proposal 2 lines
		c.step(scheduler.OutcomeUnknown{})
		c.TriggerRound()
	case res.Applied && cmd.Kind() == cluster.CmdIncident: // Every node logs the changes of incidents.
	case res.Applied:
		c.cfg.Log.Info("command was applied", "command", cmd.Kind(), "group", cmd.Group(), "node", cmd.Node(),
			"epoch", cmd.Epoch(), "reason", cmd.Reason.Message.String(),
			"evidence", strings.Join(catalog.Strings(cmd.Reason.Evidence), "; "))
	default:
		c.cfg.Log.Info("command was not applied",
			"command", cmd.Kind(), "group", cmd.Group(), "node", cmd.Node(), "epoch", cmd.Epoch(),
			"reason", res.Why)
	}
	return res, err
}

// proposeAll commits the proposals of one round concurrently. Raft batches waiting entries, so moving all
// groups of a dead node costs two or three disk writes instead of one per group. The proposals concern
// different groups or nodes, so their order does not matter. After an error, proposeAll starts no further
// proposals and returns false.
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
				alreadyFailed := failed.Swap(true)
				if !alreadyFailed { // The other proposals in flight fail in the same way.
					c.cfg.Log.Warn("failed to commit command",
						"command", commands[i].Kind(), "group", commands[i].Group(), "batch_size", len(commands),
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
