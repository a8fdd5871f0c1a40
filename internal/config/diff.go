package config

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/app/balancer"
	"hacluster/internal/base/schema"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/guard/fence"
	"hacluster/internal/manage/notify"
)

// Diff describes the changes from old to new, one per line, for an administrator who is about to apply them.
// Objects are matched by name, after detecting renames. The order of groups and probes is ignored, because it
// has no effect.
func Diff(old, new Cluster) []string { return describeChanges(old, new, true) }

// PublicDiff is like Diff for the event history and the log. It omits the values that only administrators may see.
func PublicDiff(old, new Cluster) []string { return describeChanges(old, new, false) }

// ChangedGroups returns the new names of the groups that both configurations have, but with different settings.
func ChangedGroups(old, new Cluster) (names []string) {
	previous := map[string]Group{}
	for _, g := range old.Rename(DetectRenames(old, new)).Groups {
		previous[g.Name] = g
	}
	for _, g := range new.Groups {
		before, existed := previous[g.Name]
		if existed && len(Diff(Cluster{Groups: []Group{before}}, Cluster{Groups: []Group{g}})) > 0 {
			names = append(names, g.Name)
		}
	}
	return names
}

func describeChanges(old, new Cluster, forAdmin bool) []string {
	var lines []string
	renames := DetectRenames(old, new)
	for _, r := range renames {
		if r.Resource == "" {
			lines = append(lines, fmt.Sprintf("group %s: renamed to %s", r.Group, r.To))
		} else {
			lines = append(lines, fmt.Sprintf("group %s: resource %s: renamed to %s", r.Group, r.Resource, r.To))
		}
	}
	before, after := flatten(old.Rename(renames)), flatten(new)
	for _, object := range objectsMissingFrom(after, before) {
		lines = append(lines, object.withScope("removed"+object.summary))
	}
	for _, object := range after {
		previous := findObject(before, object.scope)
		if previous == nil {
			continue
		}
		for _, change := range diffProperties(previous.properties, object.properties, forAdmin) {
			lines = append(lines, object.withScope(change))
		}
	}
	for _, object := range objectsMissingFrom(before, after) {
		lines = append(lines, object.withScope("added"+object.summary))
	}
	return lines
}

// objectsMissingFrom returns the candidates that are not in existing. It leaves out those whose parent is missing too,
// because the line about the parent covers them.
func objectsMissingFrom(existing, candidates []diffObject) (missing []diffObject) {
	for _, object := range candidates {
		parentExists := object.parent == "" || findObject(existing, object.parent) != nil
		if parentExists && findObject(existing, object.scope) == nil {
			missing = append(missing, object)
		}
	}
	return missing
}

// diffProperties describes each property that differs. A property that one side lacks counts as empty there.
func diffProperties(before, after []schema.Property, forAdmin bool) (changes []string) {
	seen := map[string]bool{}
	for _, p := range slices.Concat(after, before) {
		if seen[p.Name] {
			continue
		}
		seen[p.Name] = true
		from, to := schema.FindProperty(before, p.Name), schema.FindProperty(after, p.Name)
		if from.Value == to.Value {
			continue
		}
		if p.Name == orderOfResources && !haveSameNames(from.Value, to.Value) {
			continue // Added and removed resources have their own lines.
		}
		if p.AdminOnly && !forAdmin {
			changes = append(changes, p.Name+" has changed")
			continue
		}
		if from.DisplayValue() == to.DisplayValue() {
			changes = append(changes, fmt.Sprintf("%s %s: a hidden value has changed", p.Name, to.DisplayValue()))
		} else {
			changes = append(changes, fmt.Sprintf("%s %s -> %s", p.Name,
				cmp.Or(from.DisplayValue(), "none"), cmp.Or(to.DisplayValue(), "none")))
		}
	}
	return changes
}

// diffObject is one object of a flattened configuration, such as the cluster, a group, a resource or a probe.
type diffObject struct {
	scope      string // identifies the object, such as "group idm: resource vip"; empty for the cluster
	parent     string // scope of the object that contains it
	summary    string // printed after "added" or "removed", such as " (systemd tomcat10.service)"
	properties []schema.Property
}

// withScope prefixes a line of the diff with the object that it is about.
func (o diffObject) withScope(line string) string {
	if o.scope == "" {
		return line
	}
	return o.scope + ": " + line
}

// orderOfResources is a pseudo-property of a group that lists the names of its resources.
const orderOfResources = "order of resources"

// haveSameNames reports whether two comma-separated lists contain the same names in any order.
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

