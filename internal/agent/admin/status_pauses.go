package admin

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// mergePauses merges the pauses of node that the members have recorded within cluster.PauseRetention, oldest
// first. Overlapping records describe the same pause, and the longest one is kept.
func mergePauses(node string, reports map[string]cluster.Report, now time.Time) (merged []cluster.Pause) {
	var all []cluster.Pause
	for _, r := range reports {
		for _, p := range r.Pauses {
			if p.Node == node && now.Sub(p.End) <= cluster.PauseRetention {
				all = append(all, p)
			}
		}
	}
	slices.SortFunc(all, func(a, b cluster.Pause) int {
		return cmp.Or(a.Start().Compare(b.Start()), a.End.Compare(b.End))
	})
	for _, p := range all {
		last := len(merged) - 1
		if last < 0 || p.Start().After(merged[last].End) {
			merged = append(merged, p)
		} else if p.Length > merged[last].Length {
			merged[last] = p
		}
	}
	return merged
}
