package apply

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/transport"
	"hacluster/resources"
	"hacluster/resources/driver"
	"hacluster/resources/ocf"
)

// agentWait bounds the question what a node says of agents. Without an answer it has no objection.
const agentWait = 5 * time.Second

// verdicts is what a member says of the resources of agents, by GROUP/RESOURCE.
type verdicts struct {
	Guarded bool                                `json:"guarded,omitempty"` // a watchdog resets it if it keeps something
	Faults  map[string][]resources.AgentProblem `json:"faults,omitempty"`
	Refused map[string]string                   `json:"refused,omitempty"` // why the agent would not start it there now
}

// examine checks agents and parameters on this node, and lets each agent validate its own.
func (m *Member) examine(ctx context.Context, specs []resources.Spec) verdicts {
	ctx, cancel := context.WithTimeout(ctx, agentWait-time.Second)
	defer cancel()
	out := verdicts{Guarded: m.Watchdog, Faults: map[string][]resources.AgentProblem{}, Refused: map[string]string{}}
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, s := range specs {
		asked.Go(func() {
			faults, refused := ocf.Check(ctx, s.Agent), ""
			if len(faults) == 0 {
				refused = driver.ValidateOCFParams(ctx, s, m.Log)
			}
			mu.Lock()
			defer mu.Unlock()
			if ctx.Err() == nil { // an agent that is late has no objection
				out.Faults[s.Group+"/"+s.Name], out.Refused[s.Group+"/"+s.Name] = faults, refused
			}
		})
	}
	asked.Wait()
	return out
}

// checkAgents asks every possible owner about new resources of agents. It adds to known what none of them can run, and
// returns a warning where only some cannot.
func (l *Leader) checkAgents(ctx context.Context, st cluster.State, old, next config.Cluster,
	known *config.Environment) (warnings []string) {
	ask := l.specs(next, func(group string, r config.Resource) []string {
		if was, known := old.Resource(group, r.Name); r.Spec.Kind != resources.KindOCF || known && !config.NeedsRestart(was, r) {
			return nil
		}
		return st.PossibleOwners(cluster.GroupPolicy{PossibleOwners: r.PossibleOwners})
	})
	said := askEach(ctx, l, ask, askAgents, l.Self.examine, agentWait)
	known.AgentErrors = map[config.ResourceID][]resources.AgentProblem{}
	for _, node := range slices.Sorted(maps.Keys(said)) {
		if !said[node].Guarded {
			known.WithoutWatchdog = append(known.WithoutWatchdog, node)
		}
	}
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			name, asked := g.Name+"/"+r.Name, 0
			var able bool
			var faults []resources.AgentProblem
			var no []string
			for _, node := range slices.Sorted(maps.Keys(said)) {
				if !slices.ContainsFunc(ask[node], func(s resources.Spec) bool { return s.Group == g.Name && s.Name == r.Name }) {
					continue
				}
				asked++
				found, refused := said[node].Faults[name], said[node].Refused[name]
				if able = able || len(found) == 0; len(found) > 0 {
					faults = found
					refused = found[0].Reason + ": " + found[0].Hint
				}
				if refused != "" && (len(found) > 0 || r.DependsOn == nil) { // what it depends on may bring its files
					no = append(no, fmt.Sprintf("group %s cannot run on %s: %s: %s", g.Name, node, r.Name, refused))
				}
			}
			if asked > 0 && !able {
				known.AgentErrors[config.ResourceID{Group: g.Name, Resource: r.Name}] = faults
			} else {
				warnings = append(warnings, no...)
			}
		}
	}
	return warnings
}

// specs lists, for each node, the resources that it is asked about. asked names the nodes for one resource.
func (l *Leader) specs(next config.Cluster,
	asked func(group string, r config.Resource) []string) map[string][]resources.Spec {
	ask := map[string][]resources.Spec{} // by node
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			for _, node := range asked(g.Name, r) {
				spec := l.Spec(g.Name, r)
				spec.Env["HAD_NODE"] = node
				ask[node] = append(ask[node], spec)
			}
		}
	}
	return ask
}

// askEach asks every node that is up its own question at the same time. Those that do not answer within wait are left
// out.
func askEach[Q, A any](ctx context.Context, l *Leader, ask map[string]Q, kind transport.Method[Q, A],
	self func(context.Context, Q) A, wait time.Duration) map[string]A {
	var mu sync.Mutex
	var asked sync.WaitGroup
	said := map[string]A{}
	for node, q := range ask {
		if !l.up(node) {
			continue
		}
		asked.Go(func() {
			var a A
			if node == l.Self.Node {
				a = self(ctx, q)
			} else {
				var err error
				if a, err = transport.Call(ctx, l.Links, node, kind, q, wait); err != nil {
					l.Self.Log.Warn("asking a node about a new configuration", "node", node, "question", kind.Name, "err", err)
					return
				}
			}
			mu.Lock()
			defer mu.Unlock()
			said[node] = a
		})
	}
	asked.Wait()
	return said
}

// up reports whether a node can be asked.
func (l *Leader) up(node string) bool {
	since, _, _, _ := l.Controller.NodeReports()
	last, heard := since[node]
	return node == l.Self.Node || heard && last <= l.Timing().Suspect
}