// flatten lists all objects of a configuration, parents first.
func flatten(c Cluster) []diffObject {
	t := c.Timing
	all := []diffObject{{properties: []schema.Property{
		{Name: "name", Value: c.Name},
		{Name: "timing", Value: string(t.Profile)},
		{Name: "lease_enforcement", Value: string(c.LeaseEnforcement)},
		{Name: "effective lease_enforcement", Value: string(t.Layer)},
		{Name: "heartbeat", Value: timefmt.Setting(t.Heartbeat)},
		{Name: "lease", Value: timefmt.Setting(t.Lease)},
		{Name: "extended_lease", Value: timefmt.Setting(t.ExtendedLease)},
		{Name: "max_lease", Value: timefmt.Setting(t.Longest)},
		{Name: "suspect_after", Value: timefmt.Setting(t.Suspect)},
		{Name: "raft_heartbeat", Value: timefmt.Setting(t.RaftHeartbeat)},
		{Name: "raft_election", Value: timefmt.Setting(t.RaftElection)},
		{Name: "raft_leader_lease", Value: timefmt.Setting(t.RaftLease)},
		{Name: "group_wait_delay", Value: timefmt.Setting(c.GroupWaitDelay)},
		{Name: "dynamic_quorum", Value: strconv.FormatBool(!c.StaticQuorum)},
		{Name: "nodes", Value: schema.FormatList(c.Nodes)},
		{Name: "witnesses", Value: schema.FormatList(c.Witnesses)},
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
			resource := flattenResource(r)
			resource.parent = "group " + g.Name
			resource.scope = resource.parent + ": resource " + r.Name
			all = append(all, resource)
			for _, p := range r.Probes {
				probe := flattenProbe(p)
				probe.parent = resource.scope
				probe.scope = resource.scope + ": probe " + p.Name
				all = append(all, probe)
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
	failback := "prevent"
	if g.AutoFailback {
		failback = "allow"
	}
	threshold := strconv.Itoa(g.FailoverThreshold)
	if g.FailoverThreshold < 0 {
		threshold = "nodes - 1"
	}
	announceTimeout := ""
	if g.AnnounceTimeout > 0 {
		announceTimeout = timefmt.Setting(g.AnnounceTimeout)
	}
	return diffObject{scope: "group " + g.Name, summary: " (" + schema.FormatList(names) + ")", properties: []schema.Property{
		{Name: "preferred_owners", Value: schema.FormatList(g.PreferredOwners)},
		{Name: "failover_threshold", Value: threshold},
		{Name: "failover_period", Value: timefmt.Setting(g.FailoverPeriod)},
		{Name: "auto_failback", Value: failback},
		{Name: "failback_window", Value: window},
		{Name: "retry_period_on_failure", Value: formatDurationOrNever(g.RetryPeriod)},
		{Name: "failing_timeout", Value: formatDurationOrNever(g.FailingTimeout)},
		{Name: "priority", Value: strconv.Itoa(g.Priority)},
		{Name: "anti_affinity", Value: schema.FormatList(g.AntiAffinity)},
		{Name: "start_after", Value: schema.FormatList(g.StartAfter)},
		{Name: "enforce_anti_affinity", Value: strconv.FormatBool(g.EnforceAntiAffinity)},
		{Name: "standby", Value: string(g.Standby)},
		{Name: "close_idle_connections", Value: strconv.FormatBool(!g.KeepsIdleConnections)},
		{Name: "hold_connections", Value: strconv.FormatBool(!g.SkipsHolding)},
		{Name: "verify_url", Value: g.VerifyURL},
		{Name: "announce", Value: schema.FormatCommand(g.AnnounceCommand), AdminOnly: true},
		{Name: "announce_timeout", Value: announceTimeout},
		{Name: keySharedData, Value: schema.FormatList(g.SharedData)},
		{Name: keyMirroredData, Value: schema.FormatList(g.MirroredData)},
		{Name: keyMirrorMaxAge, Value: formatMirrorMaxAge(g)},
		{Name: keyLocalData, Value: schema.FormatList(g.LocalData)},
		{Name: "files", Value: formatFiles(g)},
		{Name: orderOfResources, Value: schema.FormatList(names)},
	}}
}

// formatDurationOrNever is the inverse of parseDurationOrNever.
func formatDurationOrNever(d time.Duration) string {
	if d == 0 {
		return "never"
	}
	return timefmt.Setting(d)
}

func flattenResource(r Resource) diffObject {
	s := r.Spec
	what := string(s.Kind)
	if s.Address.IsValid() {
		what += " " + s.Address.String()
	}
	if s.Unit != "" {
		what += " " + s.Unit
	}
	pending := timefmt.Setting(r.PendingTimeout)
	if s.PendingTimeout == 0 {
		pending = "OCF agent default"
	}
	dependsOn := formatExpr(r.DependsOn)
	if r.StaysWithGroup {
		dependsOn += " (default)"
	}
	return diffObject{summary: " (" + what + ")", properties: append(schema.Properties(s), []schema.Property{
		{Name: "arp", Value: strconv.FormatBool(!s.NoARP)},
		{Name: "depends_on", Value: dependsOn},
		{Name: "external_dependencies", Value: schema.FormatList(r.ExternalDependencies)},
		{Name: "run_on", Value: string(r.RunOn)},
		{Name: "exclusive", Value: strconv.FormatBool(r.Exclusive)},
		{Name: "possible_owners", Value: schema.FormatList(r.PossibleOwners)},
		{Name: "restart_action", Value: string(r.RestartAction)},
		{Name: "restart_threshold", Value: strconv.Itoa(r.RestartThreshold)},
		{Name: "restart_period", Value: timefmt.Setting(r.RestartPeriod)},
		{Name: "restart_delay", Value: timefmt.Setting(r.RestartDelay)},
		{Name: "pending_timeout", Value: pending},
		{Name: "kill_timeout", Value: timefmt.Setting(r.KillTimeout)},
		{Name: "freeze_timeout", Value: timefmt.Setting(r.FreezeTimeout)},
		{Name: "hung_timeout", Value: timefmt.Setting(r.HungTimeout)},
		{Name: "recovery_wait", Value: timefmt.Setting(r.RecoveryWait)},
		{Name: "deadlock_timeout", Value: timefmt.Setting(r.DeadlockTimeout)},
	}...)}
}

func flattenProbe(p health.Spec) diffObject {
	return diffObject{summary: " (" + string(p.Kind) + ")", properties: schema.Properties(p)}
}

func flattenFence(d fence.Device) diffObject {
	nodes := map[string]string{}
	for name, p := range d.Nodes {
		nodes[name] = schema.FormatMap(p)
	}
	return diffObject{scope: "fence " + d.Name, summary: " (" + d.Agent + ")", properties: []schema.Property{
		{Name: "agent", Value: d.Agent},
		{Name: "nodes", Value: schema.FormatMap(nodes), AdminOnly: true},
		{Name: "params", Value: schema.FormatMap(d.Params), AdminOnly: true},
		{Name: "secrets", Value: schema.FormatMap(d.Secrets)},
		{Name: "method", Value: string(d.Method)},
		{Name: "level", Value: strconv.Itoa(d.Level)},
		{Name: "delay", Value: timefmt.Setting(d.Delay)},
		{Name: "timeout", Value: timefmt.Setting(d.Timeout)},
		{Name: "retries", Value: strconv.Itoa(d.Retries)},
		{Name: "retry_delay", Value: timefmt.Setting(d.RetryDelay)},
	}}
}

func flattenReceiver(r notify.Receiver) diffObject {
	return diffObject{scope: "notify " + r.Name, summary: " (" + string(r.Type) + ")", properties: []schema.Property{
		{Name: "type", Value: string(r.Type)},
		{Name: "events", Value: schema.FormatList(schema.Strings(r.Events))},
		{Name: "groups", Value: schema.FormatList(r.Groups)},
		{Name: "timeout", Value: timefmt.Setting(r.Timeout)},
		{Name: "quorum_alert_delay", Value: timefmt.Setting(r.QuorumAlertDelay)},
		{Name: "secrets", Value: schema.FormatMap(r.Secrets)},
		{Name: "url", Value: schema.FormatURLOrigin(r.HTTP.URL)},
		{Name: "header", Value: schema.FormatSecretMap(r.HTTP.Header)},
		{Name: "body", Value: schema.EscapeControls(r.HTTP.Body), AdminOnly: true},
		{Name: "command", Value: schema.FormatCommand(r.Command), AdminOnly: true},
		{Name: "server", Value: r.Mail.Server},
		{Name: "encryption", Value: string(r.Mail.Encryption)},
		{Name: "from", Value: r.Mail.From},
		{Name: "to", Value: schema.FormatList(r.Mail.To)},
		{Name: "username", Value: r.Mail.Username},
	}}
}

func flattenBalancer(b balancer.Balancer) diffObject {
	return diffObject{scope: "balancer " + b.Name, summary: " (" + schema.FormatList(b.URLs) + ")", properties: []schema.Property{
		{Name: "url", Value: schema.FormatList(b.URLs)},
		{Name: "username", Value: b.Access.Username},
		{Name: "password", Value: b.Access.PasswordFile},
		{Name: "ca_file", Value: b.Access.CAFile},
		{Name: "members", Value: schema.FormatMap(b.Members)},
		{Name: "drain_session_timeout", Value: timefmt.Setting(b.Drain.SessionTimeout)},
		{Name: "drain_idle_timeout", Value: timefmt.Setting(b.Drain.IdleTimeout)},
		{Name: "drain_request_timeout", Value: timefmt.Setting(b.Drain.RequestTimeout)},
		{Name: "drain_max_requests", Value: schema.FormatValue(int64(b.Drain.MaxInFlight))},
	}}
}

// formatFiles formats all [[group.files]] of a group on one line.
func formatFiles(g Group) string {
	var all []string
	for _, f := range g.Files {
		text := schema.FormatList(f.Paths)
		if len(f.Except) > 0 {
			text += "; exclude: " + schema.FormatList(f.Except)
		}
		if len(f.Differ) > 0 {
			var values []string
			for _, v := range f.Differ {
				values = append(values, v.String())
			}
			text += "; must_differ: " + schema.FormatList(values)
		}
		if len(f.Paths) > 0 {
			text += "; require_match: " + strconv.FormatBool(f.Require)
		}
		all = append(all, strings.TrimPrefix(text, "; "))
	}
	return strings.Join(all, " | ")
}
