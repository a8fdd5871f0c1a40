package config

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/base/schema"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/cluster"
	"hacluster/internal/guard/fence"
)

const (
	defaultFenceAction = fence.Reboot
	maxFenceRetries    = 10
	maxFenceDuration   = 10 * time.Minute
)

const nodesExample = `nodes = { tomcat1 = { plug = "1" }, tomcat2 = { plug = "2" } }`

// parsedFence is a [[fence]] with the tables that it was read from, for error messages.
type parsedFence struct {
	table  *schema.Table
	nodes  *schema.Table
	device fence.Device
}

// parseFence reads a [[fence]]. It does not validate the parameters against the fence agent, which may not be
// installed on this machine. Package fence does that later.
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
			t.Errorf("secrets", "remove the parameter from params", "parameter %q is set in both secrets and params", name)
		}
	}
	return p
}

// parseFenceDuration reads a duration that delays a takeover and therefore has an upper limit.
func parseFenceDuration(t *schema.Table, key string, def, low time.Duration) time.Duration {
	d := t.Duration(key, def, low)
	if d > maxFenceDuration {
		t.Errorf(key, "use at most "+timefmt.Setting(maxFenceDuration), "%s is too long", timefmt.Setting(d))
	}
	return d
}

func parseFenceAgent(t *schema.Table) string {
	agent, ok := t.RequiredStr("agent",
		`set it to the name of a fence agent, such as "fence_ipmilan", or to its absolute path`)
	if ok && !schema.IsAbs(agent) && !fence.IsAgentName(agent) {
		t.Errorf("agent", `example: "fence_ipmilan" or "/usr/local/sbin/fence_custom"`,
			"%s is neither the name of a fence agent nor an absolute path", schema.FormatValue(agent))
	}
	return agent
}

func parseFenceParams(t *schema.Table) fence.Params { return t.Params("/etc/had/fence") }

// parseNodes reads which nodes the device can fence, with the parameters of each.
func (p *parsedFence) parseNodes() {
	p.nodes = p.table.Sub("nodes")
	if _, isTable := p.table.Value("nodes").(map[string]any); !isTable {
		if !p.table.Has("nodes") {
			p.table.Errorf("nodes", "example: "+nodesExample, "this key is required")
		}
		return
	}
	names := p.nodes.Keys()
	if len(names) == 0 {
		p.table.Errorf("nodes", "example: "+nodesExample, "the table is empty")
	}
	p.device.Nodes = map[string]fence.Params{}
	for _, node := range names {
		p.device.Nodes[node] = parseFenceParams(p.nodes.Sub(node))
	}
}

// checkFences rejects contradictions between the fence devices and the nodes.
func checkFences(devices []*parsedFence, owners roster) {
	names := map[string]bool{}
	for _, p := range devices {
		checkUniqueName(p.table, "there are two fence devices", p.device.Name, names)
		for _, node := range slices.Sorted(maps.Keys(p.device.Nodes)) {
			if !slices.Contains(owners.witnesses, node) { // A witness can be fenced manually.
				owners.checkOwnerNames(p.table, "nodes", []schema.Elem{{Value: node, Line: p.nodes.Line(node)}})
			}
		}
	}
}

// fencingPolicy returns the fencing settings that the scheduler needs, or the zero value if no node can be
// fenced.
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
	return cluster.FencingPolicy{Action: cluster.FenceAction(c.FenceAction), Nodes: slices.Sorted(maps.Keys(nodes))}
}
