package reconcile

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// statusFailureTolerance is how long status queries may keep failing before the node is no longer a ready standby. It
// exceeds the pause that must have no effect (L4).
const statusFailureTolerance = 12 * time.Second

// reportReadiness adds the results of the readiness checks to the report.
func (p *groupPlanner) reportReadiness(report *cluster.GroupReport) {
	isComplete := true
	for _, res := range p.group.Resources {
		snap := p.snapshots[res.Name]
		if p.group.IsColdService(res) {
			report.Fingerprint += snap.Fingerprint
			isComplete = isComplete && snap.Fingerprint != ""
		}
		if why := p.failedCheck(res, snap); !why.IsZero() && report.FailedCheck.IsZero() {
			report.FailedCheck = cluster.Obstacle{Resource: res.Name, Why: why}
		}
	}
	if !isComplete {
		report.Fingerprint = ""
	}
}

// failedCheck returns why a resource that the group needs would probably not work on this node, or the zero Message.
func (p *groupPlanner) failedCheck(res cluster.ResourcePolicy, snap Resource) catalog.Message {
	if snap.FailedCheck.IsZero() || !p.state.Needs(p.group, res) {
		return catalog.Message{}
	}
	// A virtual IP that waits for a cold service is not needed before that service has started.
	if res.Address && res.DependsOn != nil && slices.ContainsFunc(p.group.Resources, p.group.IsColdService) {
		return catalog.Message{}
	}
	return snap.FailedCheck
}
