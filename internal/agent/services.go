package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"hacluster/internal/app/appdata"
	"hacluster/internal/app/drift"
	"hacluster/internal/app/installation"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
	"hacluster/resources/driver"
)

// serviceList holds the services that the configuration names for this node. The agent inspects no other processes.
type serviceList struct {
	mu     sync.Mutex
	specs  []resources.Spec
	groups map[string]config.Group
}

// configure selects the resources that a member can run, and the units that their probes monitor.
func (l *serviceList) configure(st cluster.State, c config.Cluster, node string, specOf func(string, config.Resource) resources.Spec) {
	var specs []resources.Spec
	groups := map[string]config.Group{}
	for _, g := range c.Groups {
		if !st.OwnsOrMayOwn(node, g.GroupPolicy) {
			continue
		}
		groups[g.Name] = g
		for _, r := range g.Resources {
			specs = append(specs, specOf(g.Name, r))
			for _, p := range r.Probes {
				if r.Spec.Kind == resources.KindMonitor && p.Unit != "" {
					specs = append(specs, resources.Spec{Group: g.Name, Name: r.Name, Unit: p.Unit})
				}
			}
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.specs, l.groups = specs, groups
}

func (l *serviceList) all() []resources.Spec {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.specs
}

// find returns a resource that this node can run.
func (l *serviceList) find(group, resource string) (resources.Spec, bool) {
	for _, s := range l.all() {
		if s.Group == group && s.Name == resource {
			return s, true
		}
	}
	return resources.Spec{}, false
}

// findProcesses returns the user and the current processes of each service.
func (l *serviceList) findProcesses(ctx context.Context) (all []tomcatlint.Service, err error) {
	for _, s := range l.all() {
		user, err := driver.ConfiguredUser(ctx, s)
		var in installation.Installation
		if err == nil && s.Kind.AcceptsDeployments() && (user.IsRoot() || s.Kind == resources.KindTomcat) {
			in, err = driver.DescribeInstallation(ctx, s)
		}
		if user.IsRoot() { // Apache's configuration names its user.
			user = in.User
		}
		if err != nil {
			return nil, fmt.Errorf("finding the user of resource %s: %w", s.Name, err)
		}
		pids, err := driver.Processes(ctx, s)
		if err != nil {
			return nil, fmt.Errorf("finding the processes of resource %s: %w", s.Name, err)
		}
		all = append(all, tomcatlint.Service{Unit: s.Unit, User: user.Name, PIDs: pids, UnawaitedStop: in.UnawaitedStop})
	}
	return all, nil
}

// findGroupProcesses returns the user and the current processes of each service that a group starts.
func (l *serviceList) findGroupProcesses(ctx context.Context, group string) (all []appdata.Service, err error) {
	for _, s := range l.all() {
		if s.Group != group || !s.Kind.AcceptsDeployments() {
			continue
		}
		user, userErr := driver.ConfiguredUser(ctx, s)
		pids, pidsErr := driver.Processes(ctx, s)
		pidFile, fileErr := driver.UnitPIDFile(ctx, s)
		if err := errors.Join(userErr, pidsErr, fileErr); err != nil {
			return nil, fmt.Errorf("inspecting resource %s: %w", s.Name, err)
		}
		all = append(all, appdata.Service{User: user.Name, PIDs: pids, PIDFile: pidFile})
	}
	return all, nil
}

// findOldestProcess returns the running instance of a service.
func (l *serviceList) findOldestProcess(ctx context.Context, group, resource string) (drift.Process, error) {
	spec, _ := l.find(group, resource)
	all, err := driver.ProcessesByAge(ctx, spec)
	if len(all) == 0 {
		return drift.Process{}, err
	}

	process := drift.Process{PID: all[0].PID, StartedAt: all[0].StartedAt}
	if len(all) > 1 {
		process.ReloadedAt = all[1].StartedAt
	}
	return process, nil
}

// fileSystem returns the access to the configured files of a group. The services need not run.
func (l *serviceList) fileSystem(ctx context.Context, group string) (servicefs.FS, error) {
	var users []servicefs.User
	for _, s := range l.all() {
		if s.Group != group {
			continue
		}
		user, err := driver.ConfiguredUser(ctx, s)
		if err != nil {
			return servicefs.FS{}, fmt.Errorf("finding the user of resource %s: %w", s.Name, err)
		}
		users = append(users, user)
	}
	return servicefs.ForConfiguredPaths(users...), nil
}

// installations returns the software of a group's services, which need not run. It omits a service whose files may be on a
// disk that another resource mounts only on the owner.
func (l *serviceList) installations(ctx context.Context, group string) ([]installation.Installation, error) {
	g, err := l.findGroup(ctx, group)
	if err != nil {
		return nil, err
	}

	var all []installation.Installation
	for _, r := range g.Resources {
		spec, found := l.find(group, r.Name)
		if !found || !mayHaveInstallation(r) || r.MayBeOnMovingDisk {
			continue
		}
		in, err := driver.DescribeInstallation(ctx, spec)
		if err != nil {
			return nil, fmt.Errorf("finding the files of resource %s: %w", r.Name, err)
		}
		if in.Kind != "" {
			all = append(all, in)
		}
	}
	return all, nil
}

// listUncompared returns the applications of a group that the result of installations does not cover.
func (l *serviceList) listUncompared(ctx context.Context, group string, found []installation.Installation) ([]drift.Omission, error) {
	g, err := l.findGroup(ctx, group)
	return g.ListUncompared(found), err
}

// findGroup returns the configuration of a group, in which MayBeOnMovingDisk also considers the oneshot services.
func (l *serviceList) findGroup(ctx context.Context, group string) (config.Group, error) {
	l.mu.Lock()
	g := l.groups[group]
	l.mu.Unlock()

	g.Resources = slices.Clone(g.Resources)
	for i, r := range g.Resources {
		mayMount, err := driver.HasOneshot(ctx, r.AwaitedUnits)
		if err != nil {
			return g, fmt.Errorf("inspecting the dependencies of resource %s: %w", r.Name, err)
		}
		g.Resources[i].MayBeOnMovingDisk = r.MayBeOnMovingDisk || mayMount
	}
	return g, nil
}

func mayHaveInstallation(r config.Resource) bool { return r.Spec.Kind.AcceptsDeployments() }
