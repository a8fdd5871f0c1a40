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

	defaultRestartThreshold = 1
	defaultRestartPeriod    = 15 * time.Minute
	defaultRestartDelay     = 500 * time.Millisecond
	defaultPendingTimeout   = 3 * time.Minute
	defaultDeadlockTimeout  = 30 * time.Second
	defaultHungTimeout      = 30 * time.Second
	defaultStopBudget       = time.Second
	defaultLooksAlive       = time.Second
	defaultIsAlive          = 5 * time.Second

	defaultProbeTimeout = time.Second // or the interval, when that is shorter

	// minInterval keeps the checks of a probe from becoming the load that they should detect.
	minInterval = 10 * time.Millisecond
	// minTimeout is the time that an overloaded machine may need to answer itself on loopback.
	minTimeout = 20 * time.Millisecond
)

// ParseCluster reads the text of cluster.toml; file is its name in messages. The error joins every fault of the text
// (see strict.Faults). Owners are checked against the lists in the file or, without such lists, against known.
func ParseCluster(file string, text []byte, known Known) (Cluster, error) {
	t, err := schema.Open(file, text, clusterFile())
	if err != nil {
		return Cluster{}, err
	}
	c := Cluster{Name: parseName(t, "cluster")}
	c.KernelLease, c.Timing = parseTiming(t, known.KernelLease)
	c.GroupWaitDelay = t.Duration("group_wait_delay", defaultGroupWaitDelay, 0)
	c.StaticQuorum = !t.Bool("dynamic_quorum", true)
	nodes, witnesses := t.List("nodes", `["tomcat1", "tomcat2"]`), t.List("witnesses", `["witness"]`)
	c.Nodes, c.Witnesses = schema.Values(nodes), schema.Values(witnesses)
	c.FencePolicy = schema.Enum(t, "fence_policy", defaultFencePolicy, fence.Policies)
	c.FenceAction = schema.Enum(t, "fence_action", defaultFenceAction, fence.Actions)
	fences, receivers := parseEach(t, "fence", parseFence), parseEach(t, "notify", parseNotify)
	balancers, groups := parseEach(t, "balancer", parseBalancer), parseEach(t, "group", parseGroup)
	t.Done()
	owners := newRoster(t, nodes, witnesses, known)
	checkRelations(groups, owners, known.Nodes)
	checkInstalled(groups, known.Absent)
	checkPlaced(groups, known.Unplaced)
	checkAgents(groups, known.Agents)
	checkContained(groups, known.Uncontained)
	checkSharedDevices(groups, c.FencePolicy, fences, known.Unguarded)
	if !known.InForce {
		checkCircularProbes(groups)
		checkFencedInTime(t, c)
		checkDevicesOnce(groups)
		for _, p := range groups {
			checkNeeded(p)
			checkAgentNames(p)
		}
		if !known.Hidden {
			schema.RefuseHidden(t)
		}
	}
	checkFences(t, c.FencePolicy, fences, owners)
	checkNotify(receivers, groups)
	checkBalancers(balancers, owners)
	if err := t.Err(); err != nil {
		return Cluster{}, err
	}
	for _, p := range fences {
		c.Fences = append(c.Fences, p.d)
	}
	for _, p := range receivers {
		c.Receivers = append(c.Receivers, p.r)
	}
	for _, p := range balancers {
		c.Balancers = append(c.Balancers, p.b)
	}
	for _, p := range groups {
		for _, r := range p.g.Resources {
			delayProbeFailures(r.Probes, c.Timing)
		}
		c.Groups = append(c.Groups, p.g)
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
	t         *schema.Table
	g         Group
	preferred []schema.Elem
	after     []schema.Elem
	resources []*parsedResource
}

func parseGroup(t *schema.Table) *parsedGroup {
	p := &parsedGroup{t: t}
	g := &p.g.GroupPolicy
	g.Name = parseName(t, "group")
	p.preferred = t.List("preferred_owners", `["tomcat1", "tomcat2"]`)
	g.PreferredOwners = schema.Values(p.preferred)
	g.FailoverThreshold = parseFailoverThreshold(t)
	g.FailoverPeriod = t.Duration("failover_period", defaultFailoverPeriod, schema.Positive)
	g.AutoFailback = schema.Enum(t, "auto_failback", "prevent", failbacks) == "allow"
	g.FailbackFrom, g.FailbackTo = parseWindow(t)
	g.RetryPeriod = parseRetryPeriod(t)
	g.Priority = parsePriority(t)
	g.AntiAffinity = schema.Values(t.List("anti_affinity", `["tomcat"]`))
	p.after = t.List("start_after", `["database"]`)
	g.StartAfter = schema.Values(p.after)
	g.EnforceAntiAffinity = t.Bool("enforce_anti_affinity", false)
	if g.EnforceAntiAffinity && len(g.AntiAffinity) == 0 {
		t.Fault("enforce_anti_affinity", `add anti_affinity = ["class"], or remove the key`,
			"there is no anti_affinity to enforce")
	}
	g.Standby = schema.Enum(t, "standby", cluster.StandbyCold, standbys)
	p.resources = parseEach(t, "resource", func(t *schema.Table) *parsedResource { return parseResource(t, *g) })
	p.g.Files = parseEach(t, "files", parseFiles)
	t.Done()
	defaultDependencies(p)
	defaultRestartActions(p)
	parseFreezeTimeouts(p.resources)
	for _, r := range p.resources {
		p.g.Resources = append(p.g.Resources, r.r)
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
		t.Fault("failover_threshold", hint, "%s is not a whole number", schema.Show(v))
	case n < -1 || n > 1_000_000:
		t.Fault("failover_threshold", hint, "%d is out of range", n)
	default:
		return int(n)
	}
	return defaultFailoverThreshold
}

// parseWindow reads "22-4": from 22:00 until 04:00 by the leader's local clock.
func parseWindow(t *schema.Table) (from, to int) {
	const hint = `write two different hours of 0 to 23 like "22-4"`
	if !t.Has("failback_window") {
		return -1, -1
	}
	before := t.Faults()
	s := t.Str("failback_window", "")
	if t.Faults() > before {
		return -1, -1
	}
	a, b, ok := strings.Cut(s, "-")
	from, errFrom := strconv.Atoi(strings.TrimSpace(a))
	to, errTo := strconv.Atoi(strings.TrimSpace(b))
	if !ok || errFrom != nil || errTo != nil || from < 0 || from > 23 || to < 0 || to > 23 || from == to {
		t.Fault("failback_window", hint, "%q is not a window of hours", s)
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
	t.Fault("priority", "use 0 (no automatic start), 1000 (low), 2000 (medium) or 3000 (high)",
		"%s is not a priority", schema.Show(v))
	return defaultPriority
}

// defaultRestartActions makes "restart" the default in a group of which everything runs on every node: there is
// nothing that could fail over.
func defaultRestartActions(p *parsedGroup) {
	policy := p.policy()
	for _, r := range p.resources {
		if policy.Everywhere() && !r.t.Has("restart_action") {
			r.r.RestartAction = cluster.RestartOnly
		}
	}
}

// policy has the resources of the group as they are read so far, and nothing else.
func (p *parsedGroup) policy() (g cluster.GroupPolicy) {
	for _, r := range p.resources {
		g.Resources = append(g.Resources, r.r.ResourcePolicy)
	}
	return g
}

// defaultDependencies makes an address without depends_on depend on all services of its group, so that clients reach
// only a node where the service is online. It does not change an address on which a service depends because it binds
// to it. A side resource is left out: its failure would take the address away, and nothing would restart or move.
func defaultDependencies(p *parsedGroup) {
	group := p.policy()
	var services []cluster.Expr
	for _, r := range p.resources {
		if !r.r.ResourcePolicy.Address && r.r.Name != "" && !group.Side(r.r.ResourcePolicy) {
			services = append(services, cluster.Expr{Name: r.r.Name})
		}
	}
	edges := p.edges()
	var add []*parsedResource
	for _, r := range p.resources {
		needed := slices.ContainsFunc(services, func(s cluster.Expr) bool { return reaches(edges, s.Name, r.r.Name) })
		if r.r.ResourcePolicy.Address && !r.t.Has("depends_on") && len(services) > 0 && !needed {
			add = append(add, r)
		}
	}
	for _, r := range add {
		if len(services) == 1 {
			r.r.DependsOn = &services[0]
		} else {
			r.r.DependsOn = &cluster.Expr{All: slices.Clone(services)}
		}
	}
}

// edges lists what each resource of the group depends on.
func (p *parsedGroup) edges() map[string][]string {
	edges := map[string][]string{}
	for _, r := range p.resources {
		edges[r.r.Name] = Names(r.r.DependsOn)
	}
	return edges
}

// reaches reports whether a path leads from one name to another along the edges.
func reaches(edges map[string][]string, from, to string) bool {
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
