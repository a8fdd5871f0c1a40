package cluster

import (
	"fmt"
	"strings"
)

// Name says in a few words what the run does now, such as "deployment of shop.war".
func (r *RollingRun) Name() string {
	switch d := r.Deployment; {
	case r.Patch != nil:
		return "patching of " + r.PatchedNode()
	case d == nil:
		return "rolling run"
	case d.Reverts != d.IsRollingBack():
		return "rollback of " + d.describeFiles()
	default:
		return d.Name()
	}
}

// Name says in a few words what a deployment or a sync installs.
func (d *Deployment) Name() string {
	if d.Sync != nil {
		return "sync of " + d.describeFiles() + " from " + d.Sync.From
	}
	return "deployment of " + d.describeFiles()
}

func (d *Deployment) describeFiles() string {
	const maxNames = 3
	count := len(d.Files)
	if d.Sync != nil {
		count += d.Sync.More
	}
	if count > maxNames {
		return fmt.Sprintf("%d files", count)
	}
	return strings.Join(d.FileNames(), ", ")
}

// Task returns the argument "task" of the messages about d. It is empty except for a sync, so that a stored log
// still results in the same events.
func (d *Deployment) Task() string {
	if d.Sync != nil {
		return "sync"
	}
	return ""
}
