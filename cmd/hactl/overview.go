package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// These limits keep `hactl status` short unless --all is given.
const (
	maxGroupsShown    = 12
	maxIncidentsShown = 5
	maxNamesShown     = 3 // Group names in the row of a node.
)

// condenseStatus reduces the status of a large cluster to the most urgent groups and their failing resources. It also
// returns a sentence about the omitted groups, if there are any.
func condenseStatus(st api.Status, all bool) (shown api.Status, omitted string) {
	if all || len(st.Groups) <= maxGroupsShown {
		return st, ""
	}
	groups := slices.Clone(st.Groups)
	slices.SortStableFunc(groups, func(a, b api.GroupStatus) int { return cmp.Compare(urgencyRank(a), urgencyRank(b)) })
	st.Groups = groups[:maxGroupsShown]
	for i, g := range st.Groups {
		st.Groups[i].Resources = slices.DeleteFunc(slices.Clone(g.Resources), func(r api.ResourceStatus) bool {
			return r.Node != g.Owner || !needsAttention(r)
		})
	}
	st.Nodes = slices.Clone(st.Nodes)
	for i, n := range st.Nodes {
		if len(n.Groups) > maxNamesShown {
			st.Nodes[i].Groups = []string{fmt.Sprintf("%d groups", len(n.Groups))}
		}
	}
	return st, describeOmitted(groups[maxGroupsShown:])
}

func describeOmitted(groups []api.GroupStatus) string {
	states := map[string]int{}
	for _, g := range groups {
		states[displayState(g)]++
	}
	var counts []string
	for state, n := range states {
		counts = append(counts, fmt.Sprintf("%d %s", n, state))
	}
	slices.Sort(counts)
	return fmt.Sprintf("To see %s (%s), run `hactl status --all`.", pluralize(len(groups), "more group"), strings.Join(counts, ", "))
}

// urgencyRank returns the sort key of a group. Lower ranks are more urgent.
func urgencyRank(g api.GroupStatus) int {
	switch {
	case g.Availability == cluster.Down:
		return 0
	case g.Offline:
		return 3 // It makes the cluster degraded, so it must not be hidden behind healthy groups.
	case g.Availability != cluster.Up || g.State != api.GroupOnline:
		return 1
	case !g.HasReadyStandby():
		return 2
	case len(g.Notes) > 0:
		return 4
	}
	return 5
}

// needsAttention reports whether the detail of a resource is worth showing.
func needsAttention(r api.ResourceStatus) bool {
	return r.State != cluster.StateOnline || r.Health != cluster.HealthHealthy && r.Health != "" || len(r.SuspectProbes) > 0
}
