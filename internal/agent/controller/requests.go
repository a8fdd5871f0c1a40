package controller

import (
	"context"
	"errors"
	"slices"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/raft"
)

// NoLeader returns the API error for a request that requires a leader when there is none.
func NoLeader() error {
	return api.UntriedErrorf(api.NoQuorumAdvice,
		"the cluster has no leader: fewer than a majority of its voters can reach each other")
}

// requesterEvidence returns the line of evidence that names the API caller, or nil if the caller is unknown.
func requesterEvidence(ctx context.Context) []string {
	if who := api.CallerName(ctx); who != "" {
		return []string{"ordered by " + who}
	}
	return nil
}

// Commit proposes an administrator's command and waits for the result. Any failure is returned as an API
// error.
func (c *Controller) Commit(ctx context.Context, cmd cluster.Proposal) error {
	cmd.Reason.Evidence = slices.Concat(cmd.Reason.Evidence, requesterEvidence(ctx))
	cmd.At, cmd.By = time.Now(), c.cfg.Name
	res, err := c.Propose(ctx, cmd)
	c.TriggerRound()
	var other raft.NotLeaderError
	switch {
	case errors.As(err, &other):
		return api.UntriedErrorf("try again", "the leader changed before the command was begun")
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return api.Errorf(api.CodeTimeout, "hactl status and hactl events show whether it was carried out",
			"no majority confirmed the command in time")
	case err != nil:
		return api.Errorf(api.CodeNoQuorum, "hactl status shows the state of the cluster",
			"the command was not committed: %v", err)
	}
	return resultError(res)
}

// Submit commits the command for an API request. For a dry run, it applies the command to a copy of the state
// instead, which gives the same refusals.
func (c *Controller) Submit(ctx context.Context, w api.Request, cmd cluster.Proposal) error {
	if !w.Info().DryRun {
		return c.Commit(ctx, cmd)
	}
	cmd.At = time.Now()
	_, res := c.raft.State().Apply(cmd)
	return resultError(res)
}

// resultError converts a stale or refused result to an API error.
func resultError(res cluster.Result) error {
	switch {
	case res.Stale:
		return api.Errorf(api.CodeRefused, "look at hactl status and try again", "the state changed meanwhile: %s", res.Why)
	case res.Why != "":
		return api.Errorf(api.CodeRefused, "", "%s", res.Why)
	}
	return nil
}
