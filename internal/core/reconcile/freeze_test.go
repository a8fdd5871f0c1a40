package reconcile

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

func TestFreezeThawOrKill(t *testing.T) {
	type step = func(*fixture)
	tomcat := func(edit func(*Resource)) step {
		return func(f *fixture) {
			snap := f.local.Resources["web"]["tomcat"]
			edit(&snap)
			f.set("tomcat", snap)
		}
	}
	policy := func(name string, edit func(*cluster.ResourcePolicy)) step {
		return func(f *fixture) { f.editResource(name, edit) }
	}
	frozenFor := func(d time.Duration) step {
		return func(f *fixture) {
			f.set("tomcat", Resource{State: cluster.StateFrozen, Running: true,
				Freeze: resources.FreezeState{Since: f.now.Add(-d), Confirmed: true}})
		}
	}
	expired, frozen := (*fixture).expireLease, frozenFor(10*time.Second)
	newAgent := func(f *fixture) { f.local.Tenures, f.local.Leased, f.local.Stale = nil, nil, true }
	cameBack := func(f *fixture) {
		f.editGroup(func(g *cluster.GroupState) { g.Epoch += 2 })
		UpdateTenures(f.local.Tenures, f.state, f.local.Leased, f.now)
	}
	for name, c := range map[string]struct {
		steps []step
		want  ActionKind
	}{
		"the lease expires": {[]step{expired}, ActFreeze},
		"freeze_timeout is 0": {[]step{expired,
			policy("tomcat", func(r *cluster.ResourcePolicy) { r.FreezeTimeout = 0 })}, ActKill},
		"it expires during a start":    {[]step{expired, tomcat(func(r *Resource) { r.Action = ActStart })}, ActKill},
		"it expires in a switchover":   {[]step{expired, (*fixture).startRelease}, ActKill},
		"it was started at boot":       {[]step{newAgent}, ActKill},
		"the inherited lease expires":  {[]step{newAgent, func(f *fixture) { f.local.InheritedLease = f.now }}, ActFreeze},
		"frozen without a lease":       {[]step{frozen, expired}, ""},
		"frozen in part":               {[]step{frozen, expired, tomcat(func(r *Resource) { r.Freeze.Confirmed = false })}, ActFreeze},
		"frozen, the lease is renewed": {[]step{frozen}, ActThaw},
		"frozen, its address is not back yet": {[]step{frozen,
			policy("ip", func(r *cluster.ResourcePolicy) { r.DependsOn = nil }),
			policy("tomcat", func(r *cluster.ResourcePolicy) { r.DependsOn = &cluster.Dependency{Name: "ip"} })}, ""},
		"frozen, a new agent with an old state": {[]step{frozen, (*fixture).moveAway, newAgent}, ""},
		"frozen, taken over":                    {[]step{frozen, (*fixture).moveAway}, ActKill},
		"frozen, taken over and given back":     {[]step{frozen, cameBack}, ActKill},
		"frozen, timeout":                       {[]step{frozenFor(time.Minute), expired}, ActKill},
		"frozen, switchover":                    {[]step{frozen, (*fixture).startRelease}, ActKill},
		"frozen, had stops":                     {[]step{frozen, expired, func(f *fixture) { f.local.Leaving = true }}, ActKill},
		"frozen, systemctl stop":                {[]step{frozen, tomcat(func(r *Resource) { r.Changing = true })}, ActKill},
		"frozen, a dependency is gone": {[]step{frozen, expired,
			func(f *fixture) { f.set("disk", Resource{State: cluster.StateOffline}) }}, ActKill},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.editResource("tomcat", func(r *cluster.ResourcePolicy) { r.FreezeTimeout = time.Minute })
			f.set("tomcat", online)
			f.set("disk", online)
			f.local.Tenures = map[string]Tenure{}
			UpdateTenures(f.local.Tenures, f.state, f.local.Leased, f.now.Add(-30*time.Minute))
			for _, s := range c.steps {
				s(f)
			}
			plan := PlanGroups(f.policy, f.state, f.local, f.now)
			got := map[string]ActionKind{}
			for _, a := range plan.Actions {
				got[a.Resource] = a.Kind
			}
			if got["tomcat"] != c.want || got["disk"] != "" {
				t.Errorf("actions %q, want %q for tomcat and none for its dependency", formatActions(plan), c.want)
			}
			if len(plan.Released) > 0 || !plan.Report.Groups["web"].Holding {
				t.Error("the group counts as released")
			}
		})
	}
}
