package containment

import (
	"context"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/resources"
)

const hasCgroups = false

// finder only detects unmanaged instances on Windows, where a process cannot leave its job object.
type finder struct{ service Service }

func (*finder) findEscape(context.Context, resources.Status) (*escape, bool) { return nil, true }

func (*finder) killEscaped(context.Context, resources.Boundary, []proc.ID) error { return nil }

func findSessionBetween(time.Time, time.Time, string) *escape { return nil }

func (*finder) findStrayContainer(time.Time, time.Time) *escape { return nil }

func mayHaveSession(resources.Boundary, bool) bool { return false }

// probeTimeout bounds the probes, because Windows retries a refused connection for seconds.
const probeTimeout = 250 * time.Millisecond

// findUnmanaged reports a stopped service whose probes pass.
func (f *finder) findUnmanaged(ctx context.Context, _ resources.Boundary, _ time.Duration) *Violation {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	local := f.service
	local.VIPs = nil // The owner would answer a probe of a virtual IP.
	if !local.portProbesPass(ctx) {
		return nil
	}
	for _, p := range local.portProbes() {
		if !slices.Contains(f.service.Neighbors().Ports, p.TargetPort()) {
			return unmanagedViolation(f.service.Spec, fmt.Sprintf("a process responds on port %d", p.TargetPort()))
		}
	}
	return nil
}
