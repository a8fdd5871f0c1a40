package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/cluster"
)

// Target is a possible owner of a group, other than its current owner.
type Target struct {
	Node       string
	Why        string // why the group would not move there now, or ""
	LastResort bool   // despite Why, the node takes the group if no other node is ready
}

// Targets returns for each group the nodes to which it could move now, best first, followed by the ineligible
// possible owners. It uses the same ranking as Decide.
func Targets(p cluster.Policy, s cluster.State, v View, now time.Time) map[string][]Target {
	d := newChoice(p, s, v, now)
	d.countCurrentPlacements(p.Groups)
	out := make(map[string][]Target, len(p.Groups))
	for _, g := range p.Groups {
		gs := s.Groups[g.Name]
		var fit []rank
		var not []Target
		for _, c := range d.candidates {
			if c.name == gs.Owner || c.barred != "" || !g.IsPossibleOwner(c.name) {
				continue
			}
			r, why := d.rankCandidate(c, &g), d.candidateIneligibleReason(c, &g)
			if why == "" && r.isForbidden(&g) {
				why = cluster.AntiAffine
			}
			if why == "" {
				fit = append(fit, r)
			} else {
				not = append(not, Target{c.name, why, d.isLastResort(c, &g)})
			}
		}
		slices.SortFunc(fit, rank.compare)
		for _, r := range fit {
			t := Target{Node: r.node}
			if r.readiness > 0 {
				t.Why = describeNotReady(g, d.Report(r.node, g.Name))
			} else if r.diskFailing > 0 {
				t.Why = reasonDiskFailing
			} else if fit[0].readiness > 0 {
				t.Why = explainLowerRank(r, fit[0])
			}
			out[g.Name] = append(out[g.Name], t)
		}
		out[g.Name] = append(out[g.Name], not...)
	}
	return out
}
