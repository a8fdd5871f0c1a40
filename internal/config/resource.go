package config

import (
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/schema"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// parsedResource is a resource with its positions in the file, for error messages.
type parsedResource struct {
	table          *schema.Table
	resource       Resource
	possibleOwners []schema.Elem
}

func parseResource(t *schema.Table, g cluster.GroupPolicy) *parsedResource {
	p := &parsedResource{table: t}
	r, policy := &p.resource, &p.resource.ResourcePolicy
	policy.Name = parseName(t, "resource")
	if policy.Name == "and" || policy.Name == "or" {
		t.Errorf("name", "choose another name", "%q is reserved as an operator in depends_on", policy.Name)
	}
	kind := schema.RequiredEnum(t, "type", "set it to ", resources.Kinds())
	policy.DependsOn = parseDependsOn(t)
	defaultRunOn := cluster.RunOnOwner
	policy.MonitorOnly = kind == resources.KindMonitor
	if kind == resources.KindShared || policy.MonitorOnly { // Such a service runs regardless of who owns this group.
		defaultRunOn = cluster.RunOnEveryNode
	}
	policy.RunOn = schema.Enum(t, "run_on", defaultRunOn, runOns)
	policy.Address = kind == resources.KindAddress || resources.IsAddressAgent(t, kind)
	policy.Exclusive = parseExclusive(t, policy)
	p.possibleOwners = t.List("possible_owners", `["tomcat1", "tomcat2"]`)
	r.PossibleOwners = schema.Values(p.possibleOwners)
	if t.IsEmptyArray("possible_owners") {
		t.Errorf("possible_owners", "remove the key to allow every member", "the array is empty")
	}
	parseRestart(t, policy, g.Standby)
	policy.ExternalDependencies = parseExternalDependencies(t)
	if !t.Bool("persistent_state", true) {
		t.Errorf("persistent_state", "remove the key",
			"false is not supported: a resource that you take offline always stays offline until you bring it online")
	}
	if policy.MonitorOnly {
		policy.RestartAction = cluster.RestartFailoverFirst
	}
	r.HungTimeout = t.Duration("hung_timeout", defaultHungTimeout, schema.Positive)
	r.DeadlockTimeout = t.Duration("deadlock_timeout", defaultDeadlockTimeout, schema.Positive)
	intervals := probeIntervals{
		looksAlive: t.Duration("looks_alive_interval", defaultLooksAliveInterval, minInterval),
		isAlive:    t.Duration("is_alive_interval", defaultIsAliveInterval, minInterval),
	}
	r.Spec = parseResourceSpec(t, g.Name, kind, *policy, intervals.looksAlive)
	r.Probes = parseProbes(t, r.Spec, intervals)
	if policy.MonitorOnly {
		checkMonitor(t, r)
	}
	if policy.Address {
		rejectProbesOnVIP(t, r)
	}
	t.RejectUnknownKeys()
	return p
}

// parseResourceSpec reads the type-specific keys of a resource and returns the settings for its driver. kind is empty if
// the key type is invalid.
func parseResourceSpec(t *schema.Table, group string, kind resources.Kind, policy cluster.ResourcePolicy,
	statusInterval time.Duration) resources.Spec {
	spec := resources.Spec{Group: group, Name: policy.Name, Kind: kind,
		EveryNode:      policy.RunOn == cluster.RunOnEveryNode,
		PendingTimeout: policy.PendingTimeout, KillTimeout: policy.KillTimeout}
	if kind != "" {
		typ := kind.Type()
		t.RejectKeysOfOtherTypes(schema.TypesByKey(resourceVariants()), string(kind), "resource", func(key string) string {
			if typ.ForeignKeyHint == nil {
				return ""
			}
			return typ.ForeignKeyHint(t, key)
		})
		typ.Parse(t, &spec)
	}
	// An OCF agent has its own defaults for the monitor interval and the timeouts, which zero values select.
	overridesMonitorInterval := spec.Kind == resources.KindOCF && t.Has("looks_alive_interval")
	if spec.Kind == resources.KindScript || overridesMonitorInterval {
		spec.StatusInterval = statusInterval
	}
	if spec.Kind == resources.KindOCF && !t.Has("pending_timeout") {
		spec.PendingTimeout = 0
	}
	return spec
}

func parseDependsOn(t *schema.Table) *cluster.Dependency {
	before := t.ErrorCount()
	text := t.Str("depends_on", "")
	if t.ErrorCount() > before {
		return nil
	}
	e, err := parseExpr(text)
	if err != nil {
		t.Errorf("depends_on", `combine resource names of this group with "and" or "or", such as "db and (cache or disk)"`,
			"%s: %v", schema.FormatValue(text), err)
		return nil
	}
	return e
}

// parseExternalDependencies reads a list of HOST:PORT. The error does not quote the entry, which may be a JDBC URL with a
// password.
func parseExternalDependencies(t *schema.Table) []string {
	const key, example = "external_dependencies", `["db1:5432"]`
	isForeign := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`/\@,;=?{}`, r) }
	entries := t.List(key, example)
	for i, entry := range entries {
		if !isHostPort(entry.Value) || strings.ContainsFunc(entry.Value, isForeign) {
			t.ErrorfAt(entry.Line, key, "write only the host and the port number, such as "+example,
				"entry %d does not have the form HOST:PORT", i+1)
		}
	}
	return schema.Values(entries)
}

