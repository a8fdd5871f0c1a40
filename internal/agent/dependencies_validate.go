package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"hacluster/internal/agent/endpoints"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/core/catalog"
	"hacluster/internal/peer/transport"
)

// dependenciesRPC makes a member try its external dependencies. The caller cannot choose the endpoints, so a stolen
// witness cannot scan the members' network.
var dependenciesRPC = transport.Method[struct{}, map[string]endpoints.Trial]{Name: "dependencies", AllowsWitness: true}

// tryDependencies handles dependenciesRPC.
func (n *Node) tryDependencies(ctx context.Context, _ string, _ struct{}) (map[string]endpoints.Trial, error) {
	st := n.directory.State()
	return endpoints.TryAll(ctx, endpoints.ListByNode(&st, st.Policy)[n.id.Name]), nil
}

// lintDependencies returns a finding for each external dependency on each possible owner.
func (n *Node) lintDependencies(ctx context.Context) []tomcatlint.Finding {
	st := n.directory.State()
	listed := endpoints.ListByNode(&st, st.Policy)
	found := make([][]tomcatlint.Finding, len(listed))
	var wg sync.WaitGroup
	for i, node := range slices.Sorted(maps.Keys(listed)) {
		wg.Go(func() { found[i] = n.lintDependenciesOn(ctx, node, listed[node]) })
	}
	wg.Wait()
	return slices.Concat(found...)
}

func (n *Node) lintDependenciesOn(ctx context.Context, node string, listed []string) (found []tomcatlint.Finding) {
	var trials map[string]endpoints.Trial
	var err error
	if node == n.id.Name {
		trials = endpoints.TryAll(ctx, listed)
	} else {
		trials, err = queryNode(ctx, n, node, dependenciesRPC, struct{}{}, endpoints.TrialTimeout)
	}
	if err != nil {
		return []tomcatlint.Finding{tomcatlint.Unchecked("dependency", node, catalog.New(catalog.UncheckedNode, "error", err))}
	}

	for _, endpoint := range slices.Sorted(maps.Keys(trials)) {
		f := tomcatlint.Finding{Check: "dependency", Subject: node}
		switch trial, name := trials[endpoint], catalog.NameDependency(endpoint); {
		case trial.NotChecked:
			f.NotChecked, f.Text = true, fmt.Sprintf("%s was not checked: %s", name, trial.Error)
		case trial.Error != "":
			f.IsProblem, f.Text = true, trial.DescribeFailure(endpoint, node)
		default:
			f.Text = fmt.Sprintf("%s accepts connections", name)
		}
		found = append(found, f)
	}
	return found
}
