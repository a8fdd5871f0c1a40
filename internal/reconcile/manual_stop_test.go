package reconcile

import (
	"strings"
	"testing"

	"hacluster/internal/cluster"
)

func TestANodeRespectsAStopByHand(t *testing.T) {
	stopped := Resource{State: cluster.StateOffline, StoppedManually: true}
	for name, c := range map[string]struct {
		setup   func(b *bench)
		actions string
		byHand  string
	}{
		"where the group is owned": {func(b *bench) { b.set("disk", online); b.set("tomcat", stopped) }, "", "tomcat"},
		"while it is restarted": {func(b *bench) {
			b.set("disk", online)
			b.set("tomcat", Resource{State: cluster.StateOnlinePending, Running: true, StoppedManually: true})
		}, "", "tomcat"},
		"on a standby":           {func(b *bench) { b.elsewhere(); b.set("log", stopped) }, "", "log"},
		"where the group is not": {func(b *bench) { b.elsewhere(); b.set("tomcat", stopped) }, "", ""},
		"of a group that is offline anyhow": {func(b *bench) {
			b.group(func(g *cluster.GroupState) { g.Offline = true })
			b.set("log", stopped)
		}, "", ""},
		"by hactl for this node":    {func(b *bench) { b.order("log", "n1", true) }, "stop log", "log"},
		"by hactl for another node": {func(b *bench) { b.order("log", "n2", true) }, "", ""},
		"by hactl for every node":   {func(b *bench) { b.order("log", "", true) }, "stop log", ""},
		"by hactl, and taken back everywhere": {func(b *bench) { b.order("log", "n1", true); b.order("log", "", false) },
			"", ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.all(Resource{State: cluster.StateOffline, Action: ActStart}) // nothing is to be asked of the others
			c.setup(b)
			plan := PlanGroups(b.p, b.s, b.l, b.now)
			var did []string
			for _, a := range plan.Actions {
				did = append(did, string(a.Kind)+" "+a.Resource)
			}
			if got := strings.Join(did, ", "); got != c.actions {
				t.Errorf("actions: got %q, want %q", got, c.actions)
			}
			if got := plan.Report.Groups["web"].StoppedManually; got != c.byHand {
				t.Errorf("reported by hand: got %q, want %q", got, c.byHand)
			}
		})
	}
}

func (b *bench) order(resource, node string, offline bool) {
	b.s, _ = b.s.Apply(cluster.Proposal{
		Command: cluster.SetGroupAdmin{Group: "web", Resource: resource, Node: node, Offline: offline},
	})
}
