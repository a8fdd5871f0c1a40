package agent

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"syscall"

	"hacluster/internal/agent/endpoints"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/reconcile"
)

// connectionBudgetFile is the file of the endpoints.Budget in the data directory.
const connectionBudgetFile = "dependency-connections.json"

// dependencyChecker connects to external dependencies when package reconcile decides so.
type dependencyChecker struct {
	log    *slog.Logger
	tasks  *sync.WaitGroup
	wake   func() // called after each attempt; must not block
	budget endpoints.Budget

	mu     sync.Mutex
	latest map[reconcile.ExternalDependency]reconcile.DependencyResult
}

// start makes the attempts in the background.
func (c *dependencyChecker) start(ctx context.Context, attempts []reconcile.DependencyAttempt) {
	for _, attempt := range attempts {
		c.tasks.Go(func() {
			err := c.check(ctx, attempt)
			if ctx.Err() == nil {
				c.record(attempt, err)
				c.wake()
			}
		})
	}
}

// results returns the value of reconcile.Input.DependencyResults.
func (c *dependencyChecker) results() map[reconcile.ExternalDependency]reconcile.DependencyResult {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.latest)
}

// isDependencyUnreachable reports whether this node's latest check of an external dependency was made and has failed.
func (n *Node) isDependencyUnreachable(group, endpoint string) bool {
	result, isKnown := n.reconciler.dependencies.results()[reconcile.ExternalDependency{Group: group, Endpoint: endpoint}]
	return isKnown && !result.Connected && !result.Skipped
}

func (c *dependencyChecker) record(attempt reconcile.DependencyAttempt, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous, hasPrevious := c.latest[attempt.ExternalDependency]
	if previous.ID > attempt.ID {
		return // The dependency was removed from the configuration and added again during this attempt.
	}
	if c.latest == nil {
		c.latest = map[reconcile.ExternalDependency]reconcile.DependencyResult{}
	}
	isSkipped := errors.Is(err, endpoints.ErrNotChecked)
	c.latest[attempt.ExternalDependency] = reconcile.DependencyResult{ID: attempt.ID, Connected: err == nil, Skipped: isSkipped}

	switch wasUnreachable := hasPrevious && !previous.Connected && !previous.Skipped; {
	case isSkipped:
	case err != nil && !wasUnreachable:
		c.log.Warn("failed to connect to an external dependency", "group", attempt.Group, "endpoint", attempt.Endpoint, "err", err)
	case err == nil && wasUnreachable:
		c.log.Info("external dependency accepts connections again", "group", attempt.Group, "endpoint", attempt.Endpoint)
	}
}

// check makes one attempt.
func (c *dependencyChecker) check(ctx context.Context, attempt reconcile.DependencyAttempt) error {
	if attempt.IsDirectory {
		return askFileServer(ctx, attempt.Endpoint)
	}
	err := endpoints.Check(ctx, attempt.Endpoint)
	if !errors.Is(err, endpoints.ErrNotChecked) {
		return err
	}

	// This system needs a complete connection. The few that MySQL tolerates are kept for outages.
	if attempt.HasLoggedIn {
		if err := c.budget.Reset(attempt.Endpoint); err != nil {
			c.log.Warn("failed to reset the count of connections to an external dependency", "endpoint", attempt.Endpoint, "err", err)
		}
	}
	if attempt.IsRoutine {
		return err
	}
	return c.budget.Connect(ctx, attempt.Endpoint)
}

// askFileServer returns an error if the file system of a directory does not respond in time. It asks for the free space,
// which an NFS client never answers from its cache.
func askFileServer(ctx context.Context, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, reconcile.DependencyTimeout)
	defer cancel()
	_, err := fsutil.ReadGuarded(ctx, dir, func(dir string) (struct{}, error) {
		// A soft mount gives up with one of these errors. Any other, such as a denial for root, is a response.
		_, _, _, err := diskSpace(dir)
		if errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ETIMEDOUT) || errors.Is(err, syscall.EHOSTDOWN) {
			return struct{}{}, err
		}
		return struct{}{}, nil
	})
	return err
}
