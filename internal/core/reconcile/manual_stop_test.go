package reconcile

import (
	"strings"
	"testing"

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

func (f *fixture) setOffline(resource, node string, offline bool) {
	f.state, _ = f.state.Apply(cluster.Proposal{
		Command: cluster.SetGroupAdmin{Group: "web", Resource: resource, Node: node, Offline: offline},
	})
}
