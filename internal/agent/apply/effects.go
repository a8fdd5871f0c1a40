package apply

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// describeStartsAndStops describes the resources that next adds to existing groups, and those that will run
// on more or fewer nodes. Restarts are not included. down is the set of resources that are not online now.
func describeStartsAndStops(st cluster.State, old, next config.Cluster, down map[config.ResourceID]bool) (lines []string) {
	old = old.Rename(config.DetectRenames(old, next))
	before, after := old.Policy(), next.Policy()
	for _, g := range next.Groups {
		gs, known := st.Groups[g.Name]
		if !known || gs.Offline || !slices.ContainsFunc(old.Groups, func(o config.Group) bool { return o.Name == g.Name }) {
			continue
		}
		addLine := func(names []string, format string, args ...any) {
			if len(names) > 0 {
				lines = append(lines, fmt.Sprintf("group %s: %s ", g.Name,
					strings.Join(names, ", "))+fmt.Sprintf(format, args...))
			}
		}
		var everywhere, here, more, fewer, hot []string
		for _, r := range g.Resources {
			was, ok := old.Resource(g.Name, r.Name)
			onEveryNode := r.RunOn == cluster.RunOnEveryNode
			switch {
			case r.MonitorOnly: // The cluster neither starts nor stops the service.
			case !ok && onEveryNode:
				everywhere = append(everywhere, r.Name)
			case !ok:
				here = append(here, r.Name)
			case was.RunOn != r.RunOn && onEveryNode:
				more = append(more, r.Name)
			case was.RunOn != r.RunOn:
				fewer = append(fewer, r.Name)
			case onEveryNode:
				hot = append(hot, r.Name)
			}
		}
		addLine(everywhere, "starts on every node")
		if gs.Owner != "" {
			addLine(here, "starts on %s", gs.Owner)
			addLine(newlyRequiredServices(old, g, down), "must start successfully, or the group fails. Until then the "+
				"group is pending")
			stops := blockedByNewDependency(old, g, down)
			addLine(slices.DeleteFunc(servicesLosingDependency(old, g),
				func(name string) bool { return slices.Contains(stops, name) }),
				"keeps running while its previous dependency stops. If it still needs that dependency, take the group "+
					"offline first")
			addLine(stops, "stays offline until its new dependency is online")
		}
		was, _ := before.Group(g.Name)
		is, _ := after.Group(g.Name)
		excluded := addedItems(st.PossibleOwners(is), st.PossibleOwners(was))
		admitted := addedItems(st.PossibleOwners(was), st.PossibleOwners(is))
		for _, node := range excluded {
			addLine(hot, "stops on %s", node)
		}
		for _, node := range admitted {
			addLine(hot, "starts on %s", node)
		}
		addLine(more, "also starts on the standby nodes")
		addLine(fewer, "stops on the standby nodes")
	}
	return lines
}

// describeMoves describes the groups that will move immediately because their preferred or possible owners
// change. after is the state with the new configuration.
func describeMoves(after cluster.State, v scheduler.View, now time.Time) (lines []string) {
	after.ConfigVersion-- // Otherwise every node would appear to have a stale configuration.
	v.IsPreview = true
	for _, c := range scheduler.Decide(after.Policy, after, v, now).Commands {
		g, _ := after.Policy.Group(c.Group())
		// For a group without a hot standby, scheduler.PlanRestarts describes the move from an excluded
		// owner.
		ownerExcluded := c.Trigger == cluster.TriggerNotPossible && g.HasHotStandby()
		causedByConfig := ownerExcluded || c.Trigger == cluster.TriggerFailback
		if c.Kind() != cluster.CmdRelease || !causedByConfig {
			continue
		}
		line := fmt.Sprintf("group %s: moves to %s immediately", g.Name, c.Node())
		if g.NeedsColdStart() {
			line += ", with downtime until it has started on that node"
		}
		lines = append(lines, line+": "+c.Reason.Message.String())
	}
	return lines
}

// blockedByNewDependency returns the running essential resources of g that will depend on a resource that is
// new or down. They are stopped until that resource is online.
func blockedByNewDependency(old config.Cluster, g config.Group, down map[config.ResourceID]bool) (names []string) {
	runs := func(name string) bool {
		_, ok := old.Resource(g.Name, name)
		return ok && !down[config.ResourceID{Group: g.Name, Resource: name}]
	}
	for _, r := range g.EssentialResources() {
		was, _ := old.Resource(g.Name, r.Name)
		if runs(r.Name) && !r.StaysWithGroup && was.DependsOn.IsSatisfied(runs) &&
			!r.DependsOn.IsSatisfied(runs) {
			names = append(names, r.Name)
		}
	}
	return names
}

