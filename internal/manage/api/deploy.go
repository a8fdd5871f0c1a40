package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"hacluster/internal/app/deploy"
	"hacluster/internal/base/localsock"
	"hacluster/internal/core/cluster"
)

// DeployCheckTimeout is how long a member may take to check the files of a DeployRequest.
const DeployCheckTimeout = 10 * time.Minute

// DeployRequest installs uploaded files on all members of a resource, one member at a time. A dry run checks the
// destinations before the files are uploaded. Repeating a request does not start a second deployment.
type DeployRequest struct {
	// RESOURCE or GROUP/RESOURCE. The default is the only service or the only Tomcat.
	Resource string `json:"resource,omitempty"`
	// The ID of the upload, from the reply to a dry run. It is optional for a dry run and for a rollback.
	Upload     string                 `json:"upload,omitempty"`
	Files      []cluster.DeployedFile `json:"files,omitempty"`       // The files, in the order of their numbers in the upload.
	Rollback   bool                   `json:"rollback,omitempty"`    // Restore the files that the latest deployment has replaced.
	NoRollback bool                   `json:"no_rollback,omitempty"` // Keep the new files even if the service fails with them.
	DryRun     bool                   `json:"dry_run,omitempty"`

	AllowDataLoss  bool `json:"allow_data_loss,omitempty"` // Remove files that were added or edited in the unpacked application.
	AllowUnused    bool `json:"allow_unused,omitempty"`    // Install a WAR file that Tomcat would not load.
	AllowDifferent bool `json:"allow_different,omitempty"` // Proceed although the members would end with different versions.
	// Proceed even if users then get older versions of files that the deployment does not replace.
	AllowOlder bool `json:"allow_older,omitempty"`
}

// Info implements Request.
func (r DeployRequest) Info() RequestInfo {
	return RequestInfo{Endpoint: "POST /v1/deployments", DryRun: r.DryRun}
}

func (r DeployRequest) validate() (err error) {
	if !r.Rollback {
		err = deploy.CheckFiles(r.Files)
	} else if len(r.Files) > 0 {
		err = errors.New("a rollback cannot have files")
	}
	needsUpload := !r.DryRun && !r.Rollback
	if err == nil && (needsUpload || r.Upload != "") {
		err = deploy.CheckUploadID(r.Upload)
	}
	if err != nil {
		return Errorf(CodeInvalid, "see `hactl deploy --help`", "%v", err)
	}
	return nil
}

// ChunkBytes is the size in which hactl uploads files. It bounds the memory of an upload and its unwritten data.
const ChunkBytes = 1 << 20

// A Chunk is a part of a file for a deployment.
type Chunk struct {
	Group, Upload string
	File          int // the index in DeployRequest.Files
	Offset        int64
	Data          []byte
}

// handleUpload stores a part of a file on all members of a group, for POST /v1/deployments. The body is up to 2 MiB of
// the file itself. Files are numbered from 0, and the offset is in bytes. A request can be repeated.
func (s *Server) handleUpload(r *http.Request) (Reply, error) {
	file, fileErr := strconv.Atoi(r.PathValue("file"))
	offset, offsetErr := strconv.ParseInt(r.PathValue("offset"), 10, 64)
	if err := errors.Join(fileErr, offsetErr, deploy.CheckUploadID(r.PathValue("upload"))); err != nil {
		return Reply{}, Errorf(CodeInvalid, "use `hactl deploy`", "invalid upload: %v", err)
	}
	if s.opt.Upload == nil {
		return Reply{}, Errorf(CodeRefused, "", "this agent does not accept uploads")
	}

	body := bytes.NewBuffer(make([]byte, 0, min(r.ContentLength, bodyLimit(r))+bytes.MinRead))
	if _, err := body.ReadFrom(r.Body); err != nil {
		return Reply{}, invalidJSONError(err)
	}
	chunk := Chunk{Group: r.PathValue("group"), Upload: r.PathValue("upload"), File: file, Offset: offset, Data: body.Bytes()}
	return Reply{Message: "the data was stored"}, s.opt.Upload(r.Context(), chunk)
}

// Upload stores a chunk on the members.
func (c *Client) Upload(ctx context.Context, chunk Chunk) error {
	path := fmt.Sprintf("/v1/groups/%s/uploads/%s/%d/%d", url.PathEscape(chunk.Group), url.PathEscape(chunk.Upload), chunk.File, chunk.Offset)
	return c.call(ctx, "PUT", path, chunk.Data, &Reply{})
}

// handleDeployments returns the latest deployments, oldest first, including one that is in progress. Only administrators
// get the checksums of files other than WAR files.
func (s *Server) handleDeployments(r *http.Request) ([]cluster.Deployment, error) {
	if s.opt.Deployments == nil {
		return nil, nil
	}
	if HasRole(r.Context(), localsock.Admin) {
		return s.opt.Deployments(), nil
	}
	return HideChecksums(s.opt.Deployments()...), nil
}

// Deployments returns the latest deployments, oldest first, from the agent's copy of the state.
func (c *Client) Deployments(ctx context.Context) ([]cluster.Deployment, error) {
	return get[[]cluster.Deployment](ctx, c, "/v1/deployments")
}

// HideChecksums returns copies that have checksums only for WAR files. With the checksum of a small configuration file,
// an attacker could test guesses of the password in it.
func HideChecksums(deployments ...cluster.Deployment) (hidden []cluster.Deployment) {
	for _, d := range deployments {
		d.Files = slices.Clone(d.Files)
		for i, f := range d.Files {
			if !deploy.IsWAR(f) {
				d.Files[i].SHA256 = ""
			}
		}
		hidden = append(hidden, d)
	}
	return hidden
}
