package config

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/fence"
	"hacluster/internal/schema"
	"hacluster/internal/timefmt"
	"hacluster/internal/watchdog"
)

const (
	defaultFencePolicy = fence.WhenUnsure
	defaultFenceAction = fence.Reboot
	maxFenceRetries    = 10
	maxFenceDuration   = 10 * time.Minute
)

const nodesExample = `nodes = { tomcat1 = { plug = "1" }, tomcat2 = { plug = "2" } }`

// Watchdog is [watchdog] of had.toml.
type Watchdog struct {
	Mode    watchdog.Mode
	Device  string
	Timeout time.Duration
}

// parsedFence is a [[fence]] with its position in the file.
type parsedFence struct {
	table  *schema.Table
	nodes  *schema.Table
	device fence.Device
}

// parseFence reads a [[fence]] as far as possible without its agent, which is not installed everywhere. fence.Check
// checks the parameters with the agent.
func parseFence(t *schema.Table) *parsedFence {
	p := &parsedFence{table: t}
	d := &p.device
	d.Name = parseName(t, "fence device")
	d.Agent = parseFenceAgent(t)
	d.Params = parseFenceParams(t.Sub("params"))
	d.Secrets = t.StringMap("secrets", schema.ValidateSecretParam)
	d.Method = schema.Enum(t, "method", fence.OnOff, fence.Methods)
	d.Level = t.Int("level", fence.DefaultLevel, 1, fence.MaxLevel)
	d.Delay = parseFenceDuration(t, "delay", 0, 0)
	d.Timeout = parseFenceDuration(t, "timeout", fence.DefaultTimeout, time.Second)
	d.Retries = t.Int("retries", fence.DefaultRetries, 0, maxFenceRetries)
	d.RetryDelay = parseFenceDuration(t, "retry_delay", fence.DefaultRetryDelay, 0)
	p.parseNodes()
	t.RejectUnknownKeys()
	for name := range d.Secrets {
		if _, twice := d.Params[name]; twice {
			t.Errorf("secrets", "remove it from params", "%s is in secrets and in params", name)
		}
	}
	return p
}

// parseFenceDuration reads a duration that delays a takeover, and is therefore bounded.
func parseFenceDuration(t *schema.Table, key string, def, low time.Duration) time.Duration {
	d := t.Duration(key, def, low)
	if d > maxFenceDuration {
		t.Errorf(key, "use at most "+timefmt.Setting(maxFenceDuration), "%s is too long", timefmt.Setting(d))
	}
	return d
}

func parseFenceAgent(t *schema.Table) string {
	agent, ok := t.RequiredStr("agent",
		`name an agent of the package fence-agents, like "fence_ipmilan", or write the whole path of one`)
	if ok && !schema.IsAbs(agent) && !fence.IsAgentName(agent) {
		t.Errorf("agent", `write a name like "fence_ipmilan", or the whole path`,
			"%s is neither the name of an agent nor an absolute path", schema.FormatValue(agent))
	}
	return agent
}

func parseFenceParams(t *schema.Table) fence.Params { return schema.Params(t, "/etc/had/fence") }

// parseNodes reads which nodes the device can fence, with the parameters of each.
func (p *parsedFence) parseNodes() {
	p.nodes = p.table.Sub("nodes")
	if _, isTable := p.table.Value("nodes").(map[string]any); !isTable {
		if !p.table.Has("nodes") {
			p.table.Errorf("nodes", nodesExample, "is missing")
		}
		return
	}
	names := p.nodes.Keys()
	if len(names) == 0 {
		p.table.Errorf("nodes", nodesExample, "is empty")
	}
	p.device.Nodes = map[string]fence.Params{}
	for _, node := range names {
		p.device.Nodes[node] = parseFenceParams(p.nodes.Sub(node))
	}
}

