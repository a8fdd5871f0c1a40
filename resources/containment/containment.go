// Package containment finds processes of an exclusive service that its driver cannot kill. See DESIGN.md.
package containment

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/base/proc"
	"hacluster/internal/core/catalog"
	"hacluster/resources"
)

// Service is the configuration of an exclusive service on this node.
type Service struct {
	Spec   resources.Spec
	Probes []health.Spec
	Host   string              // the address of this node
	VIPs   map[netip.Addr]bool // a probe of a virtual IP also names a local port
	// Neighbors returns the other resources that run on this node. It is called only when a process looks suspicious.
	Neighbors func() Neighbors
}

// Neighbors identifies the processes of other resources, so that they are not mistaken for the service.
type Neighbors struct {
	Units    []string
	Ports    []int
	PIDFiles []string
}

// Add adds a resource.
func (n *Neighbors) Add(spec resources.Spec, probes []health.Spec) {
	if spec.Unit != "" { // The cgroup identifies its processes exactly.
		n.Units = append(n.Units, spec.Unit)
	}
	if spec.Cgroup != "" {
		n.Units = append(n.Units, spec.Cgroup)
	}
	if spec.Unit != "" && spec.Exclusive && hasCgroups {
		return
	}
	for _, p := range probes {
		if p.TargetsLocalNode() {
			n.Ports = append(n.Ports, p.TargetPort())
		}
		if p.PIDFile != "" {
			n.PIDFiles = append(n.PIDFiles, p.PIDFile)
		}
	}
}

// portProbes returns the probes that connect to a port of this node.
func (s Service) portProbes() (probes []health.Spec) {
	for _, p := range s.Probes {
		address, err := netip.ParseAddr(p.TargetHost())
		isVIP := err == nil && s.VIPs[address]
		isLocal := p.TargetsLocalNode() || isVIP
		if isLocal && p.TargetPort() != 0 {
			probes = append(probes, p)
		}
	}
	return probes
}

// portProbesPass runs the probes of local ports once, and reports whether none of them fails.
func (s Service) portProbesPass(ctx context.Context) bool {
	return !slices.ContainsFunc(s.portProbes(), func(p health.Spec) bool {
		p.Timeout = min(p.Timeout, 3*time.Second) // A status query waits for the result.
		return !health.NewProbe(p.ForNode(s.Host), nil).Check(ctx).Outcome.Passed()
	})
}

// outsider is a process outside the boundary.
type outsider struct {
	proc.ID
	name, cgroup string
	evidence     string // what connects it to the service, for messages
	port         int    // the probed port on which it listens, or 0
	inPIDFile    bool
}

func (o outsider) String() string {
	return fmt.Sprintf("process %d (%s, %s) runs in cgroup %s", o.PID, o.name, o.evidence, o.cgroup)
}

// escape is a service that runs outside its boundary.
type escape struct {
	revealedBy outsider  // the process that revealed it
	killable   []proc.ID // processes that the start is proven to have created
	unproven   []proc.ID // processes that may belong to something else, and are therefore never killed
	inSession  bool      // the unproven processes are in a session of su, runuser or sudo
}

// Violation explains why a service cannot be exclusive.
type Violation struct {
	Cause, Remedy string

	portTaken catalog.Message // set if the process is another program, and not an instance of the service
}

func (v Violation) Error() string { return v.Cause + "; " + v.Remedy }

const otherProgramRemedy = "If the process is a proxy in front of the service or another program, " +
	"probe the service's own port, or make the proxy a resource"

func (e *escape) violation(spec resources.Spec) Violation {
	v := Violation{Cause: fmt.Sprintf("%s, outside the cgroup of %s, so the service could run on two nodes",
		e.revealedBy, spec.Name)}
	switch {
	case len(e.unproven) > 0 && !e.inSession && spec.Cgroup != "":
		v.Remedy = fmt.Sprintf("stop that container, and create it with --cgroup-parent=%s", spec.Cgroup)
	case len(e.unproven) > 0 && !e.inSession:
		v.Remedy = "stop that process and let the resource run the service directly, or set exclusive = false if two instances may run at the same time. " +
			otherProgramRemedy
	case spec.Unit != "":
		v.Remedy = "set User= in the unit instead of using su or a similar command, or set exclusive = false if two instances may run at the same time"
	default:
		v.Remedy = "set user in the resource instead of using su or a similar command, or set exclusive = false if two instances may run at the same time"
	}
	if e.inSession {
		v.Remedy += ". If the process is still running and belongs to the service, stop the process"
	}
	return v
}

func unmanagedViolation(spec resources.Spec, evidence string) *Violation {
	return &Violation{
		Cause:  fmt.Sprintf("exclusive service %s is running outside the cluster's control: %s", spec.Name, evidence),
		Remedy: "if that process is the service, stop the process. " + otherProgramRemedy,
	}
}

// Inspect checks a service that the cluster is about to adopt, given the status from its driver. It changes nothing,
// and returns nil if it finds no violation.
func Inspect(ctx context.Context, s Service, st resources.Status) *Violation {
	f := &finder{service: s}
	if st.Boundary.NoContainer {
		return &Violation{
			Cause: fmt.Sprintf("unit %s is active, but no container runs in cgroup %s, so had could not kill the service",
				s.Spec.Unit, s.Spec.Cgroup),
			Remedy: fmt.Sprintf("create the container with --cgroup-parent=%s, and restart the unit", s.Spec.Cgroup),
		}
	}
	if st.Pending {
		return nil
	}
	if !st.Running {
		return f.findUnmanaged(ctx, st.Boundary, 0)
	}
	if e, _ := f.findEscape(ctx, st); e != nil {
		return new(e.violation(s.Spec))
	}
	return nil
}
