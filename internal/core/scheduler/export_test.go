package scheduler

import (
	"time"

	"hacluster/internal/core/cluster"
)

// ProductReporter is reporting.Report. Only an external test file can import that package, so reporter_test.go sets it.
var ProductReporter Reporter

// decideAsLeader also proposes the incidents and events, so that scenarios show what an administrator would see.
func decideAsLeader(p cluster.Policy, s cluster.State, v View, now time.Time) Decision {
	return DecideAndReport(p, s, v, now, ProductReporter)
}
