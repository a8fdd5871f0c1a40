package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/lease"
)

// fixture builds the input of one call to Decide.
type fixture struct {
	state cluster.State
	view  View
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
	fx.view = View{Self: "n3", LeaderSince: clustertest.Boot, Wall: clustertest.Wall, Nodes: map[string]Node{}}
	for _, n := range []string{"n1", "n2", "n3", "w"} {
		role := cluster.RoleMember
		if n == "w" {
			role = cluster.RoleWitness
		}
		fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{
			Command: cluster.UpsertNode{Node: n, Info: &cluster.NodeState{ID: n, Role: role}},
		})
		fx.editNode(n, func(n *cluster.NodeState) { n.Joined = clustertest.Wall.Add(-time.Hour) })
		fx.view.Nodes[n] = Node{LastSeen: fx.now, Report: cluster.Report{Groups: map[string]cluster.GroupReport{}}}
	}
	fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{
		Command: cluster.ApplyConfig{Policy: &p},
		Reason:  cluster.Reason{Rule: cluster.RuleConfig},
	})
	fx.state = fx.state.SetVoters(lease.Voters{Index: 1, Names: []string{"n1", "n3", "w"}})
	fx.view.IsPreview = true // A confirmation needs several decisions. See confirmation_test.go.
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

// setTimer makes the leader believe that a condition has held on n1 for a duration.
func (fx *fixture) setTimer(condition timerCondition, d time.Duration) {
	timer := Timer{condition: condition, group: "web", node: "n1", epoch: fx.state.Groups["web"].Epoch}
	fx.view.Timers = map[Timer]time.Time{timer: fx.now.Add(-d)}
}

// backOff makes the service dead on n1, with the failover budget used up and the latest of some retries at a time.
func (fx *fixture) backOff(retries int, at time.Time) {
	fx.ownedByN1()
	fx.reportFault(exhaustedResource)
	fx.editGroup(func(g *cluster.GroupState) {
		g.Failovers = []time.Time{clustertest.Wall, clustertest.Wall}
		g.Recovery = cluster.Recovery{Since: clustertest.Wall.Add(-time.Hour), StepAt: at, Retries: retries}
	})
	fx.failedOn("n2", clustertest.Wall.Add(-time.Minute))
	fx.failedOn("n3", clustertest.Wall.Add(-2*time.Minute))
}

// ownedByN1 makes n1 the healthy owner at epoch 1.
func (fx *fixture) ownedByN1() {
	fx.editGroup(func(g *cluster.GroupState) {
		g.Phase, g.Owner, g.Epoch, g.Since = cluster.PhaseOwned, "n1", 1, clustertest.Wall
	})
	fx.report("n1", cluster.GroupReport{Holding: true})
}

func (fx *fixture) releasing(to string) {
	fx.ownedByN1()
	fx.editGroup(func(g *cluster.GroupState) {
		g.Phase, g.MoveTo, g.Why.Rule = cluster.PhaseReleasing, to, cluster.RuleMove
	})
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

// firstStart makes the hot service start on its owner n1 while it is ready on n2.
func (fx *fixture) firstStart() {
	fx.ownedByN1()
	fx.makeHot("n2")
	fx.setTimer(timerStarting, slowStartDelay)
	fx.report("n1", cluster.GroupReport{Holding: true,
		Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateOnlinePending,
			Health: cluster.HealthStarting}}})
}

var (
	restartingResource = cluster.ResourceReport{State: cluster.StateFailed, HasWorked: true, Restart: cluster.RestartPending}
	exhaustedResource  = cluster.ResourceReport{State: cluster.StateFailed, HasWorked: true, Restart: cluster.RestartExhausted, Restarts: 1}
	ineligibleResource = cluster.ResourceReport{State: cluster.StateFailed, Restart: cluster.RestartIneligible, Ineligible: "masked"}
	suspectResource    = cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthHealthy, SuspectProbes: []string{"http"}}
)

// reportFault sets the owner's report on its service. A hot service has no restart limit.
func (fx *fixture) reportFault(tomcat cluster.ResourceReport) {
	if tomcat.Restart == cluster.RestartExhausted && fx.state.Policy.Groups[0].HasHotStandby() {
		tomcat.Restart = cluster.RestartPending
	}
	fx.report(fx.state.Groups["web"].Owner, cluster.GroupReport{Holding: true, Resources: map[string]cluster.ResourceReport{"tomcat": tomcat}})
}

func (fx *fixture) failedOn(node string, at time.Time) {
	fx.editGroup(func(g *cluster.GroupState) {
		g.Recovery = g.Recovery.WithFailure(node, cluster.Failure{Kind: cluster.FailedStopped, Resource: "tomcat", At: at,
			BootID: fx.view.Nodes[node].Report.BootID})
	})
}

func (fx *fixture) booted(n string, is bool) {
	x := fx.view.Nodes[n]
	x.Report.RecentlyBooted = is
	fx.view.Nodes[n] = x
}