// newlyRequiredServices returns the services that become essential to g and are new or down. Until they are
// online, the group is not online either, and a load balancer that checks it sends no clients.
func newlyRequiredServices(old config.Cluster, g config.Group, down map[config.ResourceID]bool) (names []string) {
	var before []config.Resource
	if i := slices.IndexFunc(old.Groups, func(o config.Group) bool { return o.Name == g.Name }); i >= 0 {
		before = old.Groups[i].EssentialResources()
	}
	for _, r := range g.EssentialResources() {
		_, existed := old.Resource(g.Name, r.Name)
		wasOptional := !slices.ContainsFunc(before, func(o config.Resource) bool { return o.Name == r.Name })
		optionalAndDown := wasOptional && down[config.ResourceID{Group: g.Name, Resource: r.Name}]
		if !r.Address && (!existed || optionalAndDown) {
			names = append(names, r.Name)
		}
	}
	return names
}

// servicesLosingDependency returns the essential services of g that depended on a resource that is being
// removed. A file system cannot be unmounted while they use it, and systemd stops a unit together with the
// units that it requires.
func servicesLosingDependency(old config.Cluster, g config.Group) (names []string) {
	stays := func(name string) bool {
		return slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Name == name })
	}
	for _, r := range g.EssentialResources() {
		was, _ := old.Resource(g.Name, r.Name)
		if !r.Address && !was.DependsOn.IsSatisfied(stays) {
			names = append(names, r.Name)
		}
	}
	return names
}

// causesOutage reports whether next interrupts a group that has an owner. That is the case if the group loses
// a VIP that no other group gets, loses all its services or a dependency, or has to wait for a new service.
func causesOutage(st cluster.State, old, next config.Cluster, down map[config.ResourceID]bool) bool {
	kept := controlledObjects(next)
	renamed := old.Rename(config.DetectRenames(old, next))
	for i, g := range renamed.Groups {
		if st.Groups[old.Groups[i].Name].Owner == "" {
			continue
		}
		gone := func(r config.Resource) bool {
			_, stillExists := next.Resource(g.Name, r.Name) // The caller accounts for restarts.
			return !stillExists && !kept[controlledObject(r)]
		}
		if slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Address && gone(r) }) {
			return true
		}
		j := slices.IndexFunc(next.Groups, func(n config.Group) bool { return n.Name == g.Name })
		if j < 0 {
			continue
		}
		stays := func(r config.Resource) bool { // An optional resource does not replace a service.
			return !r.Address && slices.ContainsFunc(g.EssentialResources(),
				func(o config.Resource) bool { return o.Name == r.Name })
		}
		n := next.Groups[j]
		waitsForStart := len(blockedByNewDependency(renamed, n, down)) > 0 ||
			len(newlyRequiredServices(renamed, n, down)) > 0
		losesDependency := len(servicesLosingDependency(renamed, n)) > 0
		losesAllServices := slices.ContainsFunc(g.EssentialResources(), gone) &&
			!slices.ContainsFunc(n.EssentialResources(), stays)
		if waitsForStart || losesDependency || losesAllServices {
			return true
		}
	}
	return false
}

// ownerReports holds what the owners currently report, keyed by the names of the new configuration.
type ownerReports struct {
	down        map[config.ResourceID]bool // resources that are not online
	staleConfig map[string]bool            // groups that still run with the settings of an earlier configuration
}

func collectOwnerReports(st cluster.State, v scheduler.View, old, next config.Cluster) ownerReports {
	p := ownerReports{down: map[config.ResourceID]bool{}, staleConfig: map[string]bool{}}
	for i, g := range old.Rename(config.DetectRenames(old, next)).Groups {
		was := old.Groups[i]
		r := v.Nodes[st.Groups[was.Name].Owner].Report.Groups[was.Name]
		p.staleConfig[g.Name] = r.StaleConfig
		for j, res := range g.Resources {
			rr, reported := r.Resources[was.Resources[j].Name]
			p.down[config.ResourceID{Group: g.Name, Resource: res.Name}] = reported && rr.State != cluster.StateOnline
		}
	}
	return p
}

// describeDeferredRestarts describes restarts that an earlier configuration deferred because no standby was
// ready, and that will happen now. after is the state with the new configuration.
func describeDeferredRestarts(after cluster.State, renames []cluster.Rename, staleConfig map[string]bool) (lines []string) {
	for _, g := range after.Policy.Groups {
		renamed := slices.ContainsFunc(renames, func(r cluster.Rename) bool {
			if r.Resource == "" {
				return r.To == g.Name
			}
			return r.Group == g.Name
		})
		owner := after.Groups[g.Name].Owner
		staysDeferred := !renamed && g.HasHotStandby() && after.DefersRestart(g.Name, owner)
		if staleConfig[g.Name] && !staysDeferred {
			lines = append(lines, fmt.Sprintf("group %s: still runs with previous settings on %s, and restarts "+
				"immediately unless this configuration restores those settings", g.Name, owner))
		}
	}
	return lines
}
