package reporting

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/scheduler"
)

// fixture builds the input of one call to Decide.
type fixture struct {
	state cluster.State
	view  scheduler.View
	now   time.Time
}

// newFixture returns a cluster with the reachable members n1, n2 and n3 and the witness w. n3 has led for an
// hour. The unowned group web has a service and a VIP.
func newFixture(t *testing.T) *fixture {
	t.Helper()
	fx := &fixture{now: clustertest.Boot.Add(time.Hour)}
	service := clustertest.Resource("tomcat")
	ip := clustertest.Resource("ip")
	ip.Address, ip.DependsOn = true, &cluster.Dependency{Name: "tomcat"}
	p := cluster.Policy{SuspectAfter: 600 * time.Millisecond, GroupWaitDelay: 2 * time.Minute,
		Groups: []cluster.GroupPolicy{clustertest.Group("web", service, ip)}}
	fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{Command: cluster.InitCluster{ID: "id", Cluster: "c"}})
	fx.view = scheduler.View{Self: "n3", LeaderSince: clustertest.Boot, Wall: clustertest.Wall, Nodes: map[string]scheduler.Node{}}
	for _, n := range []string{"n1", "n2", "n3", "w"} {
		role := cluster.RoleMember
		if n == "w" {
			role = cluster.RoleWitness
		}
		fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{
			Command: cluster.UpsertNode{Node: n, Info: &cluster.NodeState{ID: n, Role: role}},
		})
		fx.editNode(n, func(n *cluster.NodeState) { n.Joined = clustertest.Wall.Add(-time.Hour) })
		fx.view.Nodes[n] = scheduler.Node{LastSeen: fx.now, Report: cluster.Report{Groups: map[string]cluster.GroupReport{}}}
	}
	fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{
		Command: cluster.ApplyConfig{Policy: &p},
		Reason:  cluster.Reason{Rule: cluster.RuleConfig},
	})
	fx.state = fx.state.SetVoters(lease.Voters{Index: 1, Names: []string{"n1", "n3", "w"}})
	return fx
}

func (fx *fixture) editPolicy(f func(g *cluster.GroupPolicy)) { f(&fx.state.Policy.Groups[0]) }

func (fx *fixture) editGroup(f func(g *cluster.GroupState)) {
	g := fx.state.Groups["web"]
	f(&g)
	fx.state.Groups["web"] = g
}

func (fx *fixture) editNode(n string, f func(*cluster.NodeState)) {
	x := fx.state.Nodes[n]
	f(&x)
	fx.state.Nodes[n] = x
}

func (fx *fixture) setSilent(n string, d time.Duration) {
	x := fx.view.Nodes[n]
	x.LastSeen = fx.now.Add(-d)
	fx.view.Nodes[n] = x
}

// report sets a node's report. It is up to date, and the hot service of a ready node is online unless r says otherwise.
func (fx *fixture) report(n string, r cluster.GroupReport) {
	if gs := fx.state.Groups["web"]; gs.Owner == n {
		r.Epoch = gs.Epoch
	}
	r.RestartOrder = fx.state.Groups["web"].RestartOrder.Number
	if r.Ready && r.Resources == nil && fx.state.Policy.Groups[0].HasHotStandby() {
		r.Resources = map[string]cluster.ResourceReport{"tomcat": upResource}
	}
	fx.view.Nodes[n].Report.Groups["web"] = r
}

// ownedByN1 makes n1 the healthy owner at epoch 1.
func (fx *fixture) ownedByN1() {
	fx.editGroup(func(g *cluster.GroupState) {
		g.Phase, g.Owner, g.Epoch, g.Since = cluster.PhaseOwned, "n1", 1, clustertest.Wall
	})
	fx.report("n1", cluster.GroupReport{Holding: true})
}

func (fx *fixture) makeHot(ready ...string) {
	fx.editPolicy(func(g *cluster.GroupPolicy) {
		g.Standby, g.Resources[0].RunOn, g.Resources[0].RestartAction = cluster.StandbyHot, cluster.RunOnEveryNode,
			cluster.RestartFailoverFirst
	})
	for _, n := range ready {
		fx.report(n, cluster.GroupReport{Ready: true})
	}
}

func (fx *fixture) decide() scheduler.Decision {
	decision := scheduler.DecideAndReport(fx.state.Policy, fx.state, fx.view, fx.now, Report)
	fx.view.Timers = decision.Timers
	return decision
}
