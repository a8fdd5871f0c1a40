package apply

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
	"hacluster/resources/driver"
	"hacluster/resources/ocf"
)

// agentCheckTimeout bounds agentsRPC. A node that does not respond in time is not taken into account.
const agentCheckTimeout = 5 * time.Second

// agentReport is a member's response to agentsRPC. The keys of its maps have the form GROUP/RESOURCE.
type agentReport struct {
	HasWatchdog bool                                `json:"has_watchdog,omitempty"`
	Problems    map[string][]resources.AgentProblem `json:"problems,omitempty"`
	// why the OCF agent rejects the parameters
	ValidationErrors map[string]string `json:"validation_errors,omitempty"`
}

// inspectAgents handles agentsRPC. It checks the OCF agents and their parameters on this node, and then lets
// each OCF agent validate its parameters.
func (m *Member) inspectAgents(ctx context.Context, specs []resources.Spec) agentReport {
	ctx, cancel := context.WithTimeout(ctx, agentCheckTimeout-time.Second)
	defer cancel()
	out := agentReport{
		HasWatchdog:      m.HasWatchdog,
		Problems:         map[string][]resources.AgentProblem{},
		ValidationErrors: map[string]string{},
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, s := range specs {
		wg.Go(func() {
			problems := ocf.Check(ctx, s.Agent)
			refused := ""
			if len(problems) == 0 {
				refused = driver.ValidateOCFParams(ctx, s, m.Log)
			}
			mu.Lock()
			defer mu.Unlock()
			if ctx.Err() == nil { // A timeout does not count as a problem.
				key := s.Group + "/" + s.Name
				out.Problems[key] = problems
				out.ValidationErrors[key] = refused
			}
		})
	}
	wg.Wait()
	return out
}

// checkAgents has the possible owners check the new and changed OCF resources. It records in env the
// resources that no owner can run and the nodes without a watchdog. It returns warnings for resources that
// only some owners cannot run.
func (l *Leader) checkAgents(ctx context.Context, st cluster.State, old, next config.Cluster,
	env *config.Environment) (warnings []string) {
	requests := l.specsByNode(next, func(group string, r config.Resource) []string {
		previous, existed := old.Resource(group, r.Name)
		unchanged := existed && !config.NeedsRestart(previous, r)
		if r.Spec.Kind != resources.KindOCF || unchanged {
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
			problems, nodeWarnings := evaluateAgentReports(g.Name, r, requests, responses)
			if len(problems) > 0 {
				env.AgentErrors[config.ResourceID{Group: g.Name, Resource: r.Name}] = problems
			}
			warnings = append(warnings, nodeWarnings...)
		}
	}
	return warnings
}

// evaluateAgentReports combines what the nodes reported about one resource. It returns problems if every node that
// checked the resource found some, and otherwise a warning for each node that cannot run it.
func evaluateAgentReports(group string, r config.Resource, requests map[string][]resources.Spec,
	responses map[string]agentReport) (problems []resources.AgentProblem, warnings []string) {
	key := group + "/" + r.Name
	isResource := func(s resources.Spec) bool { return s.Group == group && s.Name == r.Name }
	runsSomewhere := false
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		if !slices.ContainsFunc(requests[node], isResource) {
			continue
		}
		reason := ""
		if found := responses[node].Problems[key]; len(found) > 0 {
			problems = found
			reason = found[0].Reason + ": " + found[0].Hint
		} else {
			runsSomewhere = true
			if r.DependsOn == nil { // Otherwise a dependency may provide the files that the validation missed.
				reason = responses[node].ValidationErrors[key]
			}
		}
		if reason != "" {
			warnings = append(warnings, fmt.Sprintf("group %s cannot run on %s: %s: %s", group, node, r.Name, reason))
		}
	}
	if runsSomewhere {
		return nil, warnings
	}
	return problems, nil
}
