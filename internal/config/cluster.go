package config

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/fence"
	"hacluster/internal/schema"
)

// Defaults of cluster.toml. Sources: docs/configuration.md and, where ours differs from Windows, the reason there.
const (
	defaultGroupWaitDelay = 2 * time.Minute

	defaultFailoverThreshold = -1 // nodes - 1
	defaultFailoverPeriod    = 6 * time.Hour
	defaultRetryPeriod       = time.Hour
	defaultPriority          = 2000

	defaultRestartThreshold   = 1
	defaultRestartPeriod      = 15 * time.Minute
	defaultRestartDelay       = 500 * time.Millisecond
	defaultPendingTimeout     = 3 * time.Minute
	defaultDeadlockTimeout    = 30 * time.Second
	defaultHungTimeout        = 30 * time.Second
	defaultStopBudget         = time.Second
	defaultLooksAliveInterval = time.Second
	defaultIsAliveInterval    = 5 * time.Second

	defaultProbeTimeout = time.Second // or the interval, when that is shorter

	// minInterval keeps the checks of a probe from becoming the load that they should detect.
	minInterval = 10 * time.Millisecond
	// minTimeout is the time that an overloaded machine may need to answer itself on loopback.
	minTimeout = 20 * time.Millisecond
)

// ParseCluster reads the text of cluster.toml; file is its name in messages. The error joins every fault of the text
// (see strict.Faults). Owners are checked against the lists in the file or, without such lists, against known.
func ParseCluster(file string, text []byte, env Environment) (Cluster, error) {
	t, err := schema.Open(file, text, clusterSchema())
	if err != nil {
		return Cluster{}, err
	}
	c := Cluster{Name: parseName(t, "cluster")}
	c.KernelLease, c.Timing = parseTiming(t, env.KernelLease)
	c.GroupWaitDelay = t.Duration("group_wait_delay", defaultGroupWaitDelay, 0)
	c.StaticQuorum = !t.Bool("dynamic_quorum", true)
	nodes, witnesses := t.List("nodes", `["tomcat1", "tomcat2"]`), t.List("witnesses", `["witness"]`)
	c.Nodes, c.Witnesses = schema.Values(nodes), schema.Values(witnesses)
	c.FencePolicy = schema.Enum(t, "fence_policy", defaultFencePolicy, fence.Policies)
	c.FenceAction = schema.Enum(t, "fence_action", defaultFenceAction, fence.Actions)
	fences, receivers := parseEach(t, "fence", parseFence), parseEach(t, "notify", parseReceiver)
	balancers, groups := parseEach(t, "balancer", parseBalancer), parseEach(t, "group", parseGroup)
	t.RejectUnknownKeys()
	owners := newRoster(t, nodes, witnesses, env)
	checkRelations(groups, owners, env.NodeAddresses)
	checkUnitsInstalled(groups, env.MissingUnits)
	checkVIPsUsable(groups, env.UnusableVIPs)
	checkAgents(groups, env.AgentErrors)
	checkContained(groups, env.Uncontained)
	checkSharedDevicesAreFenced(groups, c.FencePolicy, fences, env.WithoutWatchdog)
	if !env.AlreadyApplied {
		checkCircularProbes(groups)
		checkFencedInTime(t, c)
		checkConcurrentDeviceUse(groups)
		for _, p := range groups {
			checkSideResourceDependencies(p)
			checkAgentNames(p)
		}
		if !env.AllowHiddenSecrets {
			schema.RefuseHidden(t)
		}
	}
	checkFences(t, c.FencePolicy, fences, owners)
	checkReceivers(receivers, groups)
	checkBalancers(balancers, owners)
	if err := t.Err(); err != nil {
		return Cluster{}, err
	}
	for _, p := range fences {
		c.Fences = append(c.Fences, p.device)
	}
	for _, p := range receivers {
		c.Receivers = append(c.Receivers, p.receiver)
	}
	for _, p := range balancers {
		c.Balancers = append(c.Balancers, p.balancer)
	}
	for _, p := range groups {
		for _, r := range p.group.Resources {
			delayProbeFailures(r.Probes, c.Timing)
		}
		c.Groups = append(c.Groups, p.group)
	}
	return c, nil
}

// parseEach reads the tables of an array.
func parseEach[T any](t *schema.Table, key string, parse func(*schema.Table) T) (all []T) {
	for _, one := range t.Tables(key) {
		all = append(all, parse(one))
	}
	return all
}

// parsedGroup is a group with its position in the file, for the relations that are checked after all groups are read.
type parsedGroup struct {
	table           *schema.Table
	group           Group
	preferredOwners []schema.Elem
	startAfter      []schema.Elem
	resources       []*parsedResource
}

func parseGroup(t *schema.Table) *parsedGroup {
	p := &parsedGroup{table: t}
	g := &p.group.GroupPolicy
	g.Name = parseName(t, "group")
	p.preferredOwners = t.List("preferred_owners", `["tomcat1", "tomcat2"]`)
	g.PreferredOwners = schema.Values(p.preferredOwners)
	g.FailoverThreshold = parseFailoverThreshold(t)
	g.FailoverPeriod = t.Duration("failover_period", defaultFailoverPeriod, schema.Positive)
	g.AutoFailback = schema.Enum(t, "auto_failback", "prevent", failbacks) == "allow"
	g.FailbackFrom, g.FailbackTo = parseFailbackWindow(t)
	g.RetryPeriod = parseRetryPeriod(t)
	g.Priority = parsePriority(t)
	g.AntiAffinity = schema.Values(t.List("anti_affinity", `["tomcat"]`))
	p.startAfter = t.List("start_after", `["database"]`)
	g.StartAfter = schema.Values(p.startAfter)
	g.EnforceAntiAffinity = t.Bool("enforce_anti_affinity", false)
	if g.EnforceAntiAffinity && len(g.AntiAffinity) == 0 {
		t.Errorf("enforce_anti_affinity", `add anti_affinity = ["class"], or remove the key`,
			"there is no anti_affinity to enforce")
	}
	g.Standby = schema.Enum(t, "standby", cluster.StandbyCold, standbys)
	p.resources = parseEach(t, "resource", func(t *schema.Table) *parsedResource { return parseResource(t, *g) })
	p.group.Files = parseEach(t, "files", parseFiles)
	t.RejectUnknownKeys()
	defaultDependencies(p)
	defaultRestartActions(p)
	parseFreezeTimeouts(p.resources)
	for _, r := range p.resources {
		p.group.Resources = append(p.group.Resources, r.resource)
	}
	return p
}

