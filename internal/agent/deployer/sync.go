package deployer

import (
	"context"
	"maps"
	"net"
	"slices"

	"hacluster/internal/app/deploy"
	"hacluster/internal/app/drift"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/transport"
)

// The leader makes these calls for `hactl sync`: it queries the source for an offer, has the receivers check the files,
// requests the transfers from the source, and has the receivers seal the upload.
var (
	offerRPC     = transport.Method[OfferQuery, Offer]{Name: "offer-sync", Repeatable: true}
	checkSyncRPC = transport.Method[SyncCheck, SyncCheckResult]{Name: "check-sync"}
	sendSyncRPC  = transport.Method[SyncTransfer, []deploy.SyncedFile]{Name: "send-sync"}
)

// ComparedFiles is the part of a drift.Detector that knows where this member has its compared files.
type ComparedFiles interface {
	Locate(ctx context.Context, group string, ids []drift.FileID) ([]drift.Location, error)
	ListPaths(ctx context.Context) ([]string, error)
}

// A SyncTransfer lists the files for one receiver, in the order of their numbers in the upload.
type SyncTransfer struct {
	Group  string              `json:"group"`
	Upload string              `json:"upload"`
	To     string              `json:"to"`
	Files  []deploy.SyncedFile `json:"files"`
}

// A SyncCheck makes the receiver of a transfer find and check the destinations.
type SyncCheck struct {
	SyncTransfer
	IsUploaded bool `json:"is_uploaded,omitempty"`  // The member has the files, and seals the upload.
	IsFollowUp bool `json:"is_follow_up,omitempty"` // see deploy.SyncJob
}

// SyncCheckResult is the response to a SyncCheck.
type SyncCheckResult struct {
	deploy.Result
	// Deferred lists the files that the member's current configuration does not name.
	Deferred []deploy.SyncedFile `json:"deferred,omitempty"`
}

func (d *Deployer) registerSyncHandlers(s *transport.Server) {
	transport.Handle(s, offerRPC, ignoringCaller(d.offerFiles))
	transport.Handle(s, checkSyncRPC, ignoringCaller(d.checkSyncLocally))
	transport.Handle(s, sendSyncRPC, ignoringCaller(d.sendSyncedFiles))
}

func ignoringCaller[Q, R any](handle func(context.Context, Q) (R, error)) func(context.Context, string, Q) (R, error) {
	return func(ctx context.Context, _ string, query Q) (R, error) { return handle(ctx, query) }
}

// CheckSync runs a check on its receiver.
func (d *Deployer) CheckSync(ctx context.Context, c SyncCheck) (SyncCheckResult, error) {
	if c.To == d.cfg.Node {
		return d.checkSyncLocally(ctx, c)
	}
	return transport.Call(ctx, d.cfg.Links, c.To, checkSyncRPC, c, api.DeployCheckTimeout)
}

func (d *Deployer) checkSyncLocally(ctx context.Context, c SyncCheck) (result SyncCheckResult, err error) {
	record := deploy.SyncRecord{Deferred: maps.Collect(slices.All(c.Files))}
	job := deploy.Job{Action: deploy.PreviewSync, Upload: c.Upload}
	job.Target.Compared, job.Target.SharedData = d.configuredPaths(c.Group)
	if c.IsUploaded {
		job.Action = deploy.SealSync
	}
	if job.Sync, err = d.placeFiles(ctx, c.Group, record.Deferred); err != nil {
		return result, err
	}
	job.Sync.IsFollowUp = c.IsFollowUp
	result.Result = d.run(ctx, job)

	for _, item := range job.Sync.Items {
		delete(record.Deferred, item.Number)
	}
	for _, number := range slices.Sorted(maps.Keys(record.Deferred)) {
		result.Deferred, record.Paths = append(result.Deferred, c.Files[number]), append(record.Paths, c.Files[number].Path)
	}
	for i := range result.Details {
		record.Paths = append(record.Paths, result.Details[i].Paths...)
		result.Details[i].Paths, result.Details[i].Earlier = nil, deploy.Version{} // This keeps the response small.
	}
	if result.Error != "" || !c.IsUploaded {
		return result, nil
	}
	return result, d.cfg.Store.WriteSyncRecord(c.Upload, record)
}

