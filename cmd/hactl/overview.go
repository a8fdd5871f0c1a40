package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

// These limits keep `hactl status` on one screen unless --all is given.
const (
	maxGroupsShown   = 12 // Nothing is omitted for clusters with up to this many groups.
	maxWarningsShown = 5  // It also limits notes.
	maxNamesShown    = 3  // Names per line.
)

// condenseStatus reduces the status of a large cluster to the most urgent groups and their failing resources.
// It also returns the notes to show, and a summary of what was omitted, if anything.
func condenseStatus(st api.Status, all bool) (shown api.Status, notes []groupNote, omitted string) {
	if all || len(st.Groups) <= maxGroupsShown {
		return st, mergeNotes(st.Groups), ""
	}
	groups := slices.Clone(st.Groups)
	slices.SortStableFunc(groups, func(a, b api.GroupStatus) int {
		return cmp.Compare(urgencyRank(a, st), urgencyRank(b, st))
	})
	notes = mergeNotes(groups)
	hidden := max(0, len(notes)-maxWarningsShown)
	notes = notes[:len(notes)-hidden]
	omitted = describeOmitted(groups[maxGroupsShown:], hidden)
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
	if more := len(st.Warnings) - maxWarningsShown; more > 0 {
		st.Warnings = append(slices.Clone(st.Warnings[:maxWarningsShown]), fmt.Sprintf("and %d more warnings", more))
	}
	return st, notes, omitted
}

func describeOmitted(groups []api.GroupStatus, noteCount int) string {
	states := map[string]int{}
	for _, g := range groups {
		states[g.State]++
	}
	var counts []string
	for state, n := range states {
		counts = append(counts, fmt.Sprintf("%d %s", n, state))
	}
	slices.Sort(counts)
	summary := fmt.Sprintf("%d more groups (%s)", len(groups), strings.Join(counts, ", "))
	if noteCount > 0 {
		summary += " and " + pluralize(noteCount, "more note")
	}
	return summary + ": `hactl status --all` shows them"
}

// urgencyRank returns the sort key of a group. Lower ranks are more urgent.
func urgencyRank(g api.GroupStatus, st api.Status) int {
	switch {
	case g.IsDown(st.At):
		return 0
	case g.State != api.GroupOnline && !g.Offline:
		return 1
	case slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool {
		return r.Node == g.Owner && needsAttention(r)
	}):
		return 2
	case !g.HasReadyStandby() && !g.Offline:
		return 3
	case len(g.Notes) > 0:
		return 4
	}
	return 5
}

func needsAttention(r api.ResourceStatus) bool {
	return r.State != cluster.StateOnline || r.IsFailing()
}

// groupNote is a note and the groups that it applies to.
type groupNote struct {
	Text   string
	Groups []string
}

// mergeNotes returns the distinct notes of the groups.
func mergeNotes(groups []api.GroupStatus) []groupNote {
	var all []groupNote
	at := map[string]int{}
	for _, g := range groups {
		for _, text := range g.Notes {
			i, known := at[text]
			if !known {
				i = len(all)
				at[text] = i
				all = append(all, groupNote{Text: text})
			}
			all[i].Groups = append(all[i].Groups, g.Name)
		}
	}
	return all
}

// abbreviateNames joins the first few names and counts the rest.
func abbreviateNames(all []string) string {
	if more := len(all) - maxNamesShown; more > 1 {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:maxNamesShown], ", "), more)
	}
	return strings.Join(all, ", ")
}