// afterPowerFailure simulates the cluster one minute after all nodes have booted. n1 owned the group before.
func (fx *fixture) afterPowerFailure(preferred ...string) {
	fx.ownedByN1()
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.PreferredOwners = preferred })
	fx.view.LeaderSince = fx.now.Add(-time.Minute)
	for n := range fx.view.Nodes {
		fx.booted(n, true)
	}
}

// setInitializing makes a node report like an agent that has just started.
func (fx *fixture) setInitializing(n string) {
	fx.report(
		n, cluster.GroupReport{Resources: map[string]cluster.ResourceReport{
			"tomcat": {State: cluster.StateInitializing}}})
}

// prefersN2 makes n1 own a group that fails back to n2.
func (fx *fixture) prefersN2() {
	fx.ownedByN1()
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.AutoFailback, g.PreferredOwners = true, []string{"n2"} })
}

func (fx *fixture) decide() Decision {
	fillExpired(&fx.view, fx.state, fx.now)
	return decideAsLeader(fx.state.Policy, fx.state, fx.view, fx.now)
}

// formatCommands formats the commands that concern a group.
func formatCommands(d Decision) string {
	var out []string
	for _, c := range d.Commands {
		if c.Group() != "" && c.Kind() != cluster.CmdRecovery {
			out = append(out, strings.Replace(formatCommand(c), " web", "", 1)+" by "+string(c.Reason.Rule))
		}
	}
	return strings.Join(out, "; ")
}

// noCarrier is the reason that a node reports when the VIP's interface has no carrier.
var noCarrier = obstacle("ip", "interface eth0 has no carrier")

