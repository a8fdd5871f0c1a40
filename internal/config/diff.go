package config

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"hacluster/health"
	"hacluster/internal/schema"
	"hacluster/internal/timefmt"
)

// Diff lists in one line each what the new configuration changes, for an administrator who is about to apply it.
// Objects are matched by name. The order of groups and probes is not compared, because it has no effect. No lines:
// nothing changes.
func Diff(old, new Cluster) []string {
	names := DetectRenames(old, new)
	before, after := flatten(old.Rename(names)), flatten(new)
	var lines []string
	add := func(scope, format string, args ...any) {
		line := fmt.Sprintf(format, args...)
		if scope != "" {
			line = scope + ": " + line
		}
		lines = append(lines, line)
	}
	for _, r := range names {
		if r.Resource == "" {
			add("", "group %s: renamed %s", r.Group, r.To)
		} else {
			add("", "group %s: resource %s: renamed %s", r.Group, r.Resource, r.To)
		}
	}
	gone := func(all []diffObject, other []diffObject, word string) {
		for _, f := range all {
			if findObject(other, f.scope) == nil && (f.parent == "" || findObject(other, f.parent) != nil) {
				add(f.scope, "%s%s", word, f.summary)
			}
		}
	}
	gone(before, after, "removed")
	for _, f := range after {
		was := findObject(before, f.scope)
		if was == nil {
			continue
		}
		for i, p := range f.properties {
			from := was.properties[i]
			if p.Name == orderOfResources && !haveSameNames(from.Value, p.Value) {
				continue // something was added or removed, which has its own line
			}
			switch {
			case from.Value == p.Value:
			case from.DisplayValue() == p.DisplayValue():
				add(f.scope, "%s %s: a value that is not shown has changed", p.Name, p.DisplayValue())
			default:
				add(f.scope, "%s %s -> %s", p.Name, cmp.Or(from.DisplayValue(), "none"), cmp.Or(p.DisplayValue(), "none"))
			}
		}
	}
	gone(after, before, "added")
	return lines
}

// diffObject is one object of a flattened configuration: the cluster, a group, a resource or a probe.
type diffObject struct {
	scope      string // "group idm: resource vip"
	parent     string // scope of the object that contains it
	summary    string // " (systemd tomcat10.service)", for added and removed
	properties []schema.Property
}

const orderOfResources = "order of resources"

// haveSameNames reports whether two lists hold the same names.
func haveSameNames(a, b string) bool {
	x, y := strings.Split(a, ", "), strings.Split(b, ", ")
	slices.Sort(x)
	slices.Sort(y)
	return slices.Equal(x, y)
}

func findObject(all []diffObject, scope string) *diffObject {
	for i := range all {
		if all[i].scope == scope {
			return &all[i]
		}
	}
	return nil
}

// flatten flattens a configuration; the properties of one kind of object always have the same number and order.
func flatten(c Cluster) []diffObject {
	t := c.Timing
	all := []diffObject{{properties: []schema.Property{
		{Name: "name", Value: c.Name},
		{Name: "timing", Value: string(t.Profile)},
		{Name: "kernel_lease", Value: string(c.KernelLease)},
		{Name: "kernel lease in force", Value: string(t.Layer)},
		{Name: "heartbeat", Value: timefmt.Setting(t.Heartbeat)}, {Name: "lease", Value: timefmt.Setting(t.Lease)},
		{Name: "patient_lease", Value: timefmt.Setting(t.Patient)},
		{Name: "longest_lease", Value: timefmt.Setting(t.Longest)},
		{Name: "suspect", Value: timefmt.Setting(t.Suspect)}, {Name: "raft_heartbeat", Value: timefmt.Setting(t.RaftHeartbeat)},
		{Name: "raft_election", Value: timefmt.Setting(t.RaftElection)},
		{Name: "raft_leader_lease", Value: timefmt.Setting(t.RaftLease)},
		{Name: "group_wait_delay", Value: timefmt.Setting(c.GroupWaitDelay)},
		{Name: "dynamic_quorum", Value: strconv.FormatBool(!c.StaticQuorum)},
		{Name: "nodes", Value: schema.FormatList(c.Nodes)},
		{Name: "witnesses", Value: schema.FormatList(c.Witnesses)},
		{Name: "fence_policy", Value: string(c.FencePolicy)},
		{Name: "fence_action", Value: string(c.FenceAction)},
	}}}
	for _, d := range c.Fences {
		all = append(all, flattenFence(d))
	}
	for _, r := range c.Receivers {
		all = append(all, flattenReceiver(r))
	}
	for _, b := range c.Balancers {
		all = append(all, flattenBalancer(b))
	}
	for _, g := range c.Groups {
		all = append(all, flattenGroup(g))
		for _, r := range g.Resources {
			f := flattenResource(r)
			f.parent, f.scope = "group "+g.Name, "group "+g.Name+": resource "+r.Name
			all = append(all, f)
			for _, p := range r.Probes {
				pf := flattenProbe(p)
				pf.parent, pf.scope = f.scope, f.scope+": probe "+p.Name
				all = append(all, pf)
			}
		}
	}
	return all
}

