package config

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/schema"
	"hacluster/internal/core/cluster"
	"hacluster/internal/guard/fence"
)

// These are the defaults of cluster.toml. docs/reference/cluster-toml.md explains those that differ from Windows
// failover clusters.
const (
	defaultGroupWaitDelay = 2 * time.Minute

	defaultFailoverThreshold = -1 // the number of nodes minus one
	defaultFailoverPeriod    = 6 * time.Hour
	defaultRetryPeriod       = time.Hour
	defaultPriority          = 2000

	defaultFailingTimeout = 5 * time.Minute

	defaultRestartThreshold   = 1
	defaultRestartPeriod      = 15 * time.Minute
	defaultRestartDelay       = 500 * time.Millisecond
	defaultPendingTimeout     = 3 * time.Minute
	defaultDeadlockTimeout    = 30 * time.Second
	defaultHungTimeout        = 30 * time.Second
	defaultRecoveryWait       = 30 * time.Second
	defaultKillTimeout        = time.Second
	defaultLooksAliveInterval = time.Second
	defaultIsAliveInterval    = 5 * time.Second

	// minInterval keeps the checks of a probe from overloading the service.
	minInterval = 10 * time.Millisecond
)

// ParseCluster parses and validates the text of cluster.toml. file is the name used in messages. The returned
// error joins all errors in the text; see schema.Errors. Owners are checked against the nodes listed in the
// file, or against env if the file lists none.
func ParseCluster(file string, text []byte, env Environment) (Cluster, error) {
	t, err := schema.Open(file, text, clusterSchema())
	if err != nil {
		return Cluster{}, err
	}
	c := Cluster{Name: parseName(t, "cluster")}
	c.LeaseEnforcement, c.Timing = parseTiming(t, env.LeaseEnforcement)
	c.GroupWaitDelay = t.Duration("group_wait_delay", defaultGroupWaitDelay, 0)
	c.StaticQuorum = !t.Bool("dynamic_quorum", true)
	nodes := t.List("nodes", `["tomcat1", "tomcat2"]`)
	witnesses := t.List("witnesses", `["witness"]`)
	c.Nodes, c.Witnesses = schema.Values(nodes), schema.Values(witnesses)
	c.FenceAction = schema.Enum(t, "fence_action", defaultFenceAction, fence.Actions)
	fences := parseEach(t, "fence", parseFence)
	receivers := parseEach(t, "notify", parseReceiver)
	balancers := parseEach(t, "balancer", parseBalancer)
	groups := parseEach(t, "group", parseGroup)
	t.RejectUnknownKeys()

	// Errors on the same line are reported in the order of these checks.
	owners := newRoster(t, nodes, witnesses, env)
	checkRelations(groups, owners, env.NodeAddresses)
	checkUnitsInstalled(groups, env.MissingUnits)
	checkVIPsUsable(groups, env.UnusableVIPs)
	checkAgents(groups, env.AgentErrors)
	checkContained(groups, env.Uncontained)
	checkSharedDevicesAreFenced(groups, fences, env.WithoutWatchdog)
	if !env.AlreadyApplied {
		// An older version may have applied a file that breaks these rules, and that file must stay readable.
		checkCircularProbes(groups)
		checkMirrors(groups, owners, cluster.MinMirrorMaxAge(c.Timing.Longest))
		checkConcurrentDeviceUse(groups)
		for _, p := range groups {
			p.checkSideResourceDependencies()
			p.checkAgentNames()
		}
		if !env.AllowHiddenSecrets {
			t.RejectHiddenSecrets()
		}
	}
	checkFences(fences, owners)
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
			applyProbeTiming(r.Probes, c.Timing)
		}
		c.Groups = append(c.Groups, p.group)
	}
	return c, nil
}

// parseEach calls parse for each table of the array at key.
func parseEach[T any](t *schema.Table, key string, parse func(*schema.Table) T) (all []T) {
	for _, one := range t.Tables(key) {
		all = append(all, parse(one))
	}
	return all
}

