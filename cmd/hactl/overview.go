package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

// What `hactl status` shows of a large cluster without --all, so that it fits a screen.
const (
	mostGroups   = 12 // rows of groups; with no more than these, everything is shown
	mostWarnings = 5  // and as many notes
	mostNames    = 3  // groups and nodes named in one line
)

// overview keeps the groups that need somebody's attention most, and of their resources those with a fault. told are
// the notes to show. rest says what was left out; it is empty when the status is shown whole.
func overview(st api.Status, all bool) (shown api.Status, told []note, rest string) {
	if all || len(st.Groups) <= mostGroups {
		return st, notes(st.Groups), ""
	}
	groups := slices.Clone(st.Groups)
	slices.SortStableFunc(groups, func(a, b api.GroupStatus) int { return cmp.Compare(urgency(a, st), urgency(b, st)) })
	told = notes(groups)
	hidden := max(0, len(told)-mostWarnings)
	told = told[:len(told)-hidden]
	states := map[string]int{}
	for _, g := range groups[mostGroups:] {
		states[g.State]++
	}
	var counts []string
	for state, n := range states {
		counts = append(counts, fmt.Sprintf("%d %s", n, state))
	}
	slices.Sort(counts)
	rest = fmt.Sprintf("%d more groups (%s)", len(groups)-mostGroups, strings.Join(counts, ", "))
	if hidden > 0 {
		rest += " and " + count(hidden, "more note")
	}
	rest += ": `hactl status --all` shows them"
	st.Groups = groups[:mostGroups]
	for i, g := range st.Groups {
		st.Groups[i].Resources = slices.DeleteFunc(slices.Clone(g.Resources), func(r api.ResourceStatus) bool {
			return r.Node != g.Owner || !troubled(r)
		})
	}
	st.Nodes = slices.Clone(st.Nodes)
	for i, n := range st.Nodes {
		if len(n.Groups) > mostNames {
			st.Nodes[i].Groups = []string{fmt.Sprintf("%d groups", len(n.Groups))}
		}
	}
	if more := len(st.Warnings) - mostWarnings; more > 0 {
		st.Warnings = append(slices.Clone(st.Warnings[:mostWarnings]), fmt.Sprintf("and %d more warnings", more))
	}
	return st, told, rest
}

// urgency is the place of a group in the overview: the lowest first.
func urgency(g api.GroupStatus, st api.Status) int {
	switch {
	case g.IsDown(st.At):
		return 0
	case g.State != api.GroupOnline && !g.Offline:
		return 1
	case slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool { return r.Node == g.Owner && troubled(r) }):
		return 2
	case !g.HasReadyStandby() && !g.Offline:
		return 3
	case len(g.Notes) > 0:
		return 4
	}
	return 5
}

func troubled(r api.ResourceStatus) bool {
	return r.State != cluster.StateOnline || r.IsFailing()
}

// note is a text that holds for these groups.
type note struct {
	Text   string
	Groups []string
}

// notes returns the notes of all groups, each text once.
func notes(groups []api.GroupStatus) []note {
	var all []note
	at := map[string]int{}
	for _, g := range groups {
		for _, text := range g.Notes {
			i, known := at[text]
			if !known {
				i = len(all)
				at[text] = i
				all = append(all, note{Text: text})
			}
			all[i].Groups = append(all[i].Groups, g.Name)
		}
	}
	return all
}

// firstNames lists the first names, and how many there are besides.
func firstNames(all []string) string {
	if more := len(all) - mostNames; more > 1 {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:mostNames], ", "), more)
	}
	return strings.Join(all, ", ")
}
