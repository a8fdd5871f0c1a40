package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/cluster/clustertest"
	"hacluster/internal/lease"
)

// fixture builds the input of one call to Decide.
type scene struct {
	s   cluster.State
	v   ViewOfLeader
	now time.Time
}

// newFixture returns a cluster with the reachable members n1, n2 and n3 and the witness w. n3 has led for an
// hour. The unowned group web has a service and a VIP.
func newScene(t *testing.T) *scene {
	t.Helper()
	sc := &scene{now: clustertest.Boot.Add(time.Hour)}
	service := clustertest.Resource("tomcat")
	ip := clustertest.Resource("ip")
	ip.Address, ip.DependsOn = true, &cluster.Dependency{Name: "tomcat"}
	p := cluster.Policy{SuspectAfter: 600 * time.Millisecond, GroupWaitDelay: 2 * time.Minute,
		Groups: []cluster.GroupPolicy{clustertest.Group("web", service, ip)}}
	sc.s = clustertest.Apply(t, sc.s, cluster.Proposal{Command: cluster.InitCluster{ID: "id", Cluster: "c"}})
	sc.v = ViewOfLeader{Self: "n3", LeaderSince: clustertest.Boot, Wall: clustertest.Wall, Nodes: map[string]Node{}}
	for _, n := range []string{"n1", "n2", "n3", "w"} {
		role := cluster.RoleMember
		if n == "w" {
			role = cluster.RoleWitness
		}
		sc.s = clustertest.Apply(t, sc.s, cluster.Proposal{
			Command: cluster.UpsertNode{Node: n, Info: &cluster.NodeState{ID: n, Role: role}},
		})
		sc.node(n, func(n *cluster.NodeState) { n.Joined = clustertest.Wall.Add(-time.Hour) })
		sc.v.Nodes[n] = Node{LastSeen: sc.now, Report: cluster.Report{Groups: map[string]cluster.GroupReport{}}}
	}
	sc.s = clustertest.Apply(t, sc.s, cluster.Proposal{
		Command: cluster.ApplyConfig{Policy: &p},
		Reason:  cluster.Reason{Rule: cluster.RuleConfig},
	})
	sc.s = sc.s.SetVoters(lease.Voters{Index: 1, Names: []string{"n1", "n3", "w"}})
	return sc
}

func (sc *scene) group(f func(g *cluster.GroupPolicy)) { f(&sc.s.Policy.Groups[0]) }

func (sc *scene) state(f func(g *cluster.GroupState)) {
	g := sc.s.Groups["web"]
	f(&g)
	sc.s.Groups["web"] = g
}

func (sc *scene) node(n string, f func(*cluster.NodeState)) {
	x := sc.s.Nodes[n]
	f(&x)
	sc.s.Nodes[n] = x
}

func (sc *scene) silent(n string, d time.Duration) {
	x := sc.v.Nodes[n]
	x.LastSeen = sc.now.Add(-d)
	sc.v.Nodes[n] = x
}

func (sc *scene) report(n string, r cluster.GroupReport) { sc.v.Nodes[n].Report.Groups["web"] = r }

// ownedByN1 makes n1 the healthy owner at epoch 1.
func (sc *scene) ownedByN1() {
	sc.state(func(g *cluster.GroupState) {
		g.Phase, g.Owner, g.Epoch, g.Since = cluster.PhaseOwned, "n1", 1, clustertest.Wall
	})
	sc.report("n1", cluster.GroupReport{Holding: true})
}

func (sc *scene) releasing(to string) {
	sc.ownedByN1()
	sc.state(func(g *cluster.GroupState) {
		g.Phase, g.MoveTo, g.Why.Rule = cluster.PhaseReleasing, to, cluster.RuleMove
	})
}

func (sc *scene) hot(ready ...string) {
	sc.group(func(g *cluster.GroupPolicy) {
		g.Standby, g.Resources[0].RunOn, g.Resources[0].RestartAction = cluster.StandbyHot, cluster.RunOnEveryNode,
			cluster.RestartFailoverFirst
	})
	for _, n := range ready {
		sc.report(n, cluster.GroupReport{Ready: true})
	}
}

// firstStart makes the hot service start on its owner n1 while it is ready on n2.
func (sc *scene) firstStart() {
	sc.ownedByN1()
	sc.hot("n2")
	sc.report("n1", cluster.GroupReport{Holding: true,
		Fault: cluster.FaultUnhealthy, Resource: "tomcat", FaultyHotResource: "tomcat",
		Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateOnlinePending,
			Health: cluster.HealthStarting}}})
}

func (sc *scene) trouble(kind cluster.Fault) {
	sc.report("n1", cluster.GroupReport{Holding: true,
		Fault: kind, Resource: "tomcat", Evidence: []string{"tomcat on n1: gone"}})
}

func (sc *scene) failedOn(node string, at time.Time) {
	sc.state(func(g *cluster.GroupState) { g.FailedOn = map[string]time.Time{node: at} })
}

func (sc *scene) booted(n string, is bool) {
	x := sc.v.Nodes[n]
	x.Report.RecentlyBooted = is
	sc.v.Nodes[n] = x
}