// checkFences reports contradictions between the devices, the nodes and the policy.
func checkFences(t *schema.Table, policy fence.Policy, devices []*parsedFence, owners roster) {
	names, fenced := map[string]bool{}, map[string]bool{}
	for _, p := range devices {
		checkUniqueName(p.table, "there are two fence devices", p.device.Name, names)
		for _, node := range slices.Sorted(maps.Keys(p.device.Nodes)) {
			fenced[node] = true
			if !slices.Contains(owners.witnesses, node) { // an administrator may order a witness to be fenced
				owners.checkOwnerNames(p.table, "nodes", []schema.Elem{{Value: node, Line: p.nodes.Line(node)}})
			}
		}
	}
	if policy != fence.Always {
		return
	}
	if len(devices) == 0 {
		t.Errorf("fence_policy", `add a [[fence]] for each node, or use "when-unsure"`,
			"%q without any fence device would stop every failover", policy)
		return
	}
	for _, node := range owners.members {
		if !fenced[node] {
			t.Errorf("fence_policy", `name the node in a [[fence]], or use "when-unsure"`,
				"%q needs a fence device for node %s", policy, node)
		}
	}
}

// checkFencedInTime refuses a `suspect` after which an owner has lost its groups: it would not be fenced any more.
func checkFencedInTime(t *schema.Table, c Cluster) {
	if c.FencePolicy == fence.Always && c.Timing.Patient > 0 && c.Timing.Suspect >= c.Timing.Patient {
		t.Errorf("fence_policy", "lower suspect in timing_override, or raise lease and patient_lease beyond it",
			"%q would fence no owner: its lease of %s ends before suspect %s", c.FencePolicy,
			timefmt.Setting(c.Timing.Patient), timefmt.Setting(c.Timing.Suspect))
	}
}

// fencingPolicy returns the part on which decisions depend: the nodes that some device can fence.
func (c Cluster) fencingPolicy() cluster.FencingPolicy {
	nodes := map[string]bool{}
	for _, d := range c.Fences {
		for node := range d.Nodes {
			nodes[node] = true
		}
	}
	if len(nodes) == 0 {
		return cluster.FencingPolicy{}
	}
	return cluster.FencingPolicy{When: cluster.FenceWhen(c.FencePolicy), Action: cluster.FenceAction(c.FenceAction),
		Nodes: slices.Sorted(maps.Keys(nodes))}
}

// parseWatchdog reads [watchdog] of had.toml.
func parseWatchdog(t *schema.Table, def Watchdog) Watchdog {
	w := Watchdog{Mode: schema.Enum(t, "mode", def.Mode, watchdog.Modes),
		Device: parseFilePath(t, "device", def.Device)}
	w.Timeout = t.Duration("timeout", def.Timeout, time.Second)
	if w.Timeout > watchdog.MaxTimeout {
		t.Errorf("timeout", "use 5s to 10m", "%s is too long", timefmt.Setting(w.Timeout))
	}
	if w.Timeout < watchdog.MinTimeout {
		t.Errorf("timeout", "use 5s to 10m", "%s is shorter than a restart of had may take: it would reset a healthy machine",
			timefmt.Setting(w.Timeout))
	}
	if w.Timeout%time.Second != 0 {
		t.Errorf("timeout", "watchdog devices count whole seconds", "%s is not a whole number of seconds",
			timefmt.Setting(w.Timeout))
	}
	return w
}

func flattenFence(d fence.Device) diffObject {
	nodes := map[string]string{}
	for name, p := range d.Nodes {
		nodes[name] = schema.FormatMap(p)
	}
	return diffObject{scope: "fence " + d.Name, summary: " (" + d.Agent + ")", properties: []schema.Property{
		{Name: "agent", Value: d.Agent},
		{Name: "nodes", Value: schema.FormatMap(nodes)},
		{Name: "params", Value: schema.FormatMap(d.Params)},
		{Name: "secrets", Value: schema.FormatMap(d.Secrets)},
		{Name: "method", Value: string(d.Method)},
		{Name: "level", Value: strconv.Itoa(d.Level)},
		{Name: "delay", Value: timefmt.Setting(d.Delay)},
		{Name: "timeout", Value: timefmt.Setting(d.Timeout)},
		{Name: "retries", Value: strconv.Itoa(d.Retries)},
		{Name: "retry_delay", Value: timefmt.Setting(d.RetryDelay)},
	}}
}
