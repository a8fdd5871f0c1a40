package reconcile

import (
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// bindServiceToVIP reverses the fixture's dependency, so that the service depends on the address.
func bindServiceToVIP(f *fixture) {
	f.editResource("ip", func(r *cluster.ResourcePolicy) { r.DependsOn = nil })
	f.editResource("tomcat", func(r *cluster.ResourcePolicy) { r.DependsOn = &cluster.Dependency{Name: "ip"} })
}

func TestVIPIsRemovedWhenDependentCannotBeStopped(t *testing.T) {
	for name, c := range map[string]struct {
		tomcat Resource
		want   string
		step   cluster.StepKind
	}{
		"while it is stopped gracefully the address stays": {Resource{State: cluster.StateOfflinePending, Running: true,
			Action: ActStop}, "", ""},
		"while it is killed too": {Resource{State: cluster.StateOfflinePending, Running: true, Action: ActKill}, "", ""},
		"when that cannot be proven it goes": {Resource{State: cluster.StateOfflinePending, Running: true,
			Action: ActKill, Blocked: catalog.Quote("stuck")}, "stop ip", cluster.StepAddress},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			bindServiceToVIP(f)
			f.setOwnerOnly(Resource{State: cluster.StateOffline})
			f.set("ip", online)
			f.set("tomcat", c.tomcat)
			f.startRelease()
			p := PlanGroups(f.policy, f.state, f.local, f.now)
			if got := formatActions(p); got != c.want {
				t.Fatalf("asked for %q, want %q", got, c.want)
			}
			if c.step != "" && (p.Actions[0].Step != c.step || p.Actions[0].Reason.Args["resource"] != "tomcat") {
				t.Errorf("got %+v, want step %s that names what is stuck", p.Actions[0], c.step)
			}
			if p.Report.Groups["web"].Released != 0 || !p.Report.Groups["web"].Holding {
				t.Error("the group was given up although something of it may run (S2)")
			}
		})
	}
}