// afterPowerFailure simulates the cluster one minute after all nodes have booted. n1 owned the group before.
func (sc *scene) darkSite(preferred ...string) {
	sc.ownedByN1()
	sc.group(func(g *cluster.GroupPolicy) { g.PreferredOwners = preferred })
	sc.v.LeaderSince = sc.now.Add(-time.Minute)
	for n := range sc.v.Nodes {
		sc.booted(n, true)
	}
}

// setInitializing makes a node report like an agent that has just started.
func (sc *scene) unreported(n string) {
	sc.report(
		n, cluster.GroupReport{Resources: map[string]cluster.ResourceReport{
			"tomcat": {State: cluster.StateInitializing}}})
}

// prefersN2 makes n1 own a group that fails back to n2.
func (sc *scene) prefersN2() {
	sc.ownedByN1()
	sc.group(func(g *cluster.GroupPolicy) { g.AutoFailback, g.PreferredOwners = true, []string{"n2"} })
}

func (sc *scene) decide() Decision {
	expire(&sc.v, sc.s, sc.now)
	return Decide(sc.s.Policy, sc.s, sc.v, sc.now)
}

// formatCommands formats the commands that concern a group.
func said(d Decision) string {
	var out []string
	for _, c := range d.Commands {
		if c.Group() != "" && c.Reason.Rule != cluster.RuleStandby { // Standby events have their own tests.
			out = append(out, strings.Replace(sayCommand(c), " web", "", 1)+" by "+string(c.Reason.Rule))
		}
	}
	return strings.Join(out, "; ")
}

// noCarrier is the reason that a node reports when the VIP's interface has no carrier.
const noCable = "ip: interface eth0 has no carrier"