// parseExclusive reads whether the service must never run on two nodes simultaneously (S2). This is the default for
// services that run only on the owner. The result is always false for a VIP.
func parseExclusive(t *schema.Table, policy *cluster.ResourcePolicy) bool {
	everywhere := policy.RunOn == cluster.RunOnEveryNode
	if policy.Address && everywhere {
		t.Errorf("run_on", `use run_on = "owner"`, "a virtual IP cannot run on every node")
	}
	exclusive := t.Bool("exclusive", !policy.Address && !everywhere)
	if exclusive && everywhere && !policy.Address {
		t.Errorf("exclusive", "remove either exclusive or run_on",
			`an exclusive resource runs on only one node, but run_on is "every-node"`)
	}
	return exclusive && !policy.Address
}

// parseRestart reads the restart settings and the timeouts for starting and stopping into policy.
func parseRestart(t *schema.Table, policy *cluster.ResourcePolicy, standby cluster.Standby) {
	action := cluster.RestartThenFailover
	if standby == cluster.StandbyHot {
		action = cluster.RestartFailoverFirst // A hot standby takes over faster than any restart.
	}
	policy.RestartAction = schema.Enum(t, "restart_action", action, restartActions)
	policy.RestartThreshold = t.Int("restart_threshold", defaultRestartThreshold, 0, maxCount)
	policy.RestartPeriod = t.Duration("restart_period", defaultRestartPeriod, schema.Positive)
	policy.RestartDelay = t.Duration("restart_delay", defaultRestartDelay, 0)
	policy.RecoveryWait = t.Duration("recovery_wait", defaultRecoveryWait, 0)
	policy.PendingTimeout = t.Duration("pending_timeout", defaultPendingTimeout, schema.Positive)
	policy.KillTimeout = t.Duration("kill_timeout", defaultKillTimeout, schema.Positive)
}

// defaultFreezeTimeout outlasts the reboot of a switch, after which the service continues with its sessions.
const defaultFreezeTimeout = 10 * time.Minute

// parseFreezeTimeouts reads freeze_timeout for the resources of a group. The timeout stays 0, which means "kill", for
// every resource that must not be frozen.
func parseFreezeTimeouts(all []*parsedResource) {
	// A frozen process keeps its files open, so storage could not be unmounted before another node mounts it.
	storage := slices.IndexFunc(all, func(p *parsedResource) bool {
		return !p.resource.ResourcePolicy.Address && p.resource.Spec.MayBeStorage()
	})
	for _, p := range all {
		if !schema.HasKey(p.resource.Spec.Kind.Type().Keys, "freeze_timeout") {
			continue
		}
		errs := p.table.ErrorCount()
		timeout := p.table.Duration("freeze_timeout", defaultFreezeTimeout, 0)
		requested := p.table.Has("freeze_timeout") && timeout > 0 && p.table.ErrorCount() == errs
		switch {
		case p.resource.Exclusive && storage < 0:
			p.resource.FreezeTimeout, p.resource.Spec.FreezeTimeout = timeout, timeout
		case !requested:
		case !p.resource.Exclusive:
			p.table.Errorf("freeze_timeout", "remove the key", "only an exclusive service is frozen when its lease expires")
		default:
			p.table.Errorf("freeze_timeout", "remove the key",
				"the service cannot be frozen, because resource %q of this group may be storage", all[storage].resource.Name)
		}
	}
}
