package scheduler

import (
	"time"

	"hacluster/internal/cluster"
)

// FailoverBudget is how many failovers a group may try within its failover_period to nodes where it is not known whether the
// service works.
type FailoverBudget struct {
	Used, Limit int
	Until       time.Time // wall clock: when the oldest one no longer counts; zero: none was used
}

// FailoverBudgetAt returns what a group has used at a wall clock time. Failovers in the future are from a clock that was wrong.
func FailoverBudgetAt(s cluster.State, g cluster.GroupPolicy, at time.Time) FailoverBudget {
	b := FailoverBudget{Limit: g.FailoverThreshold}
	if b.Limit < 0 {
		b.Limit = max(1, len(s.PossibleOwners(g))-1)
	}
	for _, t := range s.Groups[g.Name].Failovers {
		if age := at.Sub(t); 0 <= age && age < g.FailoverPeriod {
			b.Used++
			if end := t.Add(g.FailoverPeriod); b.Until.IsZero() || end.Before(b.Until) {
				b.Until = end
			}
		}
	}
	return b
}