// TestDecide has at least one case for each placement rule.
func TestDecide(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(sc *scene)
		want string // commands about the group
		note string // part of a note
	}{
		"an unowned group is placed": {func(sc *scene) {}, "assign n1 epoch 0 by start", ""},
		"an offline group is not": {func(sc *scene) { sc.state(func(g *cluster.GroupState) { g.Offline = true }) }, "",
			""},
		"nobody can own it": {
			func(sc *scene) { sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"w"} }) },
			"", "no node can own it"},
		"a failed group waits for its round": {
			func(sc *scene) {
				sc.state(func(g *cluster.GroupState) { g.Failed, g.RetryAt = true, clustertest.Wall.Add(1) })
			}, "",
			"has failed; next try at"},
		"a failed group's round comes": {
			func(sc *scene) {
				sc.state(func(g *cluster.GroupState) { g.Failed, g.RetryAt = true, clustertest.Wall })
			},
			"retry epoch 0 by retry", ""},
		"a group that is tried never again stays failed": {
			func(sc *scene) { sc.state(func(g *cluster.GroupState) { g.Failed = true }) }, "", "stays so"},
		"but not when something has changed": {
			func(sc *scene) {
				sc.state(func(g *cluster.GroupState) { g.Failed, g.RetryReason = true, "node n2 is back" })
			},
			"retry epoch 0 by retry", ""},
		"a round that a wrong clock put off by a year comes now": {func(sc *scene) {
			sc.state(func(g *cluster.GroupState) { g.Failed, g.RetryAt = true, clustertest.Wall.Add(365*24*time.Hour) })
		}, "retry epoch 0 by retry", ""},
		"nor does a clock that was set back by less than an hour": {func(sc *scene) {
			sc.state(func(g *cluster.GroupState) {
				g.Failed, g.Retries, g.RetryAt = true, 2, clustertest.Wall.Add(50*time.Minute)
			})
		}, "retry epoch 0 by retry", ""},
		"after a power cut of the site it waits for its preferred owner": {
			func(sc *scene) { sc.darkSite("n1"); delete(sc.v.Nodes, "n1") }, "", "waits for its preferred owner n1"},
		"also until it says what runs there": {func(sc *scene) {
			sc.darkSite("n2")
			delete(sc.v.Nodes, "n1")
			sc.unreported("n2")
		}, "",
			"waits for its preferred owner n2 (it does not say what runs there)"},
		"not where it has served since": {func(sc *scene) { sc.darkSite("n1"); sc.silent("n1", time.Minute) },
			"takeover n2 epoch 1 by node-lost", ""},
		"not where it is paused": {func(sc *scene) {
			sc.darkSite("n1")
			delete(sc.v.Nodes, "n1")
			sc.node("n1", func(n *cluster.NodeState) { n.Admin = cluster.AdminPaused })
		}, "takeover n2 epoch 1 by start", ""},
		"not where it speaks and cannot take the group": {func(sc *scene) {
			sc.darkSite("n2")
			delete(sc.v.Nodes, "n1")
			sc.report("n2", cluster.GroupReport{Ineligible: noCable})
		}, "takeover n3 epoch 1 by start", ""},
		"for another than the one it was on": {func(sc *scene) {
			sc.darkSite("n2")
			delete(sc.v.Nodes, "n1")
			delete(sc.v.Nodes, "n2")
		}, "", "waits for its preferred owner n2"},
		"not without one": {func(sc *scene) { sc.darkSite(); delete(sc.v.Nodes, "n1") },
			"takeover n2 epoch 1 by start", ""},
		"not where it is there": {func(sc *scene) { sc.darkSite("n2"); delete(sc.v.Nodes, "n1") },
			"takeover n2 epoch 1 by start", ""},
		"not where a machine has run on": {func(sc *scene) {
			sc.darkSite("n1")
			delete(sc.v.Nodes, "n1")
			sc.booted("w", false)
		}, "takeover n2 epoch 1 by node-lost", ""},
		"nor for longer than group_wait_delay": {func(sc *scene) {
			sc.darkSite("n1")
			delete(sc.v.Nodes, "n1")
			sc.v.LeaderSince = sc.now.Add(-2 * time.Minute)
		}, "takeover n2 epoch 1 by start", ""},
		"an owner that is well keeps its group": {(*scene).ownedByN1, "", ""},
		"an owner is not taken from a moment too early": {
			func(sc *scene) { sc.ownedByN1(); sc.silent("n1", testWait-1) }, "", ""},
		"an owner is lost when the voters say so": {func(sc *scene) { sc.ownedByN1(); sc.silent("n1", testWait) },
			"takeover n2 epoch 1 by node-lost", ""},
		"and not when one of three says so": {
			func(sc *scene) { sc.ownedByN1(); sc.silent("n1", testWait); sc.silent("w", testWait) }, "", ""},
		"a lost owner of an offline group leaves it unowned": {func(sc *scene) {
			sc.ownedByN1()
			sc.silent("n1", testWait)
			sc.state(func(g *cluster.GroupState) { g.Offline = true })
		}, "takeover epoch 1 by offline", ""},
		"a lost owner that nobody can follow keeps the group": {func(sc *scene) {
			sc.ownedByN1()
			sc.silent("n1", testWait)
			sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, "note n1 epoch 1 by escalation", "no node can take it"},
		"a silent owner is not asked to do anything": {
			func(sc *scene) {
				sc.ownedByN1()
				sc.silent("n1", 700*time.Millisecond)
				sc.trouble(cluster.FaultGivenUp)
			}, "", ""},
		"offline releases without target": {
			func(sc *scene) { sc.ownedByN1(); sc.state(func(g *cluster.GroupState) { g.Offline = true }) },
			"release epoch 1 by offline", ""},

		"a standby that hears the owner's own answer for the address can take it": {func(sc *scene) {
			sc.ownedByN1()
			sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1", "n2"} })
			sc.report("n1", cluster.GroupReport{Holding: true,
				Resources: map[string]cluster.ResourceReport{"ip": {State: cluster.StateOnline}}})
			sc.report("n2", cluster.GroupReport{Ineligible: "ip: in use by n1", VIPInUse: true})
			sc.node("n1", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
		}, "release n2 epoch 1 by drain", ""},
		"but not where the owner does not hold it: then a stranger does": {func(sc *scene) {
			sc.ownedByN1()
			sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1", "n2"} })
			sc.report("n1", cluster.GroupReport{Holding: true,
				Resources: map[string]cluster.ResourceReport{"ip": {State: cluster.StateFailed}}})
			sc.report("n2", cluster.GroupReport{Ineligible: "ip: in use by a stranger",
				VIPInUse: true})
			sc.node("n1", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
		}, "", "in use by a stranger"},
		"a drained owner gives up": {func(sc *scene) {
			sc.ownedByN1()
			sc.node("n1", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
		}, "release n2 epoch 1 by drain", ""},
		"a drained owner keeps what nobody can take": {func(sc *scene) {
			sc.ownedByN1()
			sc.node("n1", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
			sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, "", "no node can take it"},
		"a paused owner keeps its group": {func(sc *scene) {
			sc.ownedByN1()
			sc.node("n1", func(n *cluster.NodeState) { n.Admin = cluster.AdminPaused })
		}, "", ""},
		"a leaving agent gives up": {func(sc *scene) {
			sc.ownedByN1()
			v := sc.v.Nodes["n1"]
			v.Report.Leaving = true
			sc.v.Nodes["n1"] = v
		}, "release n2 epoch 1 by node-leaving", ""},
		"a leaving agent gives up though nobody can take": {func(sc *scene) {
			sc.ownedByN1()
			v := sc.v.Nodes["n1"]
			v.Report.Leaving = true
			sc.v.Nodes["n1"] = v
			sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, "release epoch 1 by node-leaving", ""},
		"an owner that is no longer possible gives up": {
			func(sc *scene) {
				sc.ownedByN1()
				sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n3"} })
			},
			"release n3 epoch 1 by not-possible", ""},

		"a failing resource is restarted where it is": {
			func(sc *scene) { sc.ownedByN1(); sc.trouble(cluster.FaultFailing) }, "", ""},
		"restarts are exhausted": {func(sc *scene) { sc.ownedByN1(); sc.trouble(cluster.FaultGivenUp) },
			"release n2 epoch 1 (counted) by failover", ""},
		"failover-first moves to a ready standby at once, which is no guess": {
			func(sc *scene) { sc.ownedByN1(); sc.hot("n3"); sc.trouble(cluster.FaultFailing) },
			"release n3 epoch 1 by failover", ""},
		"failover-first restarts without a ready standby": {
			func(sc *scene) { sc.ownedByN1(); sc.hot(); sc.trouble(cluster.FaultFailing) }, "", "started again there"},
		"what runs on every node never moves to where it does not run": {
			func(sc *scene) { sc.ownedByN1(); sc.hot(); sc.trouble(cluster.FaultGivenUp) }, "", "no other node is ready"},
		"a ready standby is no matter of counters": {func(sc *scene) {
			sc.ownedByN1()
			sc.hot("n3")
			sc.trouble(cluster.FaultFailing)
			sc.state(func(g *cluster.GroupState) { g.Failovers = []time.Time{clustertest.Wall, clustertest.Wall} })
		}, "release n3 epoch 1 by failover", ""},
		"but failover_threshold 0 forbids it, too": {func(sc *scene) {
			sc.ownedByN1()
			sc.hot("n3")
			sc.trouble(cluster.FaultFailing)
			sc.group(func(g *cluster.GroupPolicy) { g.FailoverThreshold = 0 })
		}, "", "started again there"},
		"a failed group goes to a standby that is ready now": {func(sc *scene) {
			sc.ownedByN1()
			sc.hot("n3")
			sc.trouble(cluster.FaultGivenUp)
			sc.state(func(g *cluster.GroupState) { g.Failed, g.RetryAt = true, clustertest.Wall.Add(time.Hour) })
		}, "release n3 epoch 1 by failover", ""},
		"what is not well keeps its group where nothing is better": {
			func(sc *scene) { sc.ownedByN1(); sc.hot(); sc.trouble(cluster.FaultUnhealthy) }, "", "it keeps the group"},
		"but not to one that begins to fail as well": {func(sc *scene) {
			sc.ownedByN1()
			sc.hot("n2")
			sc.report("n2", cluster.GroupReport{Ready: true,
				Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateOnline,
					Health: cluster.HealthFailing}}})
			sc.trouble(cluster.FaultUnhealthy)
		}, "", "it keeps the group"},
		"what is not well gives way to a ready standby": {
			func(sc *scene) { sc.ownedByN1(); sc.hot("n2"); sc.trouble(cluster.FaultUnhealthy) },
			"release n2 epoch 1 by failover", ""},
		"a cold standby is not known to be better than what is not well": {
			func(sc *scene) { sc.ownedByN1(); sc.trouble(cluster.FaultUnhealthy) }, "", "it keeps the group"},
		"what cannot run here goes where it can": {func(sc *scene) { sc.ownedByN1(); sc.trouble(cluster.FaultIneligible) },
			"release n2 epoch 1 by failover", ""},
		"what can run nowhere stays and waits": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultIneligible)
			sc.report("n2", cluster.GroupReport{Ineligible: noCable})
			sc.report("n3", cluster.GroupReport{Ineligible: noCable})
		}, "", "as soon as the cause is gone"},
		"restart never moves": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultGivenUp)
			sc.group(func(g *cluster.GroupPolicy) { g.Resources[0].RestartAction = cluster.RestartOnly })
		}, "group-failed epoch 1 (retry in 1s) by stay", ""},
		"the threshold of three members is two": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultGivenUp)
			sc.state(func(g *cluster.GroupState) { g.Failovers = []time.Time{clustertest.Wall} })
		}, "release n2 epoch 1 (counted) by failover", ""},
		"the threshold is reached": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultGivenUp)
			sc.state(func(g *cluster.GroupState) { g.Failovers = []time.Time{clustertest.Wall, clustertest.Wall} })
		}, "group-failed epoch 1 (retry in 1s) by stay", ""},
		"failovers fall out of the window": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultGivenUp)
			sc.state(func(g *cluster.GroupState) {
				g.Failovers = []time.Time{clustertest.Wall.Add(-6 * time.Hour), clustertest.Wall}
			})
		}, "release n2 epoch 1 (counted) by failover", ""},
		"nobody is chosen whose cable is out": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultGivenUp)
			sc.report("n2", cluster.GroupReport{Ineligible: noCable})
		}, "release n3 epoch 1 (counted) by failover", ""},
		"better ill than where no cable is": {func(sc *scene) {
			sc.ownedByN1()
			sc.hot("n2", "n3")
			sc.trouble(cluster.FaultGivenUp)
			sc.report("n2", cluster.GroupReport{Ready: true, Ineligible: noCable})
			sc.report("n3", cluster.GroupReport{Ready: true, Ineligible: noCable})
		}, "", "no other node is ready"},
		"a free group waits for a cable": {func(sc *scene) {
			for _, n := range []string{"n1", "n2", "n3"} {
				sc.report(n, cluster.GroupReport{Ineligible: noCable})
			}
		}, "", noCable},
		"a group of a lost owner waits for a cable": {func(sc *scene) {
			sc.ownedByN1()
			sc.silent("n1", testWait)
			sc.report("n2", cluster.GroupReport{Ineligible: noCable})
			sc.report("n3", cluster.GroupReport{Ineligible: noCable})
		}, "note n1 epoch 1 by escalation", noCable},
		"an owner without cable keeps what it has until it says that it failed": {func(sc *scene) {
			sc.ownedByN1()
			sc.report("n1", cluster.GroupReport{Holding: true, Ineligible: noCable})
		}, "", ""},
		"a threshold of zero never moves": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultGivenUp)
			sc.group(func(g *cluster.GroupPolicy) { g.FailoverThreshold = 0 })
		}, "group-failed epoch 1 (retry in 1s) by stay", ""},
		"no target is left": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultGivenUp)
			sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
		}, "group-failed epoch 1 (retry in 1s) by stay", ""},
		"retry_period never": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultGivenUp)
			sc.group(func(g *cluster.GroupPolicy) { g.FailoverThreshold, g.RetryPeriod = 0, 0 })
		}, "group-failed epoch 1 by stay", ""},
		"each round rests twice as long": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultGivenUp)
			sc.group(func(g *cluster.GroupPolicy) { g.FailoverThreshold = 0 })
			sc.state(func(g *cluster.GroupState) { g.Retries = 5 })
		}, "group-failed epoch 1 (retry in 32s) by stay", ""},
		"up to retry_period_on_failure": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultGivenUp)
			sc.group(func(g *cluster.GroupPolicy) { g.FailoverThreshold = 0 })
			sc.state(func(g *cluster.GroupState) { g.Retries = 1000 })
		}, "group-failed epoch 1 (retry in 1h0m0s) by stay", ""},
		"failovers in the future are of a wrong clock": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultGivenUp)
			sc.state(func(g *cluster.GroupState) {
				g.Failovers = []time.Time{clustertest.Wall.Add(time.Hour), clustertest.Wall.Add(365 * 24 * time.Hour)}
			})
		}, "release n2 epoch 1 (counted) by failover", ""},
		"a failed group in trouble waits": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultGivenUp)
			sc.state(func(g *cluster.GroupState) { g.Failed, g.RetryAt = true, clustertest.Wall.Add(1) })
		}, "", "next try at"},
		"a failed group in trouble is tried again": {func(sc *scene) {
			sc.ownedByN1()
			sc.trouble(cluster.FaultGivenUp)
			sc.state(func(g *cluster.GroupState) { g.Failed, g.RetryAt = true, clustertest.Wall })
		}, "retry epoch 1 by retry", ""},
		"a failed group that is online again is well": {func(sc *scene) {
			sc.ownedByN1()
			sc.state(func(g *cluster.GroupState) { g.Failed = true })
			sc.report(
				"n1", cluster.GroupReport{Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateOnline},
					"ip": {State: cluster.StateOnline}}})
		}, "group-well epoch 1 by observed", ""},
		"a resource that is wanted offline does not count": {func(sc *scene) {
			sc.ownedByN1()
			sc.state(func(g *cluster.GroupState) { g.Retries, g.OfflineResources = 1, map[string]bool{"ip": true} })
			sc.report("n1", cluster.GroupReport{Steady: true,
				Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateOnline}}})
		}, "group-well for good epoch 1 by observed", ""},
		"half of it online is not well": {func(sc *scene) {
			sc.ownedByN1()
			sc.state(func(g *cluster.GroupState) { g.Failed = true })
			sc.report(
				"n1", cluster.GroupReport{Resources: map[string]cluster.ResourceReport{
					"tomcat": {State: cluster.StateOnline}}})
		}, "", "stays so"},

		"failback goes to the preferred owner": {func(sc *scene) {
			sc.ownedByN1()
			sc.group(func(g *cluster.GroupPolicy) { g.AutoFailback, g.PreferredOwners = true, []string{"n3", "n1"} })
		}, "release n3 epoch 1 by failback", ""},
		"failback is not the default": {func(sc *scene) {
			sc.ownedByN1()
			sc.group(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{"n3", "n1"} })
		}, "", ""},
		"failback does not go downward": {func(sc *scene) {
			sc.ownedByN1()
			sc.group(func(g *cluster.GroupPolicy) { g.AutoFailback, g.PreferredOwners = true, []string{"n1", "n3"} })
		}, "", ""},
		"failback waits for its window": {func(sc *scene) {
			sc.ownedByN1()
			sc.group(func(g *cluster.GroupPolicy) {
				g.AutoFailback, g.PreferredOwners, g.FailbackFrom, g.FailbackTo = true, []string{"n3"}, 22, 4
			})
		}, "", "goes back to n3 in the failback window 22-4"},
		"failback in its window": {func(sc *scene) {
			sc.ownedByN1()
			sc.group(func(g *cluster.GroupPolicy) {
				g.AutoFailback, g.PreferredOwners, g.FailbackFrom, g.FailbackTo = true, []string{"n3"}, 12, 13
			})
		}, "release n3 epoch 1 by failback", ""},
		"failback leaves out who is paused": {func(sc *scene) {
			sc.ownedByN1()
			sc.node("n3", func(n *cluster.NodeState) { n.Admin = cluster.AdminPaused })
			sc.group(func(g *cluster.GroupPolicy) { g.AutoFailback, g.PreferredOwners = true, []string{"n3", "n2"} })
		}, "release n2 epoch 1 by failback", ""},
		"failback of a hot group waits for readiness": {func(sc *scene) {
			sc.ownedByN1()
			sc.hot()
			sc.group(func(g *cluster.GroupPolicy) { g.AutoFailback, g.PreferredOwners = true, []string{"n3"} })
		}, "", ""},

		"failback does not go where the group failed lately": {
			func(sc *scene) { sc.prefersN2(); sc.failedOn("n2", clustertest.Wall.Add(-time.Minute)) }, "", ""},
		"nor where it runs by former settings": {
			func(sc *scene) { sc.prefersN2(); sc.report("n2", cluster.GroupReport{StaleConfig: true}) }, "", ""},
		"nor to a node whose disk does not work": {func(sc *scene) {
			sc.prefersN2()
			n := sc.v.Nodes["n2"]
			n.Report.DiskFailing = true
			sc.v.Nodes["n2"] = n
		}, "", ""},
		"nor where it is not known what runs": {func(sc *scene) { sc.prefersN2(); sc.unreported("n2") }, "", ""},
		"nor beside another of its class": {func(sc *scene) {
			sc.prefersN2()
			sc.group(func(g *cluster.GroupPolicy) { g.AntiAffinity = []string{"x"} })
			sc.other("n2", "x")
		}, "", ""},
		"but where its owner has one as well": {func(sc *scene) {
			sc.prefersN2()
			sc.group(func(g *cluster.GroupPolicy) { g.AntiAffinity = []string{"x"} })
			sc.other("n2", "x")
			sc.s.Policy.Groups = append(sc.s.Policy.Groups, clustertest.Group("yyy", clustertest.Resource("y")))
			sc.s.Policy.Groups[2].AntiAffinity = []string{"x"}
			sc.s.Groups["yyy"] = cluster.GroupState{Phase: cluster.PhaseOwned, Owner: "n1", Epoch: 1}
		}, "release n2 epoch 1 by failback", ""},
		"nor from where an administrator moved it": {func(sc *scene) {
			sc.prefersN2()
			sc.state(func(g *cluster.GroupState) { g.MovedManually = true })
		}, "",
			"stays on n1, where an administrator moved it; hactl group move web --to n2 takes it back"},
		"a new leader gives the target the time to be heard": {func(sc *scene) {
			sc.releasing("n2")
			sc.report("n1", cluster.GroupReport{Released: 1})
			delete(sc.v.Nodes, "n2")
			sc.v.LeaderSince = sc.now.Add(-500 * time.Millisecond)
		}, "", ""},
		"and no longer": {func(sc *scene) {
			sc.releasing("n2")
			sc.report("n1", cluster.GroupReport{Released: 1})
			delete(sc.v.Nodes, "n2")
			sc.v.LeaderSince = sc.now.Add(-600 * time.Millisecond)
		}, "released n1 epoch 1 by move", ""},
		"releasing waits for the owner's word": {func(sc *scene) { sc.releasing("n2") }, "", ""},
		"releasing says that a human is needed": {func(sc *scene) {
			sc.releasing("n2")
			sc.report("n1", cluster.GroupReport{Holding: true, Blocked: "tomcat: stuck"})
		}, "", "a human is needed: tomcat: stuck"},
		"released goes to the wanted target": {func(sc *scene) {
			sc.releasing("n3")
			sc.report("n1", cluster.GroupReport{Released: 1})
		}, "released n3 epoch 1 by move", ""},
		"a promise of an older epoch is not one of this": {func(sc *scene) {
			sc.releasing("n3")
			sc.state(func(g *cluster.GroupState) { g.Epoch = 2 })
			sc.report("n1", cluster.GroupReport{Released: 1})
		}, "", ""},
		"released goes elsewhere when the target is gone": {func(sc *scene) {
			sc.releasing("n3")
			sc.report("n1", cluster.GroupReport{Released: 1})
			sc.silent("n3", time.Minute)
		}, "released n1 epoch 1 by move", ""},
		"released to a target that was removed goes elsewhere": {func(sc *scene) {
			sc.releasing("n9")
			sc.v.Nodes["n9"] = Node{LastSeen: sc.now}
			sc.report("n1", cluster.GroupReport{Released: 1})
		}, "released n1 epoch 1 by move", ""},
		"a group leaves an owner where it still starts, and nothing has failed": {func(sc *scene) {
			sc.firstStart()
			sc.state(func(g *cluster.GroupState) { g.Why.Rule = cluster.RuleStart })
		}, "release n2 epoch 1 by start", ""},
		"after a power cut of all nodes too": {func(sc *scene) {
			sc.firstStart()
			for n := range sc.v.Nodes {
				sc.booted(n, true)
			}
		}, "release n2 epoch 1 by start", ""},
		"where it ran before, it has failed": {func(sc *scene) {
			sc.firstStart()
		}, "release n2 epoch 1 by failover", ""},
		"so has what a new agent found running soon after the first start": {func(sc *scene) {
			sc.firstStart()
			sc.state(func(g *cluster.GroupState) { g.Why.Rule = cluster.RuleStart })
			sc.v.Nodes["n1"].Report.Groups["web"].Resources["tomcat"] = cluster.ResourceReport{
				State: cluster.StateUnknown, Health: cluster.HealthStarting}
		}, "release n2 epoch 1 by failover", ""},
		"a restart soon after the first start is a failure, too": {func(sc *scene) {
			sc.firstStart()
			sc.state(func(g *cluster.GroupState) { g.Why.Rule = cluster.RuleStart })
			sc.v.Nodes["n1"].Report.Groups["web"].Resources["tomcat"] = cluster.ResourceReport{
				State: cluster.StateOnlinePending, Health: cluster.HealthStarting, Restarts: 1}
		}, "release n2 epoch 1 by failover", ""},
		"after a power cut an owner that is not back is no loss": {func(sc *scene) {
			sc.darkSite()
			delete(sc.v.Nodes, "n1")
		}, "takeover n2 epoch 1 by start", ""},
		"released of an offline group goes to nobody": {func(sc *scene) {
			sc.releasing("")
			sc.report("n1", cluster.GroupReport{Released: 1})
			sc.state(func(g *cluster.GroupState) { g.Offline = true })
		}, "released epoch 1 by move", ""},
		"an owner that falls silent while it releases, not yet": {
			func(sc *scene) { sc.releasing("n2"); sc.silent("n1", testWait-1) }, "", ""},
		"an owner that falls silent while it releases, now": {
			func(sc *scene) { sc.releasing("n2"); sc.silent("n1", testWait) }, "takeover n2 epoch 1 by node-lost", ""},
		"a promise counts more than silence": {func(sc *scene) {
			sc.releasing("n2")
			sc.silent("n1", time.Hour)
			sc.report("n1", cluster.GroupReport{Released: 1})
		}, "released n2 epoch 1 by move", ""},
	} {
		t.Run(name, func(t *testing.T) {
			sc := newScene(t)
			c.set(sc)
			d := sc.decide()
			if got := said(d); got != c.want {
				t.Errorf("got %q, want %q; notes %q", got, c.want, d.Notes)
			}
			if notes := strings.Join(d.Notes, "\n"); c.note == "" && notes != "" || !strings.Contains(notes, c.note) {
				t.Errorf("notes %q, want %q", notes, c.note)
			}
			for _, cmd := range d.Commands {
				if cmd.Reason.Rule == "" || cmd.By != "n3" || !cmd.At.Equal(clustertest.Wall) {
					t.Errorf("unexplained: %+v", cmd)
				}
				if _, res := sc.s.Apply(cmd); !res.Applied {
					t.Errorf("%s would not be applied: %+v", cmd.Kind(), res)
				}
			}
		})
	}
}