// TestDecide has at least one case for each placement rule.
func TestDecide(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(fx *fixture)
		want string // commands about the group
		note string // part of a note
	}{
		"unowned group is assigned": {func(fx *fixture) {}, "assign n1 epoch 0 by start", ""},
		"offline group is not assigned": {func(fx *fixture) { fx.editGroup(func(g *cluster.GroupState) { g.Offline = true }) }, "",
			""},
		"no possible owner": {
			func(fx *fixture) { fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"w"} }) },
			"", "no-eligible-node"},
		"cold start waits for the preferred owner": {
			func(fx *fixture) { fx.afterPowerFailure("n1"); delete(fx.view.Nodes, "n1") }, "", "wait-preferred-owner(duration=1m0s group=web)[node-never-seen(node=n1)]"},
		"cold start waits for an initializing preferred owner": {func(fx *fixture) {
			fx.afterPowerFailure("n2")
			delete(fx.view.Nodes, "n1")
			fx.setInitializing("n2")
		}, "",
			"wait-preferred-owner(duration=1m0s group=web)[node-is-initializing(node=n2)]"},
		"cold start does not wait for an owner that was up": {func(fx *fixture) { fx.afterPowerFailure("n1"); fx.setSilent("n1", time.Minute) },
			"takeover n2 epoch 1 by node-lost", ""},
		"cold start does not wait for a paused node": {func(fx *fixture) {
			fx.afterPowerFailure("n1")
			delete(fx.view.Nodes, "n1")
			fx.editNode("n1", func(n *cluster.NodeState) { n.Admin = cluster.AdminPaused })
		}, "takeover n2 epoch 1 by start", ""},
		"cold start does not wait for an ineligible node": {func(fx *fixture) {
			fx.afterPowerFailure("n2")
			delete(fx.view.Nodes, "n1")
			fx.report("n2", cluster.GroupReport{Ineligible: noCarrier})
		}, "takeover n3 epoch 1 by start", ""},
		"cold start waits for a preferred node that was not the owner": {func(fx *fixture) {
			fx.afterPowerFailure("n2")
			delete(fx.view.Nodes, "n1")
			delete(fx.view.Nodes, "n2")
		}, "", "wait-preferred-owner(duration=1m0s group=web)[node-never-seen(node=n2)]"},
		"cold start without a preferred owner": {func(fx *fixture) { fx.afterPowerFailure(); delete(fx.view.Nodes, "n1") },
			"takeover n2 epoch 1 by start", ""},
		"cold start with the preferred owner up": {func(fx *fixture) { fx.afterPowerFailure("n2"); delete(fx.view.Nodes, "n1") },
			"takeover n2 epoch 1 by start", ""},
		"no cold start if one node kept running": {func(fx *fixture) {
			fx.afterPowerFailure("n1")
			delete(fx.view.Nodes, "n1")
			fx.booted("w", false)
		}, "takeover n2 epoch 1 by node-lost", ""},
		"cold start waits at most group_wait_delay": {func(fx *fixture) {
			fx.afterPowerFailure("n1")
			delete(fx.view.Nodes, "n1")
			fx.view.LeaderSince = fx.now.Add(-2 * time.Minute)
		}, "takeover n2 epoch 1 by start", ""},
		"healthy owner keeps its group": {(*fixture).ownedByN1, "", ""},
		"no takeover before the lease expires": {
			func(fx *fixture) { fx.ownedByN1(); fx.setSilent("n1", testWait-1) }, "", ""},
		"takeover when a majority reports expiry": {func(fx *fixture) { fx.ownedByN1(); fx.setSilent("n1", testWait) },
			"takeover n2 epoch 1 by node-lost", ""},
		"no takeover when one voter reports expiry": {
			func(fx *fixture) { fx.ownedByN1(); fx.setSilent("n1", testWait); fx.setSilent("w", testWait) }, "", ""},
		"offline group of a lost owner becomes unowned": {func(fx *fixture) {
			fx.ownedByN1()
			fx.setSilent("n1", testWait)
			fx.editGroup(func(g *cluster.GroupState) { g.Offline = true })
		}, "takeover epoch 1 by offline", ""},
		"lost owner keeps the group without a successor": {func(fx *fixture) {
			fx.ownedByN1()
			fx.setSilent("n1", testWait)
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, "", "no-other-node"},
		"fault of an unreachable owner is ignored": {
			func(fx *fixture) {
				fx.ownedByN1()
				fx.setSilent("n1", 700*time.Millisecond)
				fx.reportFault(exhaustedResource)
			}, "", ""},
		"offline group is released without a target": {
			func(fx *fixture) { fx.ownedByN1(); fx.editGroup(func(g *cluster.GroupState) { g.Offline = true }) },
			"release epoch 1 by offline", ""},

		"VIP in use by the owner is no conflict": {func(fx *fixture) {
			fx.ownedByN1()
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1", "n2"} })
			fx.report("n1", cluster.GroupReport{Holding: true,
				Resources: map[string]cluster.ResourceReport{"ip": {State: cluster.StateOnline}}})
			fx.report("n2", cluster.GroupReport{Ineligible: obstacle("ip", "in use by n1"), VIPInUse: true})
			fx.editNode("n1", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
		}, "release n2 epoch 1 by drain", ""},
		"VIP in use by another machine is a conflict": {func(fx *fixture) {
			fx.ownedByN1()
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1", "n2"} })
			fx.report("n1", cluster.GroupReport{Holding: true,
				Resources: map[string]cluster.ResourceReport{"ip": {State: cluster.StateFailed}}})
			fx.report("n2", cluster.GroupReport{Ineligible: obstacle("ip", "in use by a stranger"),
				VIPInUse: true})
			fx.editNode("n1", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
		}, "", "in use by a stranger"},
		"drained owner releases": {func(fx *fixture) {
			fx.ownedByN1()
			fx.editNode("n1", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
		}, "release n2 epoch 1 by drain", ""},
		"drained owner keeps the group without a target": {func(fx *fixture) {
			fx.ownedByN1()
			fx.editNode("n1", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, "", "no-other-node"},
		"paused owner keeps its group": {func(fx *fixture) {
			fx.ownedByN1()
			fx.editNode("n1", func(n *cluster.NodeState) { n.Admin = cluster.AdminPaused })
		}, "", ""},
		"stopping agent releases": {func(fx *fixture) {
			fx.ownedByN1()
			v := fx.view.Nodes["n1"]
			v.Report.Leaving = true
			fx.view.Nodes["n1"] = v
		}, "release n2 epoch 1 by node-leaving", ""},
		"stopping agent releases without a target": {func(fx *fixture) {
			fx.ownedByN1()
			v := fx.view.Nodes["n1"]
			v.Report.Leaving = true
			fx.view.Nodes["n1"] = v
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, "release epoch 1 by node-leaving", ""},
		"owner removed from possible_owners releases": {
			func(fx *fixture) {
				fx.ownedByN1()
				fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n3"} })
			},
			"release n3 epoch 1 by not-possible-owner", ""},

		"failing resource is restarted in place": {
			func(fx *fixture) { fx.ownedByN1(); fx.reportFault(restartingResource) }, "", ""},
		"failover when restarts are exhausted": {func(fx *fixture) { fx.ownedByN1(); fx.reportFault(exhaustedResource) },
			"release n2 epoch 1 (counted) by failover", ""},
		"failover-first moves to a ready standby uncounted": {
			func(fx *fixture) { fx.ownedByN1(); fx.makeHot("n3"); fx.reportFault(restartingResource) },
			"release n3 epoch 1 by failover", ""},
		"failover-first restarts without a ready standby": {
			func(fx *fixture) { fx.ownedByN1(); fx.makeHot(); fx.reportFault(restartingResource) }, "", "wait-restart("},
		"hot service does not move to a node where it is down": {
			func(fx *fixture) { fx.ownedByN1(); fx.makeHot(); fx.reportFault(exhaustedResource) }, "", "wait-restart("},
		"budget does not limit a move to a ready standby": {func(fx *fixture) {
			fx.ownedByN1()
			fx.makeHot("n3")
			fx.reportFault(restartingResource)
			fx.editGroup(func(g *cluster.GroupState) { g.Failovers = []time.Time{clustertest.Wall, clustertest.Wall} })
		}, "release n3 epoch 1 by failover", ""},
		"failover_threshold 0 forbids a move to a ready standby": {func(fx *fixture) {
			fx.ownedByN1()
			fx.makeHot("n3")
			fx.reportFault(restartingResource)
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.FailoverThreshold = 0 })
		}, "", "wait-restart("},
		"unhealthy owner keeps the group without a better node": {
			func(fx *fixture) { fx.ownedByN1(); fx.makeHot(); fx.reportFault(erroringResource) }, "", "wait-owner-restart"},
		"unhealthy owner keeps the group if the standby is failing": {func(fx *fixture) {
			fx.ownedByN1()
			fx.makeHot("n2")
			fx.report("n2", cluster.GroupReport{Ready: true,
				Resources: map[string]cluster.ResourceReport{"tomcat": suspectResource}})
			fx.reportFault(erroringResource)
		}, "", "wait-shared-cause"},
		"unhealthy owner fails over to a ready standby": {
			func(fx *fixture) { fx.ownedByN1(); fx.makeHot("n2"); fx.reportFault(erroringResource) },
			"release n2 epoch 1 by failover", ""},
		"unhealthy owner does not fail over to a cold standby": {
			func(fx *fixture) { fx.ownedByN1(); fx.reportFault(erroringResource) }, "", "wait-failover"},
		"ineligible owner fails over": {func(fx *fixture) { fx.ownedByN1(); fx.reportFault(ineligibleResource) },
			"release n2 epoch 1 by failover", ""},
		"group waits if all nodes are ineligible": {func(fx *fixture) {
			fx.ownedByN1()
			fx.reportFault(ineligibleResource)
			fx.report("n2", cluster.GroupReport{Ineligible: noCarrier})
			fx.report("n3", cluster.GroupReport{Ineligible: noCarrier})
		}, "", "wait-ineligible-owner"},
		"restart_action restart never moves": {func(fx *fixture) {
			fx.ownedByN1()
			fx.reportFault(exhaustedResource)
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.Resources[0].RestartAction = cluster.RestartOnly })
		}, "restart n1 epoch 1 by restart", ""},
		"default threshold for three members is two": {func(fx *fixture) {
			fx.ownedByN1()
			fx.reportFault(exhaustedResource)
			fx.editGroup(func(g *cluster.GroupState) { g.Failovers = []time.Time{clustertest.Wall} })
		}, "release n2 epoch 1 (counted) by failover", ""},
		"the backoff begins at the threshold":       {func(fx *fixture) { fx.backOff(0, clustertest.Wall) }, "", "wait-retry(at=2026-05-04T12:00:01Z"},
		"the backoff doubles":                       {func(fx *fixture) { fx.backOff(5, clustertest.Wall) }, "", "wait-retry(at=2026-05-04T12:00:32Z"},
		"three nodes are tried within five minutes": {func(fx *fixture) { fx.backOff(1000, clustertest.Wall) }, "", "wait-retry(at=2026-05-04T12:01:40Z"},
		"the node that was tried longest ago is next": {func(fx *fixture) { fx.backOff(1, clustertest.Wall.Add(-2*time.Second)) },
			"release n3 epoch 1 (counted) by failover", ""},
		"a step in the future counts as now": {func(fx *fixture) { fx.backOff(9, clustertest.Wall.Add(time.Hour)) },
			"", "wait-retry(at=2026-05-04T12:01:40Z"},
		"the backoff does not delay a move to a ready standby": {func(fx *fixture) { fx.backOff(9, clustertest.Wall); fx.makeHot("n2") },
			"release n2 epoch 1 by failover", ""},
		"the backoff does not delay an attempt after a reboot": {func(fx *fixture) {
			fx.backOff(9, clustertest.Wall)
			n := fx.view.Nodes["n2"]
			n.Report.BootID = "another"
			fx.view.Nodes["n2"] = n
		}, "release n2 epoch 1 by failover", ""},
		"old failovers leave the window": {func(fx *fixture) {
			fx.ownedByN1()
			fx.reportFault(exhaustedResource)
			fx.editGroup(func(g *cluster.GroupState) {
				g.Failovers = []time.Time{clustertest.Wall.Add(-6 * time.Hour), clustertest.Wall}
			})
		}, "release n2 epoch 1 (counted) by failover", ""},
		"failover skips a node without a carrier": {func(fx *fixture) {
			fx.ownedByN1()
			fx.reportFault(exhaustedResource)
			fx.report("n2", cluster.GroupReport{Ineligible: noCarrier})
		}, "release n3 epoch 1 (counted) by failover", ""},
		"no failover if no standby has a carrier": {func(fx *fixture) {
			fx.ownedByN1()
			fx.makeHot("n2", "n3")
			fx.reportFault(exhaustedResource)
			fx.report("n2", cluster.GroupReport{Ready: true, Ineligible: noCarrier})
			fx.report("n3", cluster.GroupReport{Ready: true, Ineligible: noCarrier})
		}, "", "wait-restart("},
		"unowned group waits for a carrier": {func(fx *fixture) {
			for _, n := range []string{"n1", "n2", "n3"} {
				fx.report(n, cluster.GroupReport{Ineligible: noCarrier})
			}
		}, "", "node-cannot-start-resource"},
		"group of a lost owner waits for a carrier": {func(fx *fixture) {
			fx.ownedByN1()
			fx.setSilent("n1", testWait)
			fx.report("n2", cluster.GroupReport{Ineligible: noCarrier})
			fx.report("n3", cluster.GroupReport{Ineligible: noCarrier})
		}, "", "node-cannot-start-resource"},
		"owner without a carrier keeps the group until it reports a fault": {func(fx *fixture) {
			fx.ownedByN1()
			fx.report("n1", cluster.GroupReport{Holding: true, Ineligible: noCarrier})
		}, "", ""},
		"failover_threshold 0 never moves": {func(fx *fixture) {
			fx.ownedByN1()
			fx.reportFault(exhaustedResource)
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.FailoverThreshold = 0 })
		}, "restart n1 epoch 1 by restart", ""},
		"no target is left": {func(fx *fixture) {
			fx.ownedByN1()
			fx.reportFault(exhaustedResource)
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, "restart n1 epoch 1 by restart", ""},
		"retries are disabled": {func(fx *fixture) {
			fx.ownedByN1()
			fx.reportFault(exhaustedResource)
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.FailoverThreshold, g.RetryPeriod = 0, 0 })
		}, "", "wait-turned-off"},
		"failovers in the future are ignored": {func(fx *fixture) {
			fx.ownedByN1()
			fx.reportFault(exhaustedResource)
			fx.editGroup(func(g *cluster.GroupState) {
				g.Failovers = []time.Time{clustertest.Wall.Add(time.Hour), clustertest.Wall.Add(365 * 24 * time.Hour)}
			})
		}, "release n2 epoch 1 (counted) by failover", ""},

		"failback to the preferred owner": {func(fx *fixture) {
			fx.ownedByN1()
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.AutoFailback, g.PreferredOwners = true, []string{"n3", "n1"} })
		}, "release n3 epoch 1 by failback", ""},
		"failback is off by default": {func(fx *fixture) {
			fx.ownedByN1()
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{"n3", "n1"} })
		}, "", ""},
		"no failback to a less preferred node": {func(fx *fixture) {
			fx.ownedByN1()
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.AutoFailback, g.PreferredOwners = true, []string{"n1", "n3"} })
		}, "", ""},
		"failback waits for its window": {func(fx *fixture) {
			fx.ownedByN1()
			fx.editPolicy(func(g *cluster.GroupPolicy) {
				g.AutoFailback, g.PreferredOwners, g.FailbackFrom, g.FailbackTo = true, []string{"n3"}, 22, 4
			})
		}, "", "wait-failback-window(from_hour=22 group=web to=n3 to_hour=4)"},
		"failback in its window": {func(fx *fixture) {
			fx.ownedByN1()
			fx.editPolicy(func(g *cluster.GroupPolicy) {
				g.AutoFailback, g.PreferredOwners, g.FailbackFrom, g.FailbackTo = true, []string{"n3"}, 12, 13
			})
		}, "release n3 epoch 1 by failback", ""},
		"failback skips a paused node": {func(fx *fixture) {
			fx.ownedByN1()
			fx.editNode("n3", func(n *cluster.NodeState) { n.Admin = cluster.AdminPaused })
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.AutoFailback, g.PreferredOwners = true, []string{"n3", "n2"} })
		}, "release n2 epoch 1 by failback", ""},
		"failback waits for a hot standby": {func(fx *fixture) {
			fx.ownedByN1()
			fx.makeHot()
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.AutoFailback, g.PreferredOwners = true, []string{"n3"} })
		}, "", ""},

		"no failback after a recent failure": {
			func(fx *fixture) { fx.prefersN2(); fx.failedOn("n2", clustertest.Wall.Add(-time.Minute)) }, "", ""},
		"no failback to a node with old settings": {
			func(fx *fixture) { fx.prefersN2(); fx.report("n2", cluster.GroupReport{StaleConfig: true}) }, "", ""},
		"no failback to a node with a failing disk": {func(fx *fixture) {
			fx.prefersN2()
			n := fx.view.Nodes["n2"]
			n.Report.DiskFailing = true
			fx.view.Nodes["n2"] = n
		}, "", ""},
		"no failback to an initializing node": {func(fx *fixture) { fx.prefersN2(); fx.setInitializing("n2") }, "", ""},
		"no failback into an anti-affinity conflict": {func(fx *fixture) {
			fx.prefersN2()
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.AntiAffinity = []string{"x"} })
			fx.addOtherGroup("n2", "x")
		}, "", ""},
		"failback if both nodes have an anti-affinity conflict": {func(fx *fixture) {
			fx.prefersN2()
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.AntiAffinity = []string{"x"} })
			fx.addOtherGroup("n2", "x")
			fx.state.Policy.Groups = append(fx.state.Policy.Groups, clustertest.Group("yyy", clustertest.Resource("y")))
			fx.state.Policy.Groups[2].AntiAffinity = []string{"x"}
			fx.state.Groups["yyy"] = cluster.GroupState{Phase: cluster.PhaseOwned, Owner: "n1", Epoch: 1}
		}, "release n2 epoch 1 by failback", ""},
		"no failback after a manual move": {func(fx *fixture) {
			fx.prefersN2()
			fx.editGroup(func(g *cluster.GroupState) { g.MovedManually = true })
		}, "",
			"wait-moved-manually(group=web owner=n1 to=n2)"},
		"new leader waits for a heartbeat of the target": {func(fx *fixture) {
			fx.releasing("n2")
			fx.report("n1", cluster.GroupReport{Released: 1})
			delete(fx.view.Nodes, "n2")
			fx.view.LeaderSince = fx.now.Add(-500 * time.Millisecond)
		}, "", ""},
		"new leader stops waiting for the target": {func(fx *fixture) {
			fx.releasing("n2")
			fx.report("n1", cluster.GroupReport{Released: 1})
			delete(fx.view.Nodes, "n2")
			fx.view.LeaderSince = fx.now.Add(-600 * time.Millisecond)
		}, "released n1 epoch 1 by move", ""},
		"release waits for the report of the owner": {func(fx *fixture) { fx.releasing("n2") }, "", ""},
		"blocked release needs an administrator": {func(fx *fixture) {
			fx.releasing("n2")
			fx.report("n1", cluster.GroupReport{Holding: true, Blocked: obstacle("tomcat", "stuck")})
		}, "", "wait-blocked-stop"},
		"released group goes to its target": {func(fx *fixture) {
			fx.releasing("n3")
			fx.report("n1", cluster.GroupReport{Released: 1})
		}, "released n3 epoch 1 by move", ""},
		"release of an older epoch is ignored": {func(fx *fixture) {
			fx.releasing("n3")
			fx.editGroup(func(g *cluster.GroupState) { g.Epoch = 2 })
			fx.report("n1", cluster.GroupReport{Released: 1})
		}, "", ""},
		"released group avoids an unreachable target": {func(fx *fixture) {
			fx.releasing("n3")
			fx.report("n1", cluster.GroupReport{Released: 1})
			fx.setSilent("n3", time.Minute)
		}, "released n1 epoch 1 by move", ""},
		"released group avoids a removed target": {func(fx *fixture) {
			fx.releasing("n9")
			fx.view.Nodes["n9"] = Node{LastSeen: fx.now}
			fx.report("n1", cluster.GroupReport{Released: 1})
		}, "released n1 epoch 1 by move", ""},
		"move during the first start is no failover": {func(fx *fixture) {
			fx.firstStart()
			fx.editGroup(func(g *cluster.GroupState) { g.Trigger = cluster.TriggerStart })
		}, "release n2 epoch 1 by start", ""},
		"move during a cold start is no failover": {func(fx *fixture) {
			fx.firstStart()
			for n := range fx.view.Nodes {
				fx.booted(n, true)
			}
		}, "release n2 epoch 1 by start", ""},
		"move during a later start is a failover": {func(fx *fixture) {
			fx.firstStart()
		}, "release n2 epoch 1 by failover", ""},
		"move of an adopted service is a failover": {func(fx *fixture) {
			fx.firstStart()
			fx.editGroup(func(g *cluster.GroupState) { g.Trigger = cluster.TriggerStart })
			fx.view.Nodes["n1"].Report.Groups["web"].Resources["tomcat"] = cluster.ResourceReport{
				State: cluster.StateUnknown, Health: cluster.HealthStarting, FailedProbes: []string{"http"}}
		}, "release n2 epoch 1 by failover", ""},
		"move during an early restart is a failover": {func(fx *fixture) {
			fx.firstStart()
			fx.editGroup(func(g *cluster.GroupState) { g.Trigger = cluster.TriggerStart })
			fx.view.Nodes["n1"].Report.Groups["web"].Resources["tomcat"] = cluster.ResourceReport{
				State: cluster.StateOnlinePending, Health: cluster.HealthStarting, Restarts: 1}
		}, "release n2 epoch 1 by failover", ""},
		"missing owner in a cold start is no node loss": {func(fx *fixture) {
			fx.afterPowerFailure()
			delete(fx.view.Nodes, "n1")
		}, "takeover n2 epoch 1 by start", ""},
		"released offline group becomes unowned": {func(fx *fixture) {
			fx.releasing("")
			fx.report("n1", cluster.GroupReport{Released: 1})
			fx.editGroup(func(g *cluster.GroupState) { g.Offline = true })
		}, "released epoch 1 by move", ""},
		"releasing owner is unreachable with a valid lease": {
			func(fx *fixture) { fx.releasing("n2"); fx.setSilent("n1", testWait-1) }, "", ""},
		"releasing owner is lost": {
			func(fx *fixture) { fx.releasing("n2"); fx.setSilent("n1", testWait) }, "takeover n2 epoch 1 by node-lost", ""},
		"reported release takes precedence over a takeover": {func(fx *fixture) {
			fx.releasing("n2")
			fx.setSilent("n1", time.Hour)
			fx.report("n1", cluster.GroupReport{Released: 1})
		}, "released n2 epoch 1 by move", ""},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFixture(t)
			c.set(fx)
			d := fx.decide()
			if got := formatCommands(d); got != c.want {
				t.Errorf("got %q, want %q; notes %v", got, c.want, d.Notes)
			}
			if notes := formatNotes(d.Notes); c.note == "" && notes != "" || !strings.Contains(notes, c.note) {
				t.Errorf("notes %q, want %q", notes, c.note)
			}
			for _, cmd := range d.Commands {
				isExplained := cmd.Reason.Rule != "" || cmd.Kind() == cluster.CmdIncident || cmd.Kind() == cluster.CmdRecovery
				if !isExplained || cmd.By != "n3" || !cmd.At.Equal(clustertest.Wall) {
					t.Errorf("unexplained: %+v", cmd)
				}
				if _, res := fx.state.Apply(cmd); !res.Applied {
					t.Errorf("%s would not be applied: %+v", cmd.Kind(), res)
				}
			}
		})
	}
}

