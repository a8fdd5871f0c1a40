package main

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/api/apitest"
	"hacluster/internal/cluster"
)

// recovering is a cluster whose first answers say "down", for the reason that change gives.
type recovering struct {
	*apitest.Backend
	change func(*api.Status)
	downs  int32 // answers
	asked  atomic.Int32
}

func (r *recovering) Status(context.Context) (api.Status, error) {
	st := apitest.HealthyStatus(noon)
	if r.asked.Add(1) <= r.downs {
		st.Health = api.HealthDown
		r.change(&st)
	}
	return st, nil
}

func TestStatusAsksAgainBeforeItCallsDownWhatIsNotKnown(t *testing.T) {
	all := func(state cluster.ResourceState) func(*api.Status) {
		return func(st *api.Status) {
			for i := range st.Groups[0].Resources {
				st.Groups[0].Resources[i].State = state
			}
		}
	}
	stale := func(st *api.Status) { st.Stale = true }
	for name, c := range map[string]struct {
		change func(*api.Status)
		downs  int32
		doubts time.Duration
		want   int
	}{
		"an election":                   {stale, 3, time.Minute, exitOK},
		"an agent that has not told":    {all(cluster.StateUnknown), 3, time.Minute, exitOK},
		"an agent that looks what runs": {all(cluster.StateInitializing), 3, time.Minute, exitOK},
		"a failure is told at once":     {all(cluster.StateFailed), 1, time.Minute, exitDown},
		"a majority that stays away":    {stale, 1 << 30, 20 * time.Millisecond, exitDown},
	} {
		t.Run(name, func(t *testing.T) {
			d := sit(t, &recovering{Backend: tomcats(), change: c.change, downs: c.downs})
			e := d.env()
			e.Doubts = c.doubts
			if got := e.run(bounded(t), []string{"status"}); got != c.want {
				t.Errorf("exit code %d, want %d\n%s%s", got, c.want, d.Out, d.Err)
			}
		})
	}
}