func TestTheLeaderWakesWhenSomethingIsDue(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(sc *scene)
		want time.Duration // from now
	}{
		"when a node is to be called lost": {func(sc *scene) { sc.silent("n2", time.Second) }, 200 * time.Millisecond},
		"when a failed group's round comes": {func(sc *scene) {
			sc.state(func(g *cluster.GroupState) {
				g.Failed, g.RetryAt = true, clustertest.Wall.Add(300*time.Millisecond)
			})
		}, 300 * time.Millisecond},
	} {
		sc := newScene(t)
		c.set(sc)
		if got := sc.decide().Wake.Sub(sc.now); got != c.want {
			t.Errorf("%s: wakes after %v, want %v", name, got, c.want)
		}
	}
}

func TestAGroupWaitsForItsPreferredOwnerOnce(t *testing.T) {
	for name, c := range map[string]struct {
		set  func(sc *scene)
		want string
	}{
		"while it is not there": {func(sc *scene) {}, ""},
		"not when it is there": {func(sc *scene) { sc.v.Nodes["n2"] = Node{LastSeen: sc.now} },
			"assign n2 epoch 0 by start"},
		"not for ever": {func(sc *scene) { sc.v.LeaderSince = sc.now.Add(-2 * time.Minute) }, "assign n1 epoch 0 by start"},
		"not when it ran before": {func(sc *scene) { sc.state(func(g *cluster.GroupState) { g.Epoch = 1 }) },
			"assign n1 epoch 1 by start"},
		"not when it is no member": {func(sc *scene) {
			sc.group(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{"n9"} })
		}, "assign n1 epoch 0 by start"},
		"not when the administrator starts it": {func(sc *scene) {
			sc.state(func(g *cluster.GroupState) { g.Why.Rule = cluster.RuleOnline })
		}, "assign n1 epoch 0 by start"},
	} {
		sc := newScene(t)
		sc.v.LeaderSince = sc.now.Add(-time.Second)
		sc.group(func(g *cluster.GroupPolicy) { g.PreferredOwners = []string{"n2"} })
		delete(sc.v.Nodes, "n2")
		c.set(sc)
		if got := said(sc.decide()); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestALostNodeWithAFullDiskIsToldSo(t *testing.T) {
	sc := newScene(t)
	sc.ownedByN1()
	sc.v.Nodes["n2"] = Node{LastSeen: sc.now.Add(-time.Minute),
		Report: cluster.Report{Warnings: []string{"a unit is enabled", cluster.DiskFull + ": 0 MB are free"}}}
	want := "node n2 is lost; before that it warned: the disk is almost full: 0 MB are free"
	if got := sc.decide().Commands[0].Reason.Text; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNodesAreSeen(t *testing.T) {
	sc := newScene(t)
	sc.ownedByN1()
	sc.silent("n2", 1200*time.Millisecond)
	sc.node("n3", func(n *cluster.NodeState) { n.Lost = true })
	var got []string
	for _, c := range sc.decide().Commands {
		got = append(got, c.Node()+" "+c.Reason.Text)
	}
	if want := []string{"n2 node n2 is lost", "n3 node n3 is back"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	sc.silent("n2", 1200*time.Millisecond-1)
	if d := sc.decide(); len(d.Commands) != 1 {
		t.Errorf("a node is called lost too early: %+v", d.Commands)
	}
	// The node may still use the heartbeat interval of the previous configuration.
	sc.silent("n2", 1200*time.Millisecond)
	slow := sc.v.Nodes["n2"]
	slow.Report.ConfigVersion, sc.s.ConfigVersion, sc.s.ConfigAt = 1, 2, sc.v.Wall.Add(-time.Second)
	sc.v.Nodes["n2"] = slow
	if d := sc.decide(); len(d.Commands) != 1 {
		t.Errorf("a node with the timing of before is called lost: %+v", d.Commands)
	}
	sc.s.ConfigAt = sc.v.Wall.Add(-time.Minute)
	sc.silent("n1", testWait)
	if d := sc.decide(); d.Commands[0].Kind() != cluster.CmdTakeover {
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
func TestTheCauseOfAFailoverStaysWithIt(t *testing.T) {
	sc := newScene(t)
	sc.ownedByN1()
	sc.report("n1", cluster.GroupReport{Holding: true,
		Fault: cluster.FaultGivenUp, Resource: "tomcat", Cause: cluster.CauseIneligible})
	for _, want := range []cluster.CommandKind{cluster.CmdRelease, cluster.CmdReleased} {
		d := sc.decide()
		if len(d.Commands) != 1 || d.Commands[0].Kind() != want || d.Commands[0].Reason.Cause != cluster.CauseIneligible {
			t.Fatalf("%+v, want %s and its cause", d.Commands, want)
		}
		next, res := sc.s.Apply(d.Commands[0])
		if !res.Applied || next.Groups["web"].Why.Cause != cluster.CauseIneligible {
			t.Fatalf("%+v: %+v", res, next.Groups["web"])
		}
		sc.s = next
		sc.report("n1", cluster.GroupReport{Released: 1, Ineligible: noCable, VIPNotHeld: true})
	}
	if !sc.s.Groups["web"].Why.VIPNotHeld {
		t.Error("the next owner does not learn that the last one had not held the address")
	}
}

// A node reports when its carrier returns, and may be needed immediately afterward.
func TestANodeIsFitAgainWithItsCable(t *testing.T) {
	sc := newScene(t)
	sc.group(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1", "n2"} })
	sc.ownedByN1()
	sc.report("n1", cluster.GroupReport{Holding: true,
		Fault: cluster.FaultGivenUp, Resource: "ip", Cause: cluster.CauseIneligible,
		Ineligible: noCable})
	sc.s = clustertest.Apply(t, sc.s, sc.decide().Commands[0])
	sc.report("n1", cluster.GroupReport{Released: 1, Ineligible: noCable})
	sc.s = clustertest.Apply(t, sc.s, sc.decide().Commands[0])
	sc.report("n2", cluster.GroupReport{Holding: true,
		Fault: cluster.FaultGivenUp, Resource: "tomcat"})
	if got := said(sc.decide()); got != "group-failed epoch 2 (retry in 1s) by stay" {
		t.Errorf("with the cable out: %q", got)
	}
	sc.report("n1", cluster.GroupReport{Released: 1})
	sc.state(func(g *cluster.GroupState) { g.Failovers = nil })
	if got := said(sc.decide()); got != "release n1 epoch 2 (counted) by failover" {
		t.Errorf("with the cable in: %q", got)
	}
}

func TestAGroupThatStaysSaysSo(t *testing.T) {
	sc := newScene(t)
	sc.releasing("n2")
	sc.report("n1", cluster.GroupReport{Released: 1})
	sc.node("n2", func(n *cluster.NodeState) { n.Admin = cluster.AdminPaused })
	if got, want := sc.decide().Commands[0].Reason.Text,
		"group web stays on n1, which had begun to give it up to n2: paused"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The owner was also the leader. n3 was elected later, but had received the owner's heartbeats as a voter.
func TestANewLeaderTellsTheWholeSilence(t *testing.T) {
	sc := newScene(t)
	sc.ownedByN1()
	sc.silent("n1", 1100*time.Millisecond)
	sc.v.LeaderSince = sc.now.Add(-700 * time.Millisecond)
	sc.v.Expired = map[string][]string{"n1": {"n3", "w"}}
	for _, c := range Decide(sc.s.Policy, sc.s, sc.v, sc.now).Commands {
		if c.Kind() != cluster.CmdTakeover {
			continue
		}
		if why := fmt.Sprint(c.Reason); !strings.Contains(why, "came 1.1s ago") || !strings.Contains(why, "silent for 1.1s") {
			t.Error(why)
		}
		return
	}
	t.Error("nobody takes the group")
}
