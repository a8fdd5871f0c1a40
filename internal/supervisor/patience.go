package supervisor

import (
	"time"

	"hacluster/internal/supervisor/deadline"
	"hacluster/resources"
)

// ReleaseTimeout returns how long after the expiry of a lease it may take to confirm that the exclusive
// resources have stopped. After that time the watchdog is no longer fed.
func ReleaseTimeout(exclusive []resources.Spec) time.Duration {
	p := deadline.MinReleaseTimeout
	for _, s := range exclusive {
		p = max(p, s.StopBudget+3*time.Second)
	}
	return p
}