func parseFailoverThreshold(t *schema.Table) int {
	const hint = "use 0 for never, a number of failovers within failover_period, or -1 for the number of nodes less one"
	v := t.Value("failover_threshold")
	if v == nil {
		return defaultFailoverThreshold
	}
	n, ok := v.(int64)
	switch {
	case !ok:
		t.Errorf("failover_threshold", hint, "%s is not a whole number", schema.FormatValue(v))
	case n < -1 || n > 1_000_000:
		t.Errorf("failover_threshold", hint, "%d is out of range", n)
	default:
		return int(n)
	}
	return defaultFailoverThreshold
}

// parseFailbackWindow reads "22-4": from 22:00 until 04:00 by the leader's local clock.
func parseFailbackWindow(t *schema.Table) (from, to int) {
	const hint = `write two different hours of 0 to 23 like "22-4"`
	if !t.Has("failback_window") {
		return -1, -1
	}
	before := t.ErrorCount()
	s := t.Str("failback_window", "")
	if t.ErrorCount() > before {
		return -1, -1
	}
	a, b, ok := strings.Cut(s, "-")
	from, errFrom := strconv.Atoi(strings.TrimSpace(a))
	to, errTo := strconv.Atoi(strings.TrimSpace(b))
	if !ok || errFrom != nil || errTo != nil || from < 0 || from > 23 || to < 0 || to > 23 || from == to {
		t.Errorf("failback_window", hint, "%q is not a window of hours", s)
		return -1, -1
	}
	return from, to
}

func parseRetryPeriod(t *schema.Table) time.Duration {
	const key = "retry_period_on_failure"
	if t.Value(key) == "never" {
		return 0
	}
	return t.Duration(key, defaultRetryPeriod, schema.Positive)
}

func parsePriority(t *schema.Table) int {
	v := t.Value("priority")
	if v == nil {
		return defaultPriority
	}
	if n, ok := v.(int64); ok && slices.Contains(priorities, int(n)) {
		return int(n)
	}
	t.Errorf("priority", "use 0 (no automatic start), 1000 (low), 2000 (medium) or 3000 (high)",
		"%s is not a priority", schema.FormatValue(v))
	return defaultPriority
}

// defaultRestartActions makes "restart" the default in a group of which everything runs on every node: there is
// nothing that could fail over.
func defaultRestartActions(p *parsedGroup) {
	policy := p.policy()
	for _, r := range p.resources {
		if policy.RunsEverywhere() && !r.table.Has("restart_action") {
			r.resource.RestartAction = cluster.RestartOnly
		}
	}
}

// policy has the resources of the group as they are read so far, and nothing else.
func (p *parsedGroup) policy() (g cluster.GroupPolicy) {
	for _, r := range p.resources {
		g.Resources = append(g.Resources, r.resource.ResourcePolicy)
	}
	return g
}

// defaultDependencies makes an address without depends_on depend on all services of its group, so that clients reach
// only a node where the service is online. It does not change an address on which a service depends because it binds
// to it. A side resource is left out: its failure would take the address away, and nothing would restart or move.
func defaultDependencies(p *parsedGroup) {
	group := p.policy()
	var services []cluster.Dependency
	for _, r := range p.resources {
		if !r.resource.ResourcePolicy.Address && r.resource.Name != "" && !group.IsOptional(r.resource.ResourcePolicy) {
			services = append(services, cluster.Dependency{Name: r.resource.Name})
		}
	}
	edges := p.dependencyGraph()
	var add []*parsedResource
	for _, r := range p.resources {
		needed := slices.ContainsFunc(services, func(s cluster.Dependency) bool { return hasPath(edges, s.Name, r.resource.Name) })
		if r.resource.ResourcePolicy.Address && !r.table.Has("depends_on") && len(services) > 0 && !needed {
			add = append(add, r)
		}
	}
	for _, r := range add {
		if len(services) == 1 {
			r.resource.DependsOn = &services[0]
		} else {
			r.resource.DependsOn = &cluster.Dependency{All: slices.Clone(services)}
		}
	}
}

// dependencyGraph lists what each resource of the group depends on.
func (p *parsedGroup) dependencyGraph() map[string][]string {
	edges := map[string][]string{}
	for _, r := range p.resources {
		edges[r.resource.Name] = exprNames(r.resource.DependsOn)
	}
	return edges
}

// hasPath reports whether a path leads from one name to another along the edges.
func hasPath(edges map[string][]string, from, to string) bool {
	seen := map[string]bool{}
	var walk func(name string) bool
	walk = func(name string) bool {
		if name == to {
			return true
		}
		if seen[name] {
			return false
		}
		seen[name] = true
		return slices.ContainsFunc(edges[name], walk)
	}
	return walk(from)
}
