package config

import (
	"hacluster/internal/cluster"
	"hacluster/internal/schema"
	"hacluster/resources"
)

// parsedResource is a resource with its position in the file.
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
		t.Errorf("name", "choose another", "%q is a word of depends_on expressions", policy.Name)
	}
	kind := schema.RequiredEnum(t, "type", "say what the resource is: ", resources.Kinds())
	policy.DependsOn = parseDependsOn(t)
	where := cluster.RunOnOwner
	if kind == resources.KindShared { // the unit runs on every node, whoever owns this group
		where = cluster.RunOnEveryNode
	}
	policy.RunOn = schema.Enum(t, "run_on", where, runOns)
	policy.Address = kind == resources.KindAddress || resources.IsAddressAgent(t, kind)
	policy.Exclusive = parseExclusive(t, policy)
	p.possibleOwners = t.List("possible_owners", `["tomcat1", "tomcat2"]`)
	r.PossibleOwners = schema.Values(p.possibleOwners)
	if t.IsEmptyArray("possible_owners") {
		t.Errorf("possible_owners", "remove the key to allow every member", "the array is empty")
	}
	parseRestart(t, policy, g.Standby)
	if !t.Bool("persistent_state", true) {
		t.Errorf("persistent_state", "remove the key",
			"what an administrator took offline always stays so until hactl brings it online: false is not supported")
	}
	r.HungTimeout = t.Duration("hung_timeout", defaultHungTimeout, schema.Positive)
	r.DeadlockTimeout = t.Duration("deadlock_timeout", defaultDeadlockTimeout, schema.Positive)
	intervals := probeIntervals{
		looksAlive: t.Duration("looks_alive_interval", defaultLooksAliveInterval, minInterval),
		isAlive:    t.Duration("is_alive_interval", defaultIsAliveInterval, minInterval),
	}
	r.Spec = resources.Spec{Group: g.Name, Name: policy.Name, Kind: kind,
		EveryNode:      policy.RunOn == cluster.RunOnEveryNode,
		PendingTimeout: policy.PendingTimeout, StopBudget: policy.StopBudget}
	if kind != "" {
		typ := kind.Type()
		t.RejectKeysOfOtherTypes(resourceTypesByKey(), string(kind), "resource", func(key string) string {
			if typ.ForeignKeyHint == nil {
				return ""
			}
			return typ.ForeignKeyHint(t, key)
		})
		typ.Parse(t, &r.Spec)
	}
	if r.Spec.Kind == resources.KindScript || r.Spec.Kind == resources.KindOCF && t.Has("looks_alive_interval") {
		r.Spec.StatusInterval = intervals.looksAlive
	}
	if r.Spec.Kind == resources.KindOCF && !t.Has("pending_timeout") {
		r.Spec.PendingTimeout = 0
	}
	r.Probes = parseProbes(t, r.Spec, intervals)
	t.RejectUnknownKeys()
	return p
}

func parseDependsOn(t *schema.Table) *cluster.Dependency {
	before := t.ErrorCount()
	text := t.Str("depends_on", "")
	if t.ErrorCount() > before {
		return nil
	}
	e, err := parseExpr(text)
	if err != nil {
		t.Errorf("depends_on", `join names of this group with "and" or "or", like "db and (cache or disk)"`,
			"%s: %v", schema.FormatValue(text), err)
		return nil
	}
	return e
}

// parseExclusive reads whether guarantee S2 applies, which a service that runs on the owner has unless it is turned
// off.
func parseExclusive(t *schema.Table, policy *cluster.ResourcePolicy) bool {
	everywhere := policy.RunOn == cluster.RunOnEveryNode
	if policy.Address && everywhere {
		t.Errorf("run_on", `use run_on = "owner"`, "a floating address cannot be on every node")
	}
	exclusive := t.Bool("exclusive", !policy.Address && !everywhere)
	if exclusive && everywhere && !policy.Address {
		t.Errorf("exclusive", `remove one of the two`,
			`an exclusive resource runs on one node only, and run_on is "every-node"`)
	}
	return exclusive && !policy.Address
}

func parseRestart(t *schema.Table, policy *cluster.ResourcePolicy, standby cluster.Standby) {
	action := cluster.RestartThenFailover
	if standby == cluster.StandbyHot {
		action = cluster.RestartFailoverFirst // the standby takes over faster than any restart
	}
	policy.RestartAction = schema.Enum(t, "restart_action", action, restartActions)
	policy.RestartThreshold = t.Int("restart_threshold", defaultRestartThreshold, 0, 1_000_000)
	policy.RestartPeriod = t.Duration("restart_period", defaultRestartPeriod, schema.Positive)
	policy.RestartDelay = t.Duration("restart_delay", defaultRestartDelay, 0)
	policy.PendingTimeout = t.Duration("pending_timeout", defaultPendingTimeout, schema.Positive)
	policy.StopBudget = t.Duration("stop_budget", defaultStopBudget, schema.Positive)
}
