package admin

import (
	"context"
	"errors"
	"time"

	"hacluster/internal/manage/api"
	"hacluster/internal/manage/backup"
)

// Backup returns a backup of the leader's state. Without a leader it uses this node's copy, so that the last surviving
// node can still be backed up. version is the version of this agent.
func (b *Backend) Backup(ctx context.Context, version string) (api.BackupResponse, error) {
	limited, cancel := context.WithTimeout(ctx, 2*leaderDialTimeout)
	defer cancel()
	response, forwarded, err := forwardToLeader(limited, b, func(ctx context.Context, c *api.Client) (api.BackupResponse, error) {
		c.CallerName = api.CallerName(ctx)
		return c.Backup(ctx)
	})
	if forwarded && (err == nil || isRefusal(err)) {
		return response, err
	}
	st := b.Raft.State()
	if st.ConfigVersion == 0 { // A scheduled job on a reinstalled node must not replace a good backup with an empty one.
		return api.BackupResponse{}, api.Errorf(api.CodeRefused, "apply a configuration or restore a backup first",
			"there is nothing to back up, because no configuration has been applied yet")
	}
	return api.BackupResponse{Backup: backup.New(st, version, time.Now()), Stale: !b.Raft.IsLeader()}, nil
}

// isRefusal reports whether the leader has received a request and denied it.
func isRefusal(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && (e.Code == api.CodeRefused || e.Code == api.CodeUnauthorized)
}
