package apply

import (
	"context"
	"io"
	"maps"
	"reflect"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/transport"
	"hacluster/resources"
	"hacluster/resources/containment"
	"hacluster/resources/driver"
)

// containmentTimeout bounds containmentRPC. A member that does not respond checks the service when it starts
// it.
const containmentTimeout = 4 * time.Second

// containmentRPC checks whether a member could kill these exclusive services. The response is keyed by
// GROUP/RESOURCE.
var containmentRPC = transport.Method[containmentRequest, map[string]containment.Violation]{Name: "containment"}

type containmentRequest struct {
	Services  []exclusiveUnit
	Neighbors containment.Neighbors
}

type exclusiveUnit struct {
	Spec   resources.Spec
	Probes []health.Spec
	// Restarts reports that the running service will be stopped before this definition applies.
	Restarts bool
}

// checkContainment returns the new or changed exclusive units whose service a possible owner could not kill. Refusing
// them here leaves a running service untouched, whereas adopting it would stop it.
func (l *Leader) checkContainment(ctx context.Context, st cluster.State,
	old, next config.Cluster) map[config.ResourceID]config.Uncontained {
	services, checked := l.changedExclusiveUnits(st, old, next)
	var neighbors containment.Neighbors
	for _, g := range slices.Concat(old.Groups, next.Groups) {
		for _, r := range g.Resources {
			if checked[r.Spec.Unit] { // A service must not be excused by its own ports.
				r.Probes = nil
			}
			neighbors.Add(r.Spec, r.Probes)
		}
	}
	requests := map[string]containmentRequest{}
	for node := range services {
		requests[node] = containmentRequest{services[node], neighbors}
	}
	responses := callNodes(ctx, l, requests, containmentRPC, l.Self.inspectContainment, containmentTimeout)
	refused := map[config.ResourceID]config.Uncontained{}
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		for _, s := range services[node] {
			if v, ok := responses[node][s.Spec.Group+"/"+s.Spec.Name]; ok {
				name := config.ResourceID{Group: s.Spec.Group, Resource: s.Spec.Name}
				refused[name] = config.Uncontained{Node: node, Cause: v.Cause, Remedy: v.Remedy}
			}
		}
	}
	return refused
}

// changedExclusiveUnits returns the new and changed exclusive units by possible owner, and the set of their names.
func (l *Leader) changedExclusiveUnits(st cluster.State, old, next config.Cluster) (map[string][]exclusiveUnit,
	map[string]bool) {
	services := map[string][]exclusiveUnit{}
	checked := map[string]bool{} // by unit
	policies := next.Policy()
	for _, g := range next.Groups {
		policy, _ := policies.Group(g.Name)
		for _, r := range g.Resources {
			if !r.Exclusive || r.Spec.Unit == "" || r.Spec.Kind == resources.KindShared {
				continue
			}
			service := exclusiveUnit{Spec: l.Spec(g.Name, r), Probes: r.Probes}
			was, existed := old.Resource(g.Name, r.Name)
			if existed && config.NeedsRestart(was, r) {
				service.Restarts = true
				service.Probes = nil // Its predecessor still holds the ports, and will be stopped first.
			} else if was.Exclusive && reflect.DeepEqual(was.Probes, r.Probes) {
				continue
			}
			checked[r.Spec.Unit] = true
			for _, node := range st.PossibleOwners(policy) {
				services[node] = append(services[node], service)
			}
		}
	}
	return services, checked
}

// inspectContainment handles containmentRPC.
func (m *Member) inspectContainment(ctx context.Context, req containmentRequest) map[string]containment.Violation {
	ctx, cancel := context.WithTimeout(ctx, containmentTimeout-time.Second)
	defer cancel()
	violations := map[string]containment.Violation{}
	for _, s := range req.Services {
		v, err := m.findContainmentViolation(ctx, s, req.Neighbors)
		if err != nil {
			m.Log.Warn("failed to inspect a unit of the new configuration", "unit", s.Spec.Unit, "err", err)
		}
		if v != nil {
			violations[s.Spec.Group+"/"+s.Spec.Name] = *v
		}
	}
	return violations
}

// findContainmentViolation returns why killing the unit would not stop its service on this node, or nil.
func (m *Member) findContainmentViolation(ctx context.Context, s exclusiveUnit,
	neighbors containment.Neighbors) (*containment.Violation, error) {
	if cause, remedy := driver.Delegation(ctx, s.Spec); cause != "" {
		return &containment.Violation{Cause: cause, Remedy: remedy}, nil
	}
	s.Spec.RunDir = "" // This driver must not change the records of the driver that manages the unit.
	d, err := driver.New(s.Spec, m.Log)
	if err != nil {
		return nil, err
	}
	if closer, ok := d.(io.Closer); ok {
		defer closer.Close()
	}
	st, err := d.Status(ctx)
	if err != nil || st.Ineligible != "" { // A unit that is not installed has an error of its own.
		return nil, err
	}
	if s.Restarts && st.Boundary.NoContainer {
		return nil, nil
	}
	return containment.Inspect(ctx, containment.Service{Spec: s.Spec, Probes: s.Probes, Host: m.Host,
		Neighbors: func() containment.Neighbors { return neighbors }}, st), nil
}
