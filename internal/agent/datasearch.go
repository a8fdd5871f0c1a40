package agent

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/app/appdata"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/internal/peer/transport"
)

// dataSearchRPC makes a member search for undeclared data now, and returns the resulting conditions.
var dataSearchRPC = transport.Method[struct{}, []incident.Condition]{Name: "data-search", Repeatable: true}

// dataSearchWait limits how long a command waits for a search. It then uses the earlier findings.
const dataSearchWait = time.Second

// foundDataFile lists the undeclared directories of this member.
const foundDataFile = "found-data.json"

// buildDataSearch creates the monitor of package appdata, and registers its RPC handler.
func (n *Node) buildDataSearch() {
	n.dataSearch = appdata.NewMonitor(appdata.Config{File: filepath.Join(n.cfg.DataDir, foundDataFile), Log: n.log,
		Services: n.services.findGroupProcesses, OnChange: n.waker.Wake})
	n.addLoops(n.dataSearch.Run)

	transport.Handle(&n.network.Server, dataSearchRPC, func(ctx context.Context, _ string, _ struct{}) ([]incident.Condition, error) {
		return n.searchLocalData(ctx), nil
	})
}

func (n *Node) configureDataSearch(c config.Cluster) {
	declared := map[string][]string{}
	for _, g := range c.Groups {
		if !appdata.IsSupported || !g.IsPossibleOwner(n.id.Name) {
			continue
		}
		declared[g.Name] = slices.Concat(g.MirroredData, g.SharedData, g.LocalData)

		// A disk that a resource mounts on the owner moves with the group.
		for _, r := range g.Resources {
			if agent := r.Spec.Agent; strings.HasSuffix(agent.Name, ":Filesystem") {
				declared[g.Name] = append(declared[g.Name], agent.Params["directory"])
			}
		}
	}
	n.dataSearch.Configure(declared)
}

func (n *Node) searchLocalData(ctx context.Context) []incident.Condition {
	ctx, cancel := context.WithTimeout(ctx, dataSearchWait)
	defer cancel()
	n.dataSearch.Refresh(ctx)
	return n.dataSearch.Conditions()
}

// searchOwnersData returns the undeclared data that each group has on its owner now. The periodic search would miss
// an upload just before a switchover. Owners that do not respond are omitted.
func (n *Node) searchOwnersData(ctx context.Context) []incident.Condition {
	st := n.state()
	var owners []string
	for _, gs := range st.Groups { // order-free: the result is sorted
		if gs.Owner != "" && !st.Nodes[gs.Owner].Lost && !slices.Contains(owners, gs.Owner) {
			owners = append(owners, gs.Owner)
		}
	}

	var wg sync.WaitGroup
	results := make([][]incident.Condition, len(owners))
	for i, owner := range owners {
		wg.Go(func() {
			var found []incident.Condition
			if owner == n.id.Name {
				found = n.searchLocalData(ctx)
			} else {
				found, _ = queryNode(ctx, n, owner, dataSearchRPC, struct{}{}, dataSearchWait)
			}
			results[i] = slices.DeleteFunc(aboutNode(owner, found), func(c incident.Condition) bool {
				return st.Groups[c.Subject.Group].Owner != owner
			})
		})
	}
	wg.Wait()

	all := slices.Concat(results...)
	slices.SortFunc(all, func(a, b incident.Condition) int { return a.Key().Compare(b.Key()) })
	return all
}

// lintData returns the warnings for `hactl validate` about data that is too new to have an incident.
func (n *Node) lintData(ctx context.Context) (findings []tomcatlint.Finding) {
	known := n.state().Incidents
	for _, c := range n.searchOwnersData(ctx) {
		if in, exists := known.Latest(c.Key()); !exists || !in.IsActive() {
			findings = append(findings, tomcatlint.Finding{Check: "data", Subject: c.Subject.Node, IsProblem: true,
				Text: catalog.NewDataWarning(c.Subject.Group, c.Subject.Node, c.Args).Explain(nil)})
		}
	}
	return findings
}
