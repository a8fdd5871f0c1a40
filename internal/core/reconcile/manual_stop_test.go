package reconcile

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

func TestPlanRespectsManualStop(t *testing.T) {
	stopped := Resource{State: cluster.StateOffline, StoppedManually: true}
	for name, c := range map[string]struct {
		setup           func(f *fixture)
		actions         string
		stoppedManually string
	}{
		"where the group is owned": {func(f *fixture) { f.set("disk", online); f.set("tomcat", stopped) }, "", "tomcat"},
		"while it is restarted": {func(f *fixture) {
			f.set("disk", online)
			f.set("tomcat", Resource{State: cluster.StateOnlinePending, Running: true, StoppedManually: true})
		}, "", "tomcat"},
		"on a standby":           {func(f *fixture) { f.moveAway(); f.set("log", stopped) }, "", "log"},
		"where the group is not": {func(f *fixture) { f.moveAway(); f.set("tomcat", stopped) }, "", ""},
		"of a group that is offline anyhow": {func(f *fixture) {
			f.editGroup(func(g *cluster.GroupState) { g.Offline = true })
			f.set("log", stopped)
		}, "", ""},
		"by hactl for this node":    {func(f *fixture) { f.setOffline("log", "n1", true) }, "stop log", "log"},
		"by hactl for another node": {func(f *fixture) { f.setOffline("log", "n2", true) }, "", ""},
		"by hactl for every node":   {func(f *fixture) { f.setOffline("log", "", true) }, "stop log", ""},
		"by hactl, and taken back everywhere": {func(f *fixture) { f.setOffline("log", "n1", true); f.setOffline("log", "", false) },
			"", ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.setOwnerOnly(Resource{State: cluster.StateOffline, Action: ActStart}) // This keeps the other resources out of the plan.
			c.setup(f)
			plan := PlanGroups(f.policy, f.state, f.local, f.now)
			var did []string
			for _, a := range plan.Actions {
				did = append(did, string(a.Kind)+" "+a.Resource)
			}
			if got := strings.Join(did, ", "); got != c.actions {
				t.Errorf("actions: got %q, want %q", got, c.actions)
			}
			if got := plan.Report.Groups["web"].StoppedManually; got != c.stoppedManually {
				t.Errorf("reported by hand: got %q, want %q", got, c.stoppedManually)
			}
		})
	}
}

func TestVirtualIPOutlastsManualStop(t *testing.T) {
	stopped := Resource{State: cluster.StateOffline, StoppedManually: true}
	for name, c := range map[string]struct {
		setup   func(f *fixture)
		actions string
	}{
		"while the service is stopped": {func(*fixture) {}, ""},
		"while it starts again": {func(f *fixture) {
			f.set("tomcat", Resource{State: cluster.StateOnlinePending, Running: true, RestartedExternally: true})
		}, ""},
		"other dependents stop":        {func(f *fixture) { f.set("tomcat", online); f.set("disk", stopped) }, "stop tomcat"},
		"not if that start fails":      {func(f *fixture) { f.setFailed("tomcat", 0) }, "stop ip"},
		"not if the group moves":       {(*fixture).startRelease, "stop ip"},
		"not after `resource offline`": {func(f *fixture) { f.setOffline("tomcat", "", true) }, "stop ip"},
		"not without a lease":          {(*fixture).expireLease, "kill ip"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.setOwnerOnly(online)
			f.set("tomcat", stopped)
			c.setup(f)

			plan := PlanGroups(f.policy, f.state, f.local, f.now)
			if got := formatActions(plan); got != c.actions {
				t.Errorf("actions: got %q, want %q", got, c.actions)
			}
			if a := cluster.AssessNode(f.policy.Groups[0], f.state.Groups["web"], "n1", plan.Report.Groups["web"]); a.Availability == cluster.Up {
				t.Error("the group counts as up")
			}
		})
	}
}

func TestVirtualIPStaysWithItsGroup(t *testing.T) {
	setIP := func(f *fixture, snap Resource) {
		snap.StaysWithGroup = true
		f.set("ip", snap)
	}
	removeIP := func(f *fixture, heldAgo, arrivedAgo time.Duration) {
		setIP(f, Resource{State: cluster.StateOffline, LastHeld: f.now.Add(-heldAgo)})
		f.local.Tenures = map[string]Tenure{"web": {Epoch: f.state.Groups["web"].Epoch, Since: f.now.Add(-arrivedAgo)}}
	}
	for name, c := range map[string]struct {
		setup   func(f *fixture)
		actions string
	}{
		"while the service starts":             {func(*fixture) {}, ""},
		"the restart does not wait for it":     {func(f *fixture) { f.setFailed("tomcat", time.Minute) }, "restart tomcat"},
		"other dependents stop":                {func(f *fixture) { f.set("tomcat", online); f.setFailed("disk", 0) }, "stop tomcat"},
		"it is restored after another program": {func(f *fixture) { removeIP(f, time.Millisecond, time.Hour) }, "start ip"},
		"during `resource restart`": {func(f *fixture) {
			f.set("tomcat", online)
			f.editGroup(func(g *cluster.GroupState) {
				g.ManualRestart = cluster.ManualRestart{Resource: "tomcat", Node: "n1", Step: cluster.RestartStopping}
			})
		}, "stop tomcat"},

		"it waits when it arrives":            {func(f *fixture) { setIP(f, Resource{State: cluster.StateOffline}) }, ""},
		"it waits when it returns":            {func(f *fixture) { removeIP(f, 2*time.Millisecond, time.Millisecond) }, ""},
		"not with depends_on":                 {func(f *fixture) { f.set("ip", online) }, "stop ip"},
		"not if the group moves":              {(*fixture).startRelease, "stop ip"},
		"not after `resource offline`":        {func(f *fixture) { f.setOffline("tomcat", "", true) }, "stop ip"},
		"not after `resource offline --node`": {func(f *fixture) { f.setOffline("tomcat", "n1", true) }, "stop ip"},
		"not without a lease":                 {(*fixture).expireLease, "kill ip, kill tomcat"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.setOwnerOnly(online)
			setIP(f, online)
			f.set("tomcat", Resource{State: cluster.StateOnlinePending, Running: true, Action: ActStart})
			c.setup(f)

			if got := formatActions(PlanGroups(f.policy, f.state, f.local, f.now)); got != c.actions {
				t.Errorf("actions: got %q, want %q", got, c.actions)
			}
		})
	}
}

func (f *fixture) setOffline(resource, node string, offline bool) {
	f.state, _ = f.state.Apply(cluster.Proposal{
		Command: cluster.SetGroupAdmin{Group: "web", Resource: resource, Node: node, Offline: offline},
	})
}
