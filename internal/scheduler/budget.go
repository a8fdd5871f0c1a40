package scheduler

import (
	"time"

	"hacluster/internal/cluster"
)

// FailoverBudget counts a group's failovers within failover_period against failover_threshold. Only failovers
// to nodes on which the service is not known to work are counted.
type FailoverBudget struct {
	Used, Limit int
	Until       time.Time // wall-clock time at which the oldest failover expires; zero if Used is 0
}

// FailoverBudgetAt returns a group's budget at a wall-clock time. It ignores failovers in the future, which
// were recorded by a wrong clock.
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
