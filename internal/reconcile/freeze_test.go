package reconcile

import (
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/resources"
)

func TestFreezeThawOrKill(t *testing.T) {
	type step = func(*bench)
	tomcat := func(f func(*Resource)) step {
		return func(b *bench) {
			lr := b.l.Resources["web"]["tomcat"]
			f(&lr)
			b.set("tomcat", lr)
		}
	}
	policy := func(name string, f func(*cluster.ResourcePolicy)) step {
		return func(b *bench) { b.resource(name, f) }
	}
	frozenFor := func(d time.Duration) step {
		return func(b *bench) {
			b.set("tomcat", Resource{State: cluster.StateFrozen, Running: true,
				Freeze: resources.FreezeState{Since: b.now.Add(-d), Confirmed: true}})
		}
	}
	expired, frozen := (*bench).expired, frozenFor(10*time.Second)
	newAgent := func(b *bench) { b.l.Tenures, b.l.Leased, b.l.Stale = nil, nil, true }
	cameBack := func(b *bench) {
		b.group(func(g *cluster.GroupState) { g.Epoch += 2 })
		UpdateTenures(b.l.Tenures, b.s, b.l.Leased, b.now)
	}
	for name, c := range map[string]struct {
		steps []step
		want  ActionKind
	}{
		"the lease expires": {[]step{expired}, ActFreeze},
		"freeze_timeout is 0": {[]step{expired,
			policy("tomcat", func(r *cluster.ResourcePolicy) { r.FreezeTimeout = 0 })}, ActKill},
		"it expires during a start":    {[]step{expired, tomcat(func(r *Resource) { r.Action = ActStart })}, ActKill},
		"it expires in a switchover":   {[]step{expired, (*bench).releasing}, ActKill},
		"it was started at boot":       {[]step{newAgent}, ActKill},
		"the inherited lease expires":  {[]step{newAgent, func(b *bench) { b.l.InheritedLease = b.now }}, ActFreeze},
		"frozen without a lease":       {[]step{frozen, expired}, ""},
		"frozen in part":               {[]step{frozen, expired, tomcat(func(r *Resource) { r.Freeze.Confirmed = false })}, ActFreeze},
		"frozen, the lease is renewed": {[]step{frozen}, ActThaw},
		"frozen, its address is not back yet": {[]step{frozen,
			policy("ip", func(r *cluster.ResourcePolicy) { r.DependsOn = nil }),
			policy("tomcat", func(r *cluster.ResourcePolicy) { r.DependsOn = &cluster.Dependency{Name: "ip"} })}, ""},
		"frozen, a new agent with an old state": {[]step{frozen, (*bench).elsewhere, newAgent}, ""},
		"frozen, taken over":                    {[]step{frozen, (*bench).elsewhere}, ActKill},
		"frozen, taken over and given back":     {[]step{frozen, cameBack}, ActKill},
		"frozen, timeout":                       {[]step{frozenFor(time.Minute), expired}, ActKill},
		"frozen, switchover":                    {[]step{frozen, (*bench).releasing}, ActKill},
		"frozen, had stops":                     {[]step{frozen, expired, func(b *bench) { b.l.Leaving = true }}, ActKill},
		"frozen, systemctl stop":                {[]step{frozen, tomcat(func(r *Resource) { r.Changing = true })}, ActKill},
		"frozen, a dependency is gone": {[]step{frozen, expired,
			func(b *bench) { b.set("disk", Resource{State: cluster.StateOffline}) }}, ActKill},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.resource("tomcat", func(r *cluster.ResourcePolicy) { r.FreezeTimeout = time.Minute })
			b.set("tomcat", online)
			b.set("disk", online)
			b.l.Tenures = map[string]Tenure{}
			UpdateTenures(b.l.Tenures, b.s, b.l.Leased, b.now.Add(-30*time.Minute))
			for _, s := range c.steps {
				s(b)
			}
			plan := PlanGroups(b.p, b.s, b.l, b.now)
			got := map[string]ActionKind{}
			for _, a := range plan.Actions {
				got[a.Resource] = a.Kind
			}
			if got["tomcat"] != c.want || got["disk"] != "" {
				t.Errorf("actions %q, want %q for tomcat and none for its dependency", asked(plan), c.want)
			}
			if len(plan.Released) > 0 || !plan.Report.Groups["web"].Holding {
				t.Error("the group counts as released")
			}
		})
	}
}
