// Package reporting turns what the leader knows into incidents and events. It runs after each decision of the
// scheduler, which cannot import it, and no decision reads its results.
//
// The package is pure: it does no I/O, starts no goroutines and reads no clock. See internal/core/incident/DESIGN.md.
package reporting

import (
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// Report is the scheduler.Reporter of the product. Like scheduler.Decide it is level-triggered, so the next call returns
// a lost proposal again.
func Report(snap *scheduler.Situation) (proposals []cluster.Proposal, wake time.Time) {
	update, wake := trackIncidents(snap)
	return append(recordEvents(snap), update...), wake
}