func flattenGroup(g Group) diffObject {
	var names []string
	for _, r := range g.Resources {
		names = append(names, r.Name)
	}
	window := ""
	if g.FailbackFrom >= 0 {
		window = fmt.Sprintf("%d-%d", g.FailbackFrom, g.FailbackTo)
	}
	failback, threshold, retry := "prevent", strconv.Itoa(g.FailoverThreshold), timefmt.Setting(g.RetryPeriod)
	if g.AutoFailback {
		failback = "allow"
	}
	if g.FailoverThreshold < 0 {
		threshold = "nodes - 1"
	}
	if g.RetryPeriod == 0 {
		retry = "never"
	}
	return diffObject{scope: "group " + g.Name, summary: " (" + schema.FormatList(names) + ")", properties: []schema.Property{
		{Name: "preferred_owners", Value: schema.FormatList(g.PreferredOwners)},
		{Name: "failover_threshold", Value: threshold},
		{Name: "failover_period", Value: timefmt.Setting(g.FailoverPeriod)},
		{Name: "auto_failback", Value: failback},
		{Name: "failback_window", Value: window},
		{Name: "retry_period_on_failure", Value: retry},
		{Name: "priority", Value: strconv.Itoa(g.Priority)},
		{Name: "anti_affinity", Value: schema.FormatList(g.AntiAffinity)},
		{Name: "start_after", Value: schema.FormatList(g.StartAfter)},
		{Name: "enforce_anti_affinity", Value: strconv.FormatBool(g.EnforceAntiAffinity)},
		{Name: "standby", Value: string(g.Standby)},
		{Name: "files", Value: formatFiles(g)},
		{Name: orderOfResources, Value: schema.FormatList(names)},
	}}
}

func flattenResource(r Resource) diffObject {
	s, what := r.Spec, string(r.Spec.Kind)
	if s.Address.IsValid() {
		what += " " + s.Address.String()
	}
	if s.Unit != "" {
		what += " " + s.Unit
	}
	pending := timefmt.Setting(r.PendingTimeout)
	if s.PendingTimeout == 0 {
		pending = "of the agent"
	}
	return diffObject{summary: " (" + what + ")", properties: append(schema.Properties(s), []schema.Property{
		{Name: "depends_on", Value: formatExpr(r.DependsOn)},
		{Name: "run_on", Value: string(r.RunOn)},
		{Name: "exclusive", Value: strconv.FormatBool(r.Exclusive)},
		{Name: "possible_owners", Value: schema.FormatList(r.PossibleOwners)},
		{Name: "restart_action", Value: string(r.RestartAction)},
		{Name: "restart_threshold", Value: strconv.Itoa(r.RestartThreshold)},
		{Name: "restart_period", Value: timefmt.Setting(r.RestartPeriod)},
		{Name: "restart_delay", Value: timefmt.Setting(r.RestartDelay)},
		{Name: "pending_timeout", Value: pending},
		{Name: "stop_budget", Value: timefmt.Setting(r.StopBudget)},
		{Name: "freeze_timeout", Value: timefmt.Setting(r.FreezeTimeout)},
		{Name: "hung_timeout", Value: timefmt.Setting(r.HungTimeout)},
		{Name: "deadlock_timeout", Value: timefmt.Setting(r.DeadlockTimeout)},
	}...)}
}

func flattenProbe(p health.Spec) diffObject {
	return diffObject{summary: " (" + string(p.Kind) + ")", properties: schema.Properties(p)}
}
