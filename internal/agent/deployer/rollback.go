package deployer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"

	"hacluster/internal/app/deploy"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/transport"
)

// A storeRequest is one step by which the leader gives a member what the member needs for a rollback. No step changes a
// file of the service.
type storeRequest struct {
	Step     storeStep       `json:"step"`
	Group    string          `json:"group,omitempty"`
	Upload   string          `json:"upload"`
	Transfer deploy.Transfer `json:"transfer,omitzero"` // for stepExport and stepAdopt
	File     int             `json:"file,omitempty"`    // for stepSend
	To       string          `json:"to,omitempty"`      // for stepSend
}

type storeStep string

const (
	stepExport  storeStep = "export"  // Run deploy.Export.
	stepAdopt   storeStep = "adopt"   // Run deploy.Adopt.
	stepSend    storeStep = "send"    // Send a file of the upload to another member.
	stepDiscard storeStep = "discard" // Remove the upload.
)

var storeRPC = transport.Method[storeRequest, deploy.Result]{Name: "prepare-rollback"}

// A StoredFile identifies one file of an upload on one member.
type StoredFile struct {
	Member, Upload string
	File           int
}

// CopyEarlier makes a rollback of the file to install what a rollback of the file from would install.
func (d *Deployer) CopyEarlier(ctx context.Context, group string, from, to StoredFile) error {
	temporary := rand.Text() // It is pruned like any abandoned upload.
	result, err := d.callStore(ctx, from.Member, storeRequest{Step: stepExport, Upload: from.Upload,
		Transfer: deploy.Transfer{File: from.File, Upload: temporary}})
	if err != nil {
		return err
	}
	for file, checksum := range []string{result.Exported.SHA256, result.Exported.Edits} {
		if checksum == "" || from.Member == to.Member {
			continue
		}
		send := storeRequest{Step: stepSend, Group: group, Upload: temporary, File: file, To: to.Member}
		if _, err := d.callStore(ctx, from.Member, send); err != nil {
			return err
		}
	}
	_, err = d.callStore(ctx, to.Member, storeRequest{Step: stepAdopt, Upload: to.Upload,
		Transfer: deploy.Transfer{File: to.File, Upload: temporary, Version: result.Exported}})
	return err
}

// CopyUpload gives a member the files of a deployment that it has lost, and returns the member's check of them.
func (d *Deployer) CopyUpload(ctx context.Context, deployment cluster.Deployment, from, to string) (deploy.Result, error) {
	if _, err := d.callStore(ctx, to, storeRequest{Step: stepDiscard, Upload: deployment.Upload}); err != nil {
		return deploy.Result{}, err
	}
	for i := range deployment.Files {
		send := storeRequest{Step: stepSend, Group: deployment.Group, Upload: deployment.Upload, File: i, To: to}
		if _, err := d.callStore(ctx, from, send); err != nil {
			return deploy.Result{}, err
		}
	}
	return d.CheckLostUpload(ctx, deployment, to, true), nil
}

// CheckLostUpload checks the destinations of a deployment on a member that has no record of them.
func (d *Deployer) CheckLostUpload(ctx context.Context, deployment cluster.Deployment, member string, isUploaded bool) deploy.Result {
	deployment.Reverts = false
	if !isUploaded {
		deployment.Upload = rand.Text() // The member may have a part of the upload.
	}
	check := Check{Deployment: deployment, IsUploaded: isUploaded, Allow: deploy.Overrides{Unused: true}}
	return d.CheckMembers(ctx, []string{member}, check)[0]
}

func (d *Deployer) callStore(ctx context.Context, member string, r storeRequest) (result deploy.Result, err error) {
	if member == d.cfg.Node {
		result, err = d.handleStore(ctx, member, r)
	} else {
		result, err = transport.Call(ctx, d.cfg.Links, member, storeRPC, r, api.DeployCheckTimeout)
	}
	if err == nil && result.Error != "" {
		err = errors.New(result.Error)
	}
	if err != nil {
		return result, fmt.Errorf("node %s: %w", member, err)
	}
	return result, nil
}

func (d *Deployer) handleStore(ctx context.Context, _ string, r storeRequest) (deploy.Result, error) {
	// A client can repeat its request while the first one is starting the deployment.
	if running := d.cfg.State().RunningDeployment(); running != nil && running.Upload == r.Upload {
		return deploy.Result{}, errors.New("the deployment has already been started")
	}

	switch r.Step {
	case stepExport:
		return d.run(ctx, deploy.Job{Action: deploy.Export, Upload: r.Upload, Transfer: r.Transfer}), nil
	case stepAdopt:
		return d.run(ctx, deploy.Job{Action: deploy.Adopt, Upload: r.Upload, Transfer: r.Transfer}), nil
	case stepDiscard:
		return deploy.Result{}, d.cfg.Store.Discard(r.Upload)
	case stepSend:
		file, err := d.cfg.Store.Open(r.Upload, r.File)
		if err != nil {
			return deploy.Result{}, err
		}
		defer file.Close()
		return deploy.Result{}, d.send(ctx, r.Group, r.Upload, r.File, file, []string{r.To})
	}
	return deploy.Result{}, fmt.Errorf("unknown step %q", r.Step)
}

// send stores content as a file of an upload on other members, one chunk at a time.
func (d *Deployer) send(ctx context.Context, group, upload string, file int, content io.Reader, members []string) error {
	chunk := api.Chunk{Group: group, Upload: upload, File: file}
	for {
		var err error
		if chunk.Data, err = io.ReadAll(io.LimitReader(content, api.ChunkBytes)); err != nil {
			return err
		}
		for _, member := range members {
			if d.cfg.IsWitness(member) {
				return errors.New("a witness cannot receive the files of a deployment")
			}
			ctx, cancel := context.WithTimeout(ctx, chunkTimeout)
			err := d.forward(ctx, member, chunk)
			cancel()
			if err != nil {
				return err
			}
		}
		if len(chunk.Data) < api.ChunkBytes {
			return nil
		}
		chunk.Offset += api.ChunkBytes
	}
}
