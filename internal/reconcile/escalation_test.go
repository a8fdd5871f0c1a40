package reconcile

import (
	"strings"
	"testing"

	"hacluster/internal/cluster"
)

// standsOn turns the bench's order around: the service needs the address, as with a service that binds to it.
func standsOn(b *bench) {
	b.resource("ip", func(r *cluster.ResourcePolicy) { r.DependsOn = nil })
	b.resource("tomcat", func(r *cluster.ResourcePolicy) { r.DependsOn = &cluster.Dependency{Name: "ip"} })
}

// The third step: an address goes although what stands on it cannot be proven stopped.
func TestTheAddressGoesWhenWhatStandsOnItCannotBeStopped(t *testing.T) {
	for name, c := range map[string]struct {
		tomcat Resource
		want   string
		step   cluster.StepKind
	}{
		"while it is stopped in order the address stays": {Resource{State: cluster.StateOfflinePending, Running: true,
			Action: ActStop}, "", ""},
		"while it is killed too": {Resource{State: cluster.StateOfflinePending, Running: true, Action: ActKill}, "", ""},
		"when that cannot be proven it goes": {Resource{State: cluster.StateOfflinePending, Running: true,
			Action: ActKill, Blocked: "stuck"}, "stop ip", cluster.StepAddress},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			standsOn(b)
			b.all(Resource{State: cluster.StateOffline})
			b.set("ip", online)
			b.set("tomcat", c.tomcat)
			b.releasing()
			p := PlanGroups(b.p, b.s, b.l, b.now)
			if got := asked(p); got != c.want {
				t.Fatalf("asked for %q, want %q", got, c.want)
			}
			if c.step != "" && (p.Actions[0].Step != c.step || !strings.Contains(p.Actions[0].Reason, "tomcat: stuck")) {
				t.Errorf("got %+v, want step %s that names what is stuck", p.Actions[0], c.step)
			}
			if p.Report.Groups["web"].Released != 0 || !p.Report.Groups["web"].Holding {
				t.Error("the group was given up although something of it may run (S2)")
			}
		})
	}
}
