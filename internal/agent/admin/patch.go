package admin

import (
	"sync"
	"time"

	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// maxPatchErrorBytes keeps the heartbeats small.
const maxPatchErrorBytes = 400

// LocalPatch holds the latest request of the `hactl node patch` on this node, for the node's report. It is not saved,
// because hactl keeps repeating the request.
type LocalPatch struct {
	mu      sync.Mutex
	report  cluster.PatchReport
	expires time.Time
}

// Report returns the request, or the zero value if hactl has not repeated it in time.
func (p *LocalPatch) Report(now time.Time) cluster.PatchReport {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.After(p.expires) {
		return cluster.PatchReport{}
	}
	return p.report
}

// renewPatch accepts a request unless another process is patching this node.
func (b *Backend) renewPatch(req api.PatchRequest) (api.Reply, error) {
	p, now := b.Patch, b.Clock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.report.ID != req.Patch.ID && p.report.Step != cluster.RollingDone && now.Before(p.expires) {
		return api.Reply{}, api.Errorf(api.CodeRefused, "wait until that command has finished",
			"another `hactl node patch` is running on %s", b.Node)
	}

	req.Patch.Error = text.Abbreviate(req.Patch.Error, maxPatchErrorBytes)
	if p.report != req.Patch {
		b.RefreshReport()
	}
	p.report, p.expires = req.Patch, now.Add(api.PatchRequestLifetime)
	return api.Reply{Message: "the request is recorded"}, nil
}
