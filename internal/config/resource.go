package config

import (
	"hacluster/internal/cluster"
	"hacluster/internal/schema"
	"hacluster/resources"
)

// parsedResource is a resource with its position in the file.
type parsedResource struct {
	t      *schema.Table
	r      Resource
	owners []schema.Elem
}

func parseResource(t *schema.Table, g cluster.GroupPolicy) *parsedResource {
	p := &parsedResource{t: t}
	r, policy := &p.r, &p.r.ResourcePolicy
	policy.Name = parseName(t, "resource")
	if policy.Name == "and" || policy.Name == "or" {
		t.Fault("name", "choose another", "%q is a word of depends_on expressions", policy.Name)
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
	p.owners = t.List("possible_owners", `["tomcat1", "tomcat2"]`)
	r.Owners = schema.Values(p.owners)
	if t.Empty("possible_owners") {
		t.Fault("possible_owners", "remove the key to allow every member", "the array is empty")
	}
	parseRestart(t, policy, g.Standby)
	if !t.Bool("persistent_state", true) {
		t.Fault("persistent_state", "remove the key",
			"what an administrator took offline always stays so until hactl brings it online: false is not supported")
	}
	r.Hung = t.Duration("hung_timeout", defaultHungTimeout, schema.Positive)
	r.Deadlock = t.Duration("deadlock_timeout", defaultDeadlockTimeout, schema.Positive)
	intervals := probeIntervals{
		looksAlive: t.Duration("looks_alive_interval", defaultLooksAlive, minInterval),
		isAlive:    t.Duration("is_alive_interval", defaultIsAlive, minInterval),
	}
	r.Spec = resources.Spec{Group: g.Name, Name: policy.Name, Kind: kind,
		EveryNode:      policy.RunOn == cluster.RunOnEveryNode,
		PendingTimeout: policy.PendingTimeout, StopBudget: policy.StopBudget}
	if kind != "" {
		typ := kind.Type()
		t.Only(resourceFields(), string(kind), "resource", func(key string) string {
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
	t.Done()
	return p
}

func parseDependsOn(t *schema.Table) *cluster.Expr {
	before := t.Faults()
	text := t.Str("depends_on", "")
	if t.Faults() > before {
		return nil
	}
	e, err := Parse(text)
	if err != nil {
		t.Fault("depends_on", `join names of this group with "and" or "or", like "db and (cache or disk)"`,
			"%s: %v", schema.Show(text), err)
		return nil
	}
	return e
}

// parseExclusive reads whether guarantee S2 applies, which a service that runs on the owner has unless it is turned
// off.
func parseExclusive(t *schema.Table, policy *cluster.ResourcePolicy) bool {
	everywhere := policy.RunOn == cluster.RunOnEveryNode
	if policy.Address && everywhere {
		t.Fault("run_on", `use run_on = "owner"`, "a floating address cannot be on every node")
	}
	exclusive := t.Bool("exclusive", !policy.Address && !everywhere)
	if exclusive && everywhere && !policy.Address {
		t.Fault("exclusive", `remove one of the two`,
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
