package supervisor

import (
	"time"

	"hacluster/internal/supervisor/deadline"
	"hacluster/resources"
)

// ReleaseTimeout is how long after the end of a lease these exclusive resources may take to be proven gone before a
// watchdog is no longer fed.
func ReleaseTimeout(exclusive []resources.Spec) time.Duration {
	p := deadline.MinReleaseTimeout
	for _, s := range exclusive {
		p = max(p, s.StopBudget+3*time.Second)
	}
	return p
}