// parsedGroup is a group with its positions in the file, for the checks that run after all groups have been
// read.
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
	g.RetryPeriod = parseDurationOrNever(t, "retry_period_on_failure", defaultRetryPeriod)
	g.FailingTimeout = parseDurationOrNever(t, "failing_timeout", defaultFailingTimeout)
	g.Priority = parsePriority(t)
	g.AntiAffinity = schema.Values(t.List("anti_affinity", `["tomcat"]`))
	p.startAfter = t.List("start_after", `["database"]`)
	g.StartAfter = schema.Values(p.startAfter)
	g.EnforceAntiAffinity = t.Bool("enforce_anti_affinity", false)
	if g.EnforceAntiAffinity && len(g.AntiAffinity) == 0 {
		t.Errorf("enforce_anti_affinity", `add anti_affinity = ["class"], or remove the key`,
			"this key requires anti_affinity")
	}
	g.Standby = schema.Enum(t, "standby", cluster.StandbyCold, standbys)
	g.KeepsIdleConnections = !t.Bool("close_idle_connections", true)
	p.group.SkipsHolding = !t.Bool("hold_connections", true)
	p.resources = parseEach(t, "resource", func(t *schema.Table) *parsedResource { return parseResource(t, *g) })
	p.group.VerifyURL = parseVerifyURL(t)
	p.group.AnnounceCommand, p.group.AnnounceTimeout = parseAnnounce(t)
	p.group.SharedData, p.group.LocalData, p.group.MirroredData = parseData(t)
	p.group.MirrorMaxAge = parseMirrorMaxAge(t, p.group.MirroredData)
	p.group.Files = parseEach(t, "files", parseFiles)
	t.RejectUnknownKeys()
	p.setDefaultStandby()
	p.setDefaultDependencies()
	p.setDefaultRestartActions()
	p.markMovingDisks()
	parseFreezeTimeouts(p.resources)
	for _, r := range p.resources {
		p.group.Resources = append(p.group.Resources, r.resource)
	}
	p.group.markWebServers()
	p.group.markBackends()
	if !p.group.SkipsHolding && p.policy().NeedsColdStart() {
		p.group.markHeldPorts()
	}
	return p
}

func parseFailoverThreshold(t *schema.Table) int {
	const hint = "use the maximum number of failovers within failover_period, 0 for none, or -1 for the number of nodes minus one"
	v := t.Value("failover_threshold")
	if v == nil {
		return defaultFailoverThreshold
	}
	n, ok := v.(int64)
	switch {
	case !ok:
		t.Errorf("failover_threshold", hint, "%s is not an integer", schema.FormatValue(v))
	case n < -1 || n > maxCount:
		t.Errorf("failover_threshold", hint, "%d is out of range", n)
	default:
		return int(n)
	}
	return defaultFailoverThreshold
}

// parseFailbackWindow reads a range of hours such as "22-4", which means 22:00 to 04:00 in the leader's time
// zone. It returns -1, -1 if the key is missing or invalid.
func parseFailbackWindow(t *schema.Table) (from, to int) {
	const hint = `use two different hours from 0 to 23, such as "22-4"`
	if !t.Has("failback_window") {
		return -1, -1
	}
	before := t.ErrorCount()
	s := t.Str("failback_window", "")
	if t.ErrorCount() > before {
		return -1, -1
	}
	fromText, toText, _ := strings.Cut(s, "-")
	from, fromValid := parseHour(fromText)
	to, toValid := parseHour(toText)
	if !fromValid || !toValid || from == to {
		t.Errorf("failback_window", hint, "%q is not a valid range of hours", s)
		return -1, -1
	}
	return from, to
}

// parseHour parses an hour of the day, from 0 to 23.
func parseHour(s string) (hour int, ok bool) {
	hour, err := strconv.Atoi(strings.TrimSpace(s))
	return hour, err == nil && 0 <= hour && hour <= 23
}