// placeFiles returns a job for those of the numbered files that this member compares.
func (d *Deployer) placeFiles(ctx context.Context, group string, files map[int]deploy.SyncedFile) (*deploy.SyncJob, error) {
	numbers := slices.Sorted(maps.Keys(files))
	var ids []drift.FileID
	for _, number := range numbers {
		ids = append(ids, files[number].ID)
	}
	locations, targets, err := d.locate(ctx, group, ids)
	if err != nil {
		return nil, err
	}

	job := &deploy.SyncJob{Targets: targets, OwnNames: []string{d.cfg.Node}}
	for _, address := range d.cfg.State().Nodes[d.cfg.Node].Addresses {
		host, _, _ := net.SplitHostPort(address)
		job.OwnNames = append(job.OwnNames, host)
	}

	for i, at := range locations {
		if at.Path != "" {
			job.Items = append(job.Items, deploy.SyncItem{SyncedFile: files[numbers[i]], Number: numbers[i], Destination: at.Path,
				Target: at.Installation.Resource, IsListed: at.IsConfigured, IsNamedByService: at.IsNamedByService})
		}
	}
	return job, nil
}

// locate returns this member's places for files, and the installations of the group's services by resource.
func (d *Deployer) locate(ctx context.Context, group string, ids []drift.FileID) ([]drift.Location, map[string]deploy.Target, error) {
	targets, err := d.findTargets(ctx, group)
	if err != nil || len(ids) == 0 {
		return nil, targets, err
	}
	locations, err := d.cfg.Files.Locate(ctx, group, ids)
	return locations, targets, err
}

func (d *Deployer) findTargets(ctx context.Context, group string) (targets map[string]deploy.Target, err error) {
	targets = map[string]deploy.Target{}
	policy, _ := d.cfg.State().Policy.Group(group)
	for _, res := range policy.Resources {
		spec, found := d.cfg.Spec(group, res.Name)
		if !found || !spec.Kind.AcceptsDeployments() {
			continue
		}
		if targets[res.Name], err = findTarget(ctx, spec); err != nil {
			return nil, err
		}
	}
	return targets, nil
}

// installSync carries out the install order of a sync.
func (d *Deployer) installSync(ctx context.Context, order cluster.InstallOrder) deploy.Result {
	job := deploy.Job{Action: deploy.InstallSync, Upload: order.Upload, Sync: &deploy.SyncJob{}}
	record, err := d.cfg.Store.ReadSyncRecord(order.Upload)
	if order.Previous {
		job.Action = deploy.RestoreSync
		return d.runAndReload(ctx, job, record)
	}

	if err != nil {
		return deploy.Result{Error: "the files of the sync are not stored on this node: " + err.Error()}
	}
	if result := d.runAndReload(ctx, job, record); result.Error != "" || len(record.Deferred) == 0 {
		return result
	}

	// The new configuration may name a certificate or a docBase, without which the service would not start.
	job.Action = deploy.FinishSync
	_, job.Target.SharedData = d.configuredPaths(order.Group)
	if job.Sync, err = d.placeFiles(ctx, order.Group, record.Deferred); err != nil {
		return deploy.Result{Error: err.Error()}
	}

	// No check could refuse these files in advance, and the report of an installation has no remedy.
	const maxRemedyLength = 500
	result := d.run(ctx, job)
	if result.Remedy != "" {
		result.Error += ". " + catalog.Sentence(text.Abbreviate(result.Remedy, maxRemedyLength))
	}
	return result
}

// runAndReload runs a job of a sync, and reloads systemd if the sync changes a unit or a drop-in. The service would otherwise
// start with the previous settings, and an environment file that only the new ones name would stay unknown.
func (d *Deployer) runAndReload(ctx context.Context, job deploy.Job, record deploy.SyncRecord) deploy.Result {
	result := d.run(ctx, job)
	if result.Error != "" || !slices.ContainsFunc(record.Paths, deploy.DefinesUnit) {
		return result
	}

	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	if err := reloadSystemd(ctx); err != nil {
		result.Error = "reloading the service manager: " + err.Error()
	}
	return result
}
