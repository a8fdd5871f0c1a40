package api

import (
	"path"

	"hacluster/internal/app/deploy"
)

// SyncTimeout is how long the members may take to transfer and check the files of a SyncRequest.
const SyncTimeout = 2 * DeployCheckTimeout

// SyncRequest copies the compared files of a group that differ from one member to the other members. It starts a
// deployment, unless the reply says that nothing has changed. Repeating a request does not start a second deployment.
type SyncRequest struct {
	Group string `json:"-"`
	// The member whose files are copied, even if they are older. The default is the owner, and newer files then stay.
	From string `json:"from,omitempty"`
	// Absolute paths of files or directories. The default is all compared files, except those that may differ on purpose.
	Paths []string `json:"paths,omitempty"`
	// The ID of the upload, from the reply to a dry run. The request is refused if the files have changed since.
	Upload string `json:"upload,omitempty"`
	// Do not refuse the request if the only files that differ are newer on another member, or may differ on purpose. They stay as they are.
	// Paths at which no file is compared are ignored. Set it to continue an earlier sync, whose kept files then stay.
	SkipNewer bool `json:"skip_newer,omitempty"`
	// If the owner receives files, move the group even if other files are older on its next owner.
	AllowOlder bool `json:"allow_older,omitempty"`
	DryRun     bool `json:"dry_run,omitempty"`
}

// Info implements Request.
func (r SyncRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/groups/{group}/sync", Names: Names{Group: r.Group}, DryRun: r.DryRun}
}

func (r SyncRequest) validate() error {
	for _, name := range r.Paths {
		if !path.IsAbs(name) {
			return Errorf(CodeInvalid, "use a path that `hactl config drift` shows", "%q is not an absolute path on Linux", name)
		}
	}
	if r.Upload == "" {
		return nil
	}
	if err := deploy.CheckUploadID(r.Upload); err != nil {
		return Errorf(CodeInvalid, "use the ID from a dry run", "%v", err)
	}
	return nil
}
