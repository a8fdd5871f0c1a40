package api

import (
	"context"
	"net/http"

	"hacluster/internal/manage/backup"
)

// BackupResponse is the response to GET /v1/backup.
type BackupResponse struct {
	Backup backup.Backup `json:"backup"` // What `hactl backup` writes to a file.
	// True if no leader was reachable. The backup is then the copy of the responding node, which may be outdated.
	Stale bool `json:"stale,omitempty"`
}

// handleBackup returns the configuration with its secrets, the users with their password hashes, and the groups and
// resources that are offline.
func (s *Server) handleBackup(r *http.Request) (BackupResponse, error) {
	if s.opt.Backup == nil {
		return BackupResponse{}, nil
	}
	return s.opt.Backup(r.Context(), s.opt.Version)
}

// Backup returns a backup of the cluster.
func (c *Client) Backup(ctx context.Context) (BackupResponse, error) {
	return get[BackupResponse](ctx, c, "/v1/backup")
}

// RestoreRequest restores a backup in one step. It applies the configuration, sets which groups and resources are
// offline, and adds the missing users.
type RestoreRequest struct {
	Backup    backup.Backup `json:"backup"`               // The field of that name from GET /v1/backup.
	File      string        `json:"file,omitempty"`       // The name of the configuration in error messages.
	IfVersion uint64        `json:"if_version,omitempty"` // If not 0, it must be the current configuration version.
	DryRun    bool          `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r RestoreRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/restore", DryRun: r.DryRun}
}

func (r RestoreRequest) validate() error {
	if err := r.Backup.Validate(); err != nil {
		return Errorf(CodeInvalid, "use `hactl restore`", "invalid backup: %v", err)
	}
	return nil
}