// parseDurationOrNever reads a positive duration. It returns 0 for "never".
func parseDurationOrNever(t *schema.Table, key string, fallback time.Duration) time.Duration {
	if t.Value(key) == "never" {
		return 0
	}
	text, _ := t.Value(key).(string)
	if d, err := time.ParseDuration(text); t.Has(key) && (err != nil || d <= 0) {
		t.Errorf(key, `use a duration in quotes, such as "5m", or "never" to turn this off`,
			"%s is not a duration greater than zero", schema.FormatValue(t.Value(key)))
		return fallback
	}
	return t.Duration(key, fallback, schema.Positive)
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
		"%s is not a valid priority", schema.FormatValue(v))
	return defaultPriority
}

// setDefaultRestartActions makes "restart" the default in a group whose resources all run on every node,
// because such a group cannot fail over.
func (p *parsedGroup) setDefaultRestartActions() {
	policy := p.policy()
	for _, r := range p.resources {
		if policy.RunsEverywhere() && !r.table.Has("restart_action") {
			r.resource.RestartAction = cluster.RestartOnly
		}
	}
}

// policy returns a GroupPolicy in which only Resources and the timeout of Announce are set.
func (p *parsedGroup) policy() (g cluster.GroupPolicy) {
	g.Announce.Timeout = p.group.AnnounceTimeout
	for _, r := range p.resources {
		g.Resources = append(g.Resources, r.resource.ResourcePolicy)
	}
	return g
}

// setDefaultDependencies makes each VIP without depends_on depend on all services of its group, so that
// clients only reach a node where the services are online. It skips a VIP that a service depends on in order
// to bind to it. Side resources are left out: their failure would hold back the VIP without causing a restart or
// failover.
func (p *parsedGroup) setDefaultDependencies() {
	group := p.policy()
	var services []cluster.Dependency
	for _, r := range p.resources {
		if !r.resource.ResourcePolicy.Address && r.resource.Name != "" && !group.IsOptional(r.resource.ResourcePolicy) {
			services = append(services, cluster.Dependency{Name: r.resource.Name})
		}
	}
	if len(services) == 0 {
		return
	}
	graph := p.dependencyGraph()
	for _, r := range p.resources {
		if !r.resource.ResourcePolicy.Address || r.table.Has("depends_on") {
			continue
		}
		dependsOnVIP := func(service cluster.Dependency) bool { return hasPath(graph, service.Name, r.resource.Name) }
		if slices.ContainsFunc(services, dependsOnVIP) {
			continue
		}
		r.resource.StaysWithGroup = r.resource.RunOn == cluster.RunOnOwner
		if len(services) == 1 {
			r.resource.DependsOn = &services[0]
		} else {
			r.resource.DependsOn = &cluster.Dependency{All: slices.Clone(services)}
		}
	}
}

// markMovingDisks sets Resource.MayBeOnMovingDisk and Resource.AwaitedUnits.
func (p *parsedGroup) markMovingDisks() {
	graph := p.dependencyGraph()
	for _, disk := range p.resources {
		if !p.group.IsColdService(disk.resource.ResourcePolicy) {
			continue
		}
		for _, r := range p.resources {
			switch spec := disk.resource.Spec; {
			case r == disk, r.resource.ResourcePolicy.Address, !hasPath(graph, r.resource.Name, disk.resource.Name):
			case spec.MayBeStorage():
				r.resource.MayBeOnMovingDisk = true
			case spec.Unit != "":
				r.resource.AwaitedUnits = append(r.resource.AwaitedUnits, spec.Unit)
			}
		}
	}
}

// dependencyGraph maps the name of each resource to the names that it depends on.
func (p *parsedGroup) dependencyGraph() map[string][]string {
	edges := map[string][]string{}
	for _, r := range p.resources {
		edges[r.resource.Name] = exprNames(r.resource.DependsOn)
	}
	return edges
}
