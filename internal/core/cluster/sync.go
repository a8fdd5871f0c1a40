package cluster

import (
	"slices"

	"hacluster/internal/core/catalog"
)

// A Sync makes a Deployment copy the files of one member (`hactl sync`). Only the members that receive files have a turn.
// Such a deployment has no Resource, so it never takes the place of the deployment that a rollback would undo.
type Sync struct {
	From string `json:"from"` // the member whose files are copied
	// Resources lists the services that are stopped on a member while it installs the files.
	Resources []string `json:"resources,omitempty"`
	// More counts the files that Deployment.Files leaves out.
	More int `json:"more,omitempty"`
	// MovesGroup means that the owner was among the receivers when the sync started.
	MovesGroup bool `json:"moves_group,omitempty"`
	// Suspended holds the receivers that were paused or drained. They return to that state.
	Suspended map[string]Admin `json:"suspended,omitempty"`
}

// StoppedResources returns the resources that must not run on a member while it installs the files.
func (d *Deployment) StoppedResources() []string {
	if d.Sync != nil {
		return d.Sync.Resources
	}
	return []string{d.Resource}
}

// RefuseSync returns why a sync must not start, or the zero Message.
func (s *State) RefuseSync(d Deployment, receivers []string) catalog.Message {
	switch {
	case s.Rolling.PatchedNode() != "":
		return catalog.New(catalog.DeployDuringPatch, "node", s.Rolling.PatchedNode())
	case s.RunningDeployment() != nil:
		return catalog.New(catalog.DeployInProgress)
	case s.Rolling != nil:
		return catalog.New(catalog.RollingRunExists)
	case s.Groups[d.Group].HasFailedOnStandby(d.Sync.From):
		return catalog.New(catalog.SyncSourceFailed, "group", d.Group, "node", d.Sync.From)
	case d.Sync.MovesGroup && s.Nodes[d.Sync.From].Admin != AdminUp:
		return catalog.New(catalog.SyncSourceSuspended, "group", d.Group, "node", d.Sync.From)
	}

	for _, node := range receivers {
		if s.Maintenance.Overlapping(d.Group, node) != nil {
			return catalog.New(catalog.DeployInMaintenance, "node", node)
		}
		for _, resource := range d.Sync.Resources {
			if s.Groups[d.Group].IsResourceOffline(resource, node) {
				return catalog.New(catalog.DeployResourceOffline, "node", node, "resource", resource)
			}
		}
	}
	return catalog.Message{}
}

// hasResourcesOf reports whether the group and the resources of a deployment are configured.
func (p Policy) hasResourcesOf(d *Deployment) bool {
	_, hasGroup := p.Group(d.Group)
	return hasGroup && !slices.ContainsFunc(d.StoppedResources(), func(name string) bool { return !p.hasResource(d.Group, name) })
}
