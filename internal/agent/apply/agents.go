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

// agentCheckTimeout bounds the question what a node says of agents. Without an answer it has no objection.
const agentCheckTimeout = 5 * time.Second

// agentReport is what a member says of the resources of agents, by GROUP/RESOURCE.
type agentReport struct {
	HasWatchdog      bool                                `json:"guarded,omitempty"` // a watchdog resets it if it keeps something
	Problems         map[string][]resources.AgentProblem `json:"faults,omitempty"`
	ValidationErrors map[string]string                   `json:"refused,omitempty"` // why the agent would not start it there now
}

// inspectAgents checks agents and parameters on this node, and lets each agent validate its own.
func (m *Member) inspectAgents(ctx context.Context, specs []resources.Spec) agentReport {
	ctx, cancel := context.WithTimeout(ctx, agentCheckTimeout-time.Second)
	defer cancel()
	out := agentReport{HasWatchdog: m.HasWatchdog, Problems: map[string][]resources.AgentProblem{}, ValidationErrors: map[string]string{}}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, s := range specs {
		wg.Go(func() {
			problems, refused := ocf.Check(ctx, s.Agent), ""
			if len(problems) == 0 {
				refused = driver.ValidateOCFParams(ctx, s, m.Log)
			}
			mu.Lock()
			defer mu.Unlock()
			if ctx.Err() == nil { // an agent that is late has no objection
				out.Problems[s.Group+"/"+s.Name], out.ValidationErrors[s.Group+"/"+s.Name] = problems, refused
			}
		})
	}
	wg.Wait()
	return out
}

// checkAgents asks every possible owner about new resources of agents. It adds to known what none of them can run, and
// returns a warning where only some cannot.
func (l *Leader) checkAgents(ctx context.Context, st cluster.State, old, next config.Cluster,
	env *config.Environment) (warnings []string) {
	requests := l.specsByNode(next, func(group string, r config.Resource) []string {
		if was, env := old.Resource(group, r.Name); r.Spec.Kind != resources.KindOCF || env && !config.NeedsRestart(was, r) {
			return nil
		}
		return st.PossibleOwners(cluster.GroupPolicy{PossibleOwners: r.PossibleOwners})
	})
	responses := callNodes(ctx, l, requests, agentsRPC, l.Self.inspectAgents, agentCheckTimeout)
	env.AgentErrors = map[config.ResourceID][]resources.AgentProblem{}
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		if !responses[node].HasWatchdog {
			env.WithoutWatchdog = append(env.WithoutWatchdog, node)
		}
	}
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			name, asked := g.Name+"/"+r.Name, 0
			var able bool
			var problems []resources.AgentProblem
			var no []string
			for _, node := range slices.Sorted(maps.Keys(responses)) {
				if !slices.ContainsFunc(requests[node], func(s resources.Spec) bool { return s.Group == g.Name && s.Name == r.Name }) {
					continue
				}
				asked++
				found, refused := responses[node].Problems[name], responses[node].ValidationErrors[name]
				if able = able || len(found) == 0; len(found) > 0 {
					problems = found
					refused = found[0].Reason + ": " + found[0].Hint
				}
				if refused != "" && (len(found) > 0 || r.DependsOn == nil) { // what it depends on may bring its files
					no = append(no, fmt.Sprintf("group %s cannot run on %s: %s: %s", g.Name, node, r.Name, refused))
				}
			}
			if asked > 0 && !able {
				env.AgentErrors[config.ResourceID{Group: g.Name, Resource: r.Name}] = problems
			} else {
				warnings = append(warnings, no...)
			}
		}
	}
	return warnings
}

// specsByNode lists, for each node, the resources that it is asked about. asked names the nodes for one resource.
func (l *Leader) specsByNode(next config.Cluster,
	nodesFor func(group string, r config.Resource) []string) map[string][]resources.Spec {
	requests := map[string][]resources.Spec{} // by node
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			for _, node := range nodesFor(g.Name, r) {
				spec := l.Spec(g.Name, r)
				spec.Env["HAD_NODE"] = node
				requests[node] = append(requests[node], spec)
			}
		}
	}
	return requests
}

// callNodes asks every node that is up its own question at the same time. Those that do not answer within wait are left
// out.
func callNodes[Q, A any](ctx context.Context, l *Leader, requests map[string]Q, method transport.Method[Q, A],
	handleLocally func(context.Context, Q) A, timeout time.Duration) map[string]A {
	var mu sync.Mutex
	var wg sync.WaitGroup
	responses := map[string]A{}
	for node, req := range requests {
		if !l.isReachable(node) {
			continue
		}
		wg.Go(func() {
			var a A
			if node == l.Self.Node {
				a = handleLocally(ctx, req)
			} else {
				var err error
				if a, err = transport.Call(ctx, l.Client, node, method, req, timeout); err != nil {
					l.Self.Log.Warn("asking a node about a new configuration", "node", node, "question", method.Name, "err", err)
					return
				}
			}
			mu.Lock()
			defer mu.Unlock()
			responses[node] = a
		})
	}
	wg.Wait()
	return responses
}

// isReachable reports whether a node can be asked.
func (l *Leader) isReachable(node string) bool {
	heartbeatAges, _, _, _ := l.Controller.NodeReports()
	age, seen := heartbeatAges[node]
	return node == l.Self.Node || seen && age <= l.Timing().Suspect
}
