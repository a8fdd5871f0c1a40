package controller

import (
	"context"
	"errors"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/raft"
)

// NoLeader returns the API error for a request that requires a leader when there is none.
func NoLeader() error {
	return api.RetryableErrorf(api.NoQuorumAdvice,
		"the cluster has no leader because it has lost quorum: fewer than a majority of the voters can reach each "+
			"other")
}

// requesterEvidence returns the line of evidence that names the API caller, or nil if the caller is unknown.
func requesterEvidence(ctx context.Context) []catalog.Message {
	if who := api.CallerName(ctx); who != "" {
		return []catalog.Message{catalog.New(catalog.RequestedBy, "user", who)}
	}
	return nil
}

// CheckFormat returns an API error that names the node to upgrade, unless every node can read log entries of a format.
func (c *Controller) CheckFormat(format cluster.Format) error {
	// Every node was checked before the configuration or a sign-out got this format. A new leader has no report from a node
	// that is down, and both must remain possible during that outage.
	st := c.raft.State()
	if format <= st.PersistentFormat() {
		return nil
	}

	reportOf := func(node string) cluster.Report { return c.cfg.Leases.Reports.Get(node).Content() }
	node := st.FindOlderNode(format, reportOf)
	if node == "" {
		return nil
	}

	if version := reportOf(node).Version; version != "" {
		return api.Errorf(api.CodeRefused, "upgrade had on "+node+", and try again",
			"this request needs a newer version of had on every node, but %s runs version %s", node, version)
	}
	return api.Errorf(api.CodeRefused, "start had on "+node+", or remove the node from the cluster",
		"this request needs a recent version of had on every node, but %s has not reported its version", node)
}

// Commit proposes an administrator's command and waits for the result. Any failure is returned as an API
// error.
func (c *Controller) Commit(ctx context.Context, cmd cluster.Proposal) error {
	if err := c.CheckFormat(cmd.Format()); err != nil {
		return err
	}

	cmd.Reason.Message = cmd.Reason.Message.WithRequester(api.CallerName(ctx))
	cmd.Reason.Evidence = slices.Concat(cmd.Reason.Evidence, requesterEvidence(ctx))
	cmd.At, cmd.By = time.Now(), c.cfg.Name
	res, err := c.Propose(ctx, cmd)
	c.TriggerRound()
	var other raft.NotLeaderError
	switch {
	case errors.As(err, &other):
		return api.RetryableErrorf("try again", "the leader changed before the command was started")
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return api.Errorf(api.CodeTimeout, "run hactl status or hactl events to check whether the command took effect",
			"timed out waiting for a quorum to confirm the command")
	case err != nil:
		return api.Errorf(api.CodeNoQuorum, "run hactl status to check the state of the cluster",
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
	if err := c.CheckFormat(cmd.Format()); err != nil {
		return err
	}

	cmd.At = time.Now()
	_, res := c.raft.State().Apply(cmd)
	return resultError(res)
}

// resultError converts a stale or refused result to an API error.
func resultError(res cluster.Result) error {
	switch {
	case res.Stale:
		return api.Errorf(api.CodeRefused, "check hactl status and try again",
			"the cluster state changed in the meantime: %s", res.Why)
	case !res.Why.IsZero():
		return api.Errorf(api.CodeRefused, api.HintFor(res.Why), "%s", res.Why)
	}
	return nil
}
