package admin

import (
	"fmt"
	"slices"

	"hacluster/internal/app/drift"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// checkDirection refuses to spread a file with which the service has failed, and warns about a file that it has not tried.
// Scripts run a sync unattended, so no other advice is a refusal.
func (p *syncPlan) checkDirection(st *cluster.State) error {
	for _, r := range p.receivers {
		all := slices.DeleteFunc(slices.Clone(p.differences), func(d drift.Difference) bool { return d.Node != r.node })
		for _, d := range all {
			if !r.receives(d) {
				continue
			}
			advice := d.AdviseOnSync(st)
			if advice.IsRefused || advice.NeedsFrom && p.req.From == "" {
				override := "To copy it anyway, add --from " + p.source
				if advice.IsRefused {
					override = fmt.Sprintf("If the files are not the cause, run `hactl group clear-failure %s --node %s`, and repeat this command",
						p.req.Group, p.source)
				}
				why := drift.DescribeRefusedSync(st, all)
				return api.Errorf(api.CodeRefused, api.HintFor(why)+". "+override, "%s. Nothing was copied", why)
			}

			if warning := describeRisk(advice); warning != "" && !slices.Contains(p.warnings, warning) {
				p.warnings = append(p.warnings, warning)
			}
		}
	}
	return nil
}

// describeRisk returns the warning about a copy that a sync makes against the advice, or "".
func describeRisk(a cluster.CopyAdvice) string {
	switch {
	case a.Direction == cluster.DirectionRestartFirst:
		return api.HintFor(a.Describe())
	case !a.Direction.AdvisesCopy() && a.Change.Outcome != cluster.OutcomeWorked:
		return "group " + a.Group + " has not worked with the files of " + a.From + ", so the service may fail with them on " + a.To + " too"
	}
	return ""
}