func TestDecisionWakeTime(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(fx *fixture)
		want time.Duration // from now
	}{
		"when a node is to be called lost": {func(fx *fixture) { fx.setSilent("n2", time.Second) }, 200 * time.Millisecond},
		"when the next attempt is due":     {func(fx *fixture) { fx.backOff(0, clustertest.Wall.Add(-700*time.Millisecond)) }, 300 * time.Millisecond},
	} {
		fx := newFixture(t)
		c.set(fx)
		if got := fx.decide().Wake.Sub(fx.now); got != c.want {
			t.Errorf("%s: wakes after %v, want %v", name, got, c.want)
		}
	}
}

func TestFirstStartWaitsForPreferredOwner(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(fx *fixture)
		want string
	}{
		"while it is not there": {func(fx *fixture) {}, ""},
		"not when it is there": {func(fx *fixture) { fx.view.Nodes["n2"] = Node{LastSeen: fx.now} },
			"assign n2 epoch 0 by start"},
		"not for ever": {func(fx *fixture) { fx.view.LeaderSince = fx.now.Add(-2 * time.Minute) }, "assign n1 epoch 0 by start"},
		"not when it ran before": {func(fx *fixture) { fx.editGroup(func(g *cluster.GroupState) { g.Epoch = 1 }) },
			"assign n1 epoch 1 by start"},
		"not when it is no member": {func(fx *fixture) {
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{"n9"} })
		}, "assign n1 epoch 0 by start"},
		"not when the administrator starts it": {func(fx *fixture) {
			fx.editGroup(func(g *cluster.GroupState) { g.Trigger = cluster.TriggerOnline })
		}, "assign n1 epoch 0 by start"},
	} {
		fx := newFixture(t)
		fx.view.LeaderSince = fx.now.Add(-time.Second)
		fx.editPolicy(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{"n2"} })
		delete(fx.view.Nodes, "n2")
		c.set(fx)
		if got := formatCommands(fx.decide()); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// The last owner has the data, the saved sessions and the files that were edited while the group was offline.
func TestGroupComesOnlineWhereItWasTakenOffline(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(*fixture)
		want string
	}{
		"although another node is preferred": {func(*fixture) {}, "assign n2 epoch 1 by start"},
		"if it was requested before the stop had finished": {func(fx *fixture) {
			fx.editGroup(func(g *cluster.GroupState) { g.Trigger = cluster.TriggerOffline })
		}, "assign n2 epoch 1 by start"},
		"not on a drained node": {func(fx *fixture) {
			fx.editNode("n2", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
		}, "assign n1 epoch 1 by start"},
		"not on a node that is away": {func(fx *fixture) { delete(fx.view.Nodes, "n2") }, "assign n1 epoch 1 by start"},
	} {
		fx := newFixture(t)
		fx.editPolicy(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{"n1", "n2"} })
		fx.editGroup(func(g *cluster.GroupState) { g.Epoch, g.LastOwner, g.Trigger = 1, "n2", cluster.TriggerOnline })
		c.set(fx)
		if got := formatCommands(fx.decide()); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestNodeLossAndReturnAreRecorded(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.setSilent("n2", 1200*time.Millisecond)
	fx.editNode("n3", func(n *cluster.NodeState) { n.Lost = true })
	var got []string
	for _, c := range fx.decide().Commands {
		if c.Kind() == cluster.CmdNodeSeen {
			got = append(got, c.Node()+" "+string(c.Reason.Message.Code))
		}
	}
	if want := []string{"n2 node-was-lost", "n3 node-has-returned"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	fx.setSilent("n2", 1200*time.Millisecond-1)
	if d := fx.decide(); len(d.Commands) != 1 {
		t.Errorf("a node is called lost too early: %+v", d.Commands)
	}
	// The node may still use the heartbeat interval of the previous configuration.
	fx.setSilent("n2", 1200*time.Millisecond)
	slow := fx.view.Nodes["n2"]
	slow.Report.ConfigVersion, fx.state.ConfigVersion, fx.state.ConfigAt = 1, 2, fx.view.Wall.Add(-time.Second)
	fx.view.Nodes["n2"] = slow
	if d := fx.decide(); len(d.Commands) != 1 {
		t.Errorf("a node with the timing of before is called lost: %+v", d.Commands)
	}
	fx.state.ConfigAt = fx.view.Wall.Add(-time.Minute)
	fx.setSilent("n1", testWait)
	if d := fx.decide(); d.Commands[0].Kind() != cluster.CmdTakeover {
		t.Errorf("a takeover waits behind %s", d.Commands[0].Kind())
	}
}

func TestFailbackWindow(t *testing.T) {
	for _, c := range []struct {
		hour, from, to int
		want           bool
	}{{3, -1, -1, true}, {3, 5, 5, true}, {3, 3, 4, true}, {4, 3, 4, false}, {23, 22, 4, true}, {0, 22, 4, true},
		{3, 22, 4, true}, {4, 22, 4, false}, {21, 22, 4, false}} {
		if got := isInWindow(c.hour, c.from, c.to); got != c.want {
			t.Errorf("hour %d in %d-%d: got %v", c.hour, c.from, c.to, got)
		}
	}
}

// The next owner acts on the cause that the previous owner reported.
func TestFailoverCauseReachesNextOwner(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.reportFault(ineligibleResource)
	for _, want := range []cluster.CommandKind{cluster.CmdRelease, cluster.CmdReleased} {
		d := fx.decide()
		if len(d.Commands) != 1 || d.Commands[0].Kind() != want || d.Commands[0].Reason.Cause != cluster.CauseIneligible {
			t.Fatalf("%+v, want %s and its cause", d.Commands, want)
		}
		next, res := fx.state.Apply(d.Commands[0])
		if !res.Applied || next.Groups["web"].Why.Cause != cluster.CauseIneligible {
			t.Fatalf("%+v: %+v", res, next.Groups["web"])
		}
		fx.state = next
		fx.report("n1", cluster.GroupReport{Released: 1, Ineligible: noCarrier, VIPNotHeld: true})
	}
	if fx.state.Groups["web"].VIPsWereHeld {
		t.Error("the next owner does not learn that the last one had not held the address")
	}
}

// A node reports when its carrier returns, and may be needed immediately afterward.
func TestNodeIsEligibleWhenCarrierReturns(t *testing.T) {
	fx := newFixture(t)
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1", "n2"} })
	fx.ownedByN1()
	fx.reportFault(ineligibleResource)
	fx.state = clustertest.Apply(t, fx.state, fx.decide().Commands[0])
	fx.report("n1", cluster.GroupReport{Released: 1, Ineligible: noCarrier})
	fx.state = clustertest.Apply(t, fx.state, fx.decide().Commands[0])
	fx.reportFault(exhaustedResource)
	if got := formatCommands(fx.decide()); got != "restart n2 epoch 2 by restart" {
		t.Errorf("with the cable out: %q", got)
	}
	fx.report("n1", cluster.GroupReport{Released: 1})
	fx.editGroup(func(g *cluster.GroupState) { g.Failovers = nil })
	if got := formatCommands(fx.decide()); got != "release n1 epoch 2 (counted) by failover" {
		t.Errorf("with the cable in: %q", got)
	}
}

func TestAbortedMoveIsExplained(t *testing.T) {
	fx := newFixture(t)
	fx.releasing("n2")
	fx.report("n1", cluster.GroupReport{Released: 1})
	fx.editNode("n2", func(n *cluster.NodeState) { n.Admin = cluster.AdminPaused })
	if got, want := formatMessage(fx.decide().Commands[0].Reason.Message),
		"move-abandoned(group=web owner=n1)[node-is-paused(node=n2)]"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The owner was also the leader. n3 was elected later, but had received the owner's heartbeats as a voter.
func TestTakeoverReasonIncludesSilenceBeforeElection(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.setSilent("n1", 1100*time.Millisecond)
	fx.view.LeaderSince = fx.now.Add(-700 * time.Millisecond)
	fx.view.Expired = map[string][]string{"n1": {"n3", "w"}}
	for _, c := range decideAsLeader(fx.state.Policy, fx.state, fx.view, fx.now).Commands {
		if c.Kind() != cluster.CmdTakeover {
			continue
		}
		if c.Reason.Evidence[0].Args["duration"] != "1.1s" || c.Reason.Rejected[0].Why.Args["duration"] != "1.1s" {
			t.Error(formatReason(c.Reason))
		}
		return
	}
	t.Error("nobody takes the group")
}
