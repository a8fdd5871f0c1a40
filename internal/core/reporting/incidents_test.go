package reporting

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/incident"
)

var (
	upResource       = cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthHealthy}
	suspectResource  = cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthHealthy, SuspectProbes: []string{"http"}}
	stoppedResource  = cluster.ResourceReport{State: cluster.StateOffline}
	startingResource = cluster.ResourceReport{State: cluster.StateOnlinePending, Health: cluster.HealthStarting}
	failedResource   = cluster.ResourceReport{State: cluster.StateFailed, Detail: catalog.Quote("exit code 1")}
	hungResource     = cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthDead, Symptom: cluster.SymptomHung,
		FailedProbes: []string{"http"}, HasWorked: true}
	slowResource     = cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthImpaired, Symptom: cluster.SymptomSlow}
	erroringResource = cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthFailing, Symptom: cluster.SymptomErrors,
		FailedProbes: []string{"http"}, HasWorked: true}
)

// incidentFixture is a fixture with default timing in which time passes. It applies only the commands that record
// observations, so a group moves only if the test moves it.
type incidentFixture struct {
	*fixture
	t      *testing.T
	silent map[string]bool
}

// newIncidentFixture returns a healthy hot group on n1 whose only standby is n2.
func newIncidentFixture(t *testing.T) *incidentFixture {
	fx := &incidentFixture{fixture: newFixture(t), t: t, silent: map[string]bool{}}
	fx.state.Policy.PauseTolerance = 10 * time.Second
	fx.ownedByN1()
	fx.makeHot()
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1", "n2"} })
	fx.setService("n1", upResource)
	fx.setService("n2", upResource)
	fx.run(time.Minute)
	return fx
}

// setService makes a node report its Tomcat in the given state, with the virtual IP online if the node is the owner.
func (fx *incidentFixture) setService(node string, tomcat cluster.ResourceReport) {
	isOwner := fx.state.Groups["web"].Owner == node
	ip := stoppedResource
	if isOwner {
		ip = upResource
	}
	tomcat.Since = fx.view.Wall
	up := tomcat.Assess() == cluster.Up
	fx.report(node, cluster.GroupReport{Holding: isOwner, Ready: tomcat.OverallHealth().Works(), Steady: isOwner && up,
		Outages:   fx.view.Nodes[node].Report.Groups["web"].Outages,
		Resources: map[string]cluster.ResourceReport{"tomcat": tomcat, "ip": ip}})
}

func (fx *incidentFixture) editReport(node string, edit func(*cluster.GroupReport)) {
	r := fx.view.Nodes[node].Report.Groups["web"]
	edit(&r)
	fx.report(node, r)
}

func (fx *incidentFixture) editNodeReport(node string, edit func(*cluster.Report)) {
	n := fx.view.Nodes[node]
	edit(&n.Report)
	fx.view.Nodes[node] = n
}

// observe makes a node report one result for the own address of target, or for the virtual IP if target is "".
func (fx *incidentFixture) observe(node, target string, result cluster.OutsideResult) {
	fx.editPolicy(func(g *cluster.GroupPolicy) { g.HasOutsideCheck = true })
	fx.editNodeReport(node, func(r *cluster.Report) {
		r.Outside = map[string][]cluster.Observation{"web": {
			{Node: target, Result: result, Endpoint: "10.0.0.5:80", Epoch: fx.state.Groups["web"].Epoch}}}
	})
}

// measure adds an outage to the report of the owner. Its start and end are in seconds before now, and an end below
// zero means that it continues.
func (fx *incidentFixture) measure(from, to int, o cluster.Outage) {
	gs := fx.state.Groups["web"]
	o.Epoch, o.Resource = gs.Epoch, "tomcat"
	o.From = fx.view.Wall.Add(-time.Duration(from) * time.Second)
	if to >= 0 {
		o.To = fx.view.Wall.Add(-time.Duration(to) * time.Second)
	}
	fx.editReport(gs.Owner, func(r *cluster.GroupReport) {
		r.Outages = append(slices.DeleteFunc(r.Outages, func(o cluster.Outage) bool { return o.IsOngoing() }), o)
		r.Outages[len(r.Outages)-1].ID.Number = uint64(len(r.Outages))
	})
}

// move gives the group to another node for the given reason.
func (fx *incidentFixture) move(to string, rule cluster.Rule) {
	from := fx.state.Groups["web"].Owner
	fx.state = clustertest.Apply(fx.t, fx.state, cluster.Proposal{At: fx.view.Wall, Reason: cluster.Reason{Rule: rule},
		Command: cluster.Takeover{Group: "web", Epoch: fx.state.Groups["web"].Epoch, To: to}})
	for _, node := range []string{from, to} {
		fx.editReport(node, func(r *cluster.GroupReport) { r.Outages = nil })
		fx.setService(node, fx.view.Nodes[node].Report.Groups["web"].Resources["tomcat"])
	}
}

func (fx *incidentFixture) runEverywhere() {
	fx.editPolicy(func(g *cluster.GroupPolicy) {
		g.Resources = g.Resources[:1]
		g.Resources[0].RestartAction = cluster.RestartOnly
	})
}

// run lets time pass, with a decision now and after every second.
func (fx *incidentFixture) run(d time.Duration) {
	fx.t.Helper()
	for end := fx.now.Add(d); ; fx.now, fx.view.Wall = fx.now.Add(time.Second), fx.view.Wall.Add(time.Second) {
		for name, n := range fx.view.Nodes {
			if !fx.silent[name] {
				n.LastSeen = fx.now
				fx.view.Nodes[name] = n
			}
		}
		fx.record()
		if !fx.now.Before(end) {
			return
		}
	}
}

// record decides until the incidents no longer change.
func (fx *incidentFixture) record() {
	fx.t.Helper()
	for range 5 {
		index := fx.state.Index
		for _, c := range fx.decide().Commands {
			if c.Kind() == cluster.CmdIncident || c.Kind() == cluster.CmdNodeSeen {
				fx.state = clustertest.Apply(fx.t, fx.state, c)
				if _, res := fx.state.Apply(c); !res.Stale {
					fx.t.Fatalf("%+v can be applied twice", c)
				}
			}
		}
		if fx.state.Index == index {
			return
		}
	}
	fx.t.Fatalf("the incidents keep changing: %+v", fx.state.Incidents.Open)
}

func (fx *incidentFixture) active() string {
	var codes []string
	for _, in := range fx.state.Incidents.Active() {
		codes = append(codes, string(in.Code))
	}
	slices.Sort(codes)
	return strings.Join(codes, " ")
}

// notifications lists the alerts as +CODE and the resolutions as -CODE.
func notifications(s cluster.State) string {
	var sent []string
	for _, e := range s.Events {
		switch c := e.Incident; {
		case c == nil || !c.Notify:
		case c.Transition == incident.Resolved:
			sent = append(sent, "-"+string(c.Incident.Code))
		default:
			sent = append(sent, "+"+string(c.Incident.Code))
		}
	}
	return strings.Join(sent, " ")
}

func (fx *incidentFixture) outage() incident.Incident {
	in, _ := fx.state.Incidents.Latest(groupKey(catalog.GroupDown, "web"))
	return in
}

// Each row is a situation that lasts for 90 seconds. Afterwards everything is healthy again, and no incident may remain.
func TestIncidentsOfLastingSituations(t *testing.T) {
	blocked := cluster.Obstacle{Resource: "ip", Why: catalog.Quote("it stays")}
	unreachableVIP := func(fx *incidentFixture) {
		fx.observe("n2", "", cluster.OutsideFailed)
	}
	releasing := func(fx *incidentFixture, where cluster.RunOn) {
		fx.editPolicy(func(g *cluster.GroupPolicy) { g.Resources[0].RunOn = where })
		fx.editGroup(func(gs *cluster.GroupState) {
			gs.Phase, gs.MoveTo, gs.Since, gs.Why.Rule = cluster.PhaseReleasing, "n2", fx.view.Wall, cluster.RuleMove
		})
		fx.setService("n1", cluster.ResourceReport{State: cluster.StateOfflinePending})
	}
	addOptional := func(fx *incidentFixture, r cluster.ResourceReport) {
		fx.editPolicy(func(g *cluster.GroupPolicy) {
			g.Resources = append(g.Resources, cluster.ResourcePolicy{Name: "logs", RestartAction: cluster.RestartNone})
		})
		fx.editReport("n1", func(g *cluster.GroupReport) { g.Resources["logs"] = r })
	}
	maintenance := func(fx *incidentFixture, scope cluster.Scope) {
		fx.state.Maintenance = cluster.Maintenances{{Scope: scope}}
	}
	for name, c := range map[string]struct {
		stage  func(fx *incidentFixture)
		active string
		alert  catalog.Code // the only notification, if any
		cause  catalog.Code // of the incident that is notified
	}{
		"nothing is wrong": {stage: func(*incidentFixture) {}},
		"the service has failed on the owner": {func(fx *incidentFixture) { fx.setService("n1", failedResource) },
			"group-down", catalog.GroupDown, catalog.CauseResourceFailed},
		"the service hangs on the owner": {func(fx *incidentFixture) { fx.setService("n1", hungResource) },
			"group-down", catalog.GroupDown, catalog.CauseResourceHung},
		"the service is slow on the owner": {func(fx *incidentFixture) { fx.setService("n1", slowResource) },
			"group-impaired", catalog.GroupImpaired, catalog.CauseResourceSlow},
		"the database of both nodes is down": {func(fx *incidentFixture) {
			fx.setService("n1", erroringResource)
			fx.setService("n2", erroringResource)
		}, "group-down standby-failed", catalog.GroupDown, catalog.CauseUnhealthyEverywhere},
		"a check fails now and then": {stage: func(fx *incidentFixture) {
			fx.setService("n1", suspectResource)
		}},
		"a probe has a wrong path": {func(fx *incidentFixture) {
			r := erroringResource
			r.Health, r.Symptom, r.FailedProbes = cluster.HealthImpaired, cluster.SymptomUnproven, nil
			fx.setService("n1", r)
			fx.setService("n2", r)
		}, "probe-never-passed", catalog.ProbeNeverPassed, catalog.CauseProbeNeverPassed},
		"the service was stopped manually on the owner": {func(fx *incidentFixture) {
			fx.setService("n1", cluster.ResourceReport{State: cluster.StateOffline, StoppedManually: true})
		}, "group-down", catalog.GroupDown, catalog.CauseStoppedManually},
		"a planned start is slow": {stage: func(fx *incidentFixture) { fx.setService("n1", startingResource) }},
		"a planned start responds with errors": {func(fx *incidentFixture) {
			r := startingResource
			r.Health = cluster.HealthFailing
			fx.setService("n1", r)
		}, "group-down", catalog.GroupDown, catalog.CauseResourceErrors},
		"the service starts after a crash": {func(fx *incidentFixture) {
			fx.setService("n1", startingResource)
			fx.measure(0, -1, cluster.Outage{Symptom: failedResource})
		}, "group-down", catalog.GroupDown, catalog.CauseResourceFailed},
		"a restarted agent has not found the service yet": {stage: func(fx *incidentFixture) {
			fx.setService("n1", cluster.ResourceReport{State: cluster.StateInitializing})
		}},
		"an optional resource has failed": {func(fx *incidentFixture) { addOptional(fx, failedResource) },
			"optional-resource-down", catalog.OptionalResourceDown, catalog.CauseResourceFailed},
		"the group was taken offline": {stage: func(fx *incidentFixture) {
			fx.editGroup(func(g *cluster.GroupState) { g.Offline = true })
			fx.setService("n1", stoppedResource)
			fx.setService("n2", failedResource)
		}, active: "group-offline"},
		"a resource was taken offline": {stage: func(fx *incidentFixture) {
			fx.editGroup(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"ip": true} })
		}, active: "resource-offline"},
		"a resource is restarted on request": {stage: func(fx *incidentFixture) {
			fx.editGroup(func(g *cluster.GroupState) { g.OfflineResources = map[string]bool{"tomcat@n1": true} })
			fx.setService("n1", stoppedResource)
			fx.run(5 * time.Second)
			fx.editGroup(func(g *cluster.GroupState) { g.OfflineResources = nil })
			fx.setService("n1", startingResource)
		}},
		"the firewall is opened while the service is slow": {stage: func(fx *incidentFixture) {
			maintenance(fx, cluster.Scope{Group: "web"})
			unreachableVIP(fx)
			fx.run(time.Second)
			fx.setService("n1", slowResource)
			fx.editReport("n1", func(r *cluster.GroupReport) { r.Steady = true })
			fx.observe("n2", "", cluster.OutsidePassed)
		}, active: "group-impaired"},
		"a switchover waits for a stop that hangs": {func(fx *incidentFixture) { releasing(fx, cluster.RunOnOwner) },
			"group-down", catalog.GroupDown, catalog.CauseSlowStop},
		"a hot service that does not move stops slowly": {stage: func(fx *incidentFixture) { releasing(fx, cluster.RunOnEveryNode) }},
		"a stop is blocked on the owner": {func(fx *incidentFixture) {
			fx.setService("n1", failedResource)
			fx.editReport("n1", func(r *cluster.GroupReport) { r.Blocked = blocked })
		}, "group-down resource-blocked", catalog.ResourceBlocked, catalog.CauseStopNotVerified},

		"a firewall blocks the virtual IP": {unreachableVIP, "vip-unreachable", catalog.GroupUnreachable, ""},
		"a firewall blocks only the other nodes": {func(fx *incidentFixture) {
			unreachableVIP(fx)
			fx.editReport("n1", func(r *cluster.GroupReport) { r.HasNewClients = true })
		}, "outside-checks-fail", catalog.OutsideChecksFail, catalog.GroupChecksFail},
		"one node cannot reach the virtual IP, but another can": {func(fx *incidentFixture) {
			unreachableVIP(fx)
			fx.observe("n3", "", cluster.OutsidePassed)
		}, "observer-cut-off", catalog.ObserverCutOff, ""},
		"a firewall blocks the hot standby": {func(fx *incidentFixture) {
			fx.observe("n1", "n2", cluster.OutsideFailed)
		}, "standby-failed", catalog.StandbyFailed, catalog.CauseStandbyUnreachable},
		"the virtual IP is unreachable because the service has failed": {func(fx *incidentFixture) {
			unreachableVIP(fx)
			fx.setService("n1", failedResource)
		}, "group-down", catalog.GroupDown, catalog.CauseResourceFailed},
		"a node reaches neither the virtual IP nor its owner": {stage: func(fx *incidentFixture) {
			unreachableVIP(fx)
			fx.editNodeReport("n2", func(r *cluster.Report) { r.UnreachableNodes = []string{"n1"} })
		}},
		"the standby has no carrier on the client network": {func(fx *incidentFixture) {
			unreachableVIP(fx)
			fx.editReport("n2", func(r *cluster.GroupReport) {
				r.Ineligible = cluster.Obstacle{Resource: "ip", Why: catalog.Quote("no carrier")}
			})
		}, "standby-failed", catalog.StandbyFailed, catalog.CauseCannotStart},
		"the standby sees that the owner has the virtual IP": {stage: func(fx *incidentFixture) {
			fx.editReport("n2", func(r *cluster.GroupReport) {
				r.Ineligible, r.VIPInUse = cluster.Obstacle{Resource: "ip", Why: catalog.Quote("in use")}, true
			})
		}},

		"the service has failed on the standby": {func(fx *incidentFixture) { fx.setService("n2", failedResource) },
			"standby-failed", catalog.StandbyFailed, catalog.CauseResourceFailed},
		"the service has failed on a node that cannot own the group": {stage: func(fx *incidentFixture) {
			fx.setService("n3", failedResource)
		}},
		"the standby starts for the first time": {stage: func(fx *incidentFixture) { fx.setService("n2", startingResource) },
			active: "no-standby"},
		"the standby restarts after a crash": {func(fx *incidentFixture) {
			fx.setService("n2", failedResource)
			fx.run(0)
			fx.setService("n2", startingResource)
		}, "standby-failed", catalog.StandbyFailed, catalog.CauseResourceFailed},
		"the agent of a failed standby restarts": {func(fx *incidentFixture) {
			fx.setService("n2", failedResource)
			fx.run(20 * time.Second)
			fx.setService("n2", cluster.ResourceReport{State: cluster.StateInitializing})
			fx.editReport("n2", func(r *cluster.GroupReport) { r.Ready = true })
		}, "standby-failed", catalog.StandbyFailed, catalog.CauseResourceFailed},
		"the standby was stopped manually and forgotten": {func(fx *incidentFixture) {
			fx.setService("n2", cluster.ResourceReport{State: cluster.StateOffline, StoppedManually: true})
		}, "standby-failed", catalog.StandbyFailed, catalog.CauseStoppedManually},
		"the unit of the standby is masked": {func(fx *incidentFixture) {
			fx.setService("n2", cluster.ResourceReport{State: cluster.StateOffline, Ineligible: "its unit is masked"})
		}, "standby-failed", catalog.StandbyFailed, catalog.CauseCannotStart},
		"the standby is drained": {stage: func(fx *incidentFixture) {
			fx.editNode("n2", func(n *cluster.NodeState) { n.Admin = cluster.AdminDrain })
		}, active: "no-standby"},
		"an exclusive service runs on the standby": {func(fx *incidentFixture) {
			fx.editReport("n2", func(r *cluster.GroupReport) { r.Blocked = blocked })
		}, "resource-blocked", catalog.ResourceBlocked, catalog.CauseStopNotVerified},
		"a restarted agent tries the blocked stop again": {func(fx *incidentFixture) {
			fx.editReport("n2", func(r *cluster.GroupReport) { r.Blocked = blocked })
			fx.run(time.Second)
			fx.editReport("n2", func(r *cluster.GroupReport) { r.Blocked, r.Holding = cluster.Obstacle{}, true })
		}, "resource-blocked", catalog.ResourceBlocked, catalog.CauseStopNotVerified},

		"the standby is down": {func(fx *incidentFixture) { fx.silent["n2"] = true }, "node-down", catalog.NodeDown, ""},
		"the standby was shut down and stays away": {func(fx *incidentFixture) {
			fx.silent["n2"], fx.view.ShuttingDown = true, map[string]bool{"n2": true}
		}, "node-down", catalog.NodeDown, catalog.CauseAgentStopped},
		"only the leader cannot reach the owner": {func(fx *incidentFixture) { fx.silent["n1"] = true },
			"node-down", catalog.NodeDown, ""},
		"the owner is lost and no node can take over": {func(fx *incidentFixture) {
			fx.editPolicy(func(g *cluster.GroupPolicy) { g.PossibleOwners = []string{"n1"} })
			fx.silent["n1"], fx.view.Expired = true, map[string][]string{"n1": {"n3", "w"}}
		}, "group-down node-down", catalog.GroupDown, ""},
		"a node reports a problem and then goes down": {func(fx *incidentFixture) {
			fx.editNodeReport("n2", func(r *cluster.Report) {
				r.Conditions = []incident.Condition{incident.New(catalog.DiskAlmostFull, incident.Subject{Node: "n2"})}
			})
			fx.run(time.Second)
			fx.silent["n2"] = true
		}, string(catalog.DiskAlmostFull) + " node-down", catalog.NodeDown, ""},
		"a node has sent the alert about its disk itself": {stage: func(fx *incidentFixture) {
			fx.editNodeReport("n2", func(r *cluster.Report) {
				r.Conditions = []incident.Condition{incident.New(catalog.DiskFailing, incident.Subject{Node: "n2"})}
				r.SentDiskAlert = true
			})
		}, active: "disk-failing"},
		"the owner has sent a quorum alert itself": {stage: func(fx *incidentFixture) {
			fx.setService("n1", startingResource)
			fx.measure(30, -1, cluster.Outage{LeaseExpired: true})
			fx.editNodeReport("n1", func(r *cluster.Report) { r.SentQuorumAlert = true })
		}, active: "group-down"},

		"the owner responds with errors in maintenance mode": {stage: func(fx *incidentFixture) {
			maintenance(fx, cluster.Scope{Node: "n1"})
			fx.setService("n1", erroringResource)
		}, active: "group-down"},
		"an outage outlasts maintenance mode": {func(fx *incidentFixture) {
			maintenance(fx, cluster.Scope{Group: "web", Resource: "tomcat"})
			fx.setService("n1", failedResource)
			fx.run(time.Minute)
			fx.state.Maintenance = nil
		}, "group-down", catalog.GroupDown, catalog.CauseResourceFailed},
		"a node is down in maintenance mode": {stage: func(fx *incidentFixture) {
			maintenance(fx, cluster.Scope{Node: "n2"})
			fx.silent["n2"] = true
		}, active: "node-down"},
		"the standby fails while another resource is in maintenance mode": {func(fx *incidentFixture) {
			maintenance(fx, cluster.Scope{Group: "web", Resource: "ip"})
			fx.setService("n2", failedResource)
		}, "standby-failed", catalog.StandbyFailed, catalog.CauseResourceFailed},

		"the owner of a group that runs everywhere fails": {func(fx *incidentFixture) {
			fx.runEverywhere()
			fx.setService("n1", failedResource)
			fx.measure(0, -1, cluster.Outage{Symptom: failedResource})
		}, "standby-failed", catalog.StandbyFailed, catalog.CauseResourceFailed},
		"the last node of such a group fails while the other is in maintenance mode": {func(fx *incidentFixture) {
			fx.runEverywhere()
			maintenance(fx, cluster.Scope{Node: "n1"})
			fx.setService("n1", failedResource)
			fx.setService("n2", failedResource)
		}, "group-down standby-failed standby-failed", catalog.GroupDown, catalog.CauseResourceFailed},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newIncidentFixture(t)
			c.stage(fx)
			fx.run(90 * time.Second)
			if got := fx.active(); got != c.active {
				t.Errorf("active incidents: got %q, want %q", got, c.active)
			}
			for _, in := range fx.state.Incidents.Open {
				if in.Notified && c.cause != "" && in.Cause.Code != c.cause {
					t.Errorf("cause of %s: got %s, want %s", in.Code, in.Cause.Code, c.cause)
				}
			}

			healthy := newIncidentFixture(t)
			fx.state.Policy, fx.state.Groups, fx.state.Maintenance = healthy.state.Policy, healthy.state.Groups, nil
			fx.view.Nodes, fx.view.Expired, fx.view.ShuttingDown, fx.silent = healthy.view.Nodes, nil, nil, nil
			fx.editNode("n2", func(n *cluster.NodeState) { n.Admin = cluster.AdminUp })
			fx.run(0)
			if got := fx.active(); got != "" {
				t.Errorf("still active after the recovery: %s", got)
			}
			fx.run(5 * time.Minute)
			want := ""
			if c.alert != "" {
				want = "+" + string(c.alert) + " -" + string(c.alert)
			}
			if got := notifications(fx.state); got != want || len(fx.state.Incidents.Open) > 0 {
				t.Errorf("notifications: got %q, want %q; open: %+v", got, want, fx.state.Incidents.Open)
			}
		})
	}
}

func TestBriefAbsencesAreNotNotified(t *testing.T) {
	for name, c := range map[string]struct {
		lasts time.Duration
		stage func(fx *incidentFixture)
	}{
		"a tolerated pause of the owner": {10 * time.Second, func(fx *incidentFixture) { fx.silent["n1"] = true }},
		"a reboot of the standby": {50 * time.Second, func(fx *incidentFixture) {
			fx.silent["n2"], fx.view.ShuttingDown = true, map[string]bool{"n2": true}
		}},
		"a patch of the standby": {50 * time.Second, func(fx *incidentFixture) {
			fx.setService("n2", cluster.ResourceReport{State: cluster.StateOffline, StoppedManually: true})
		}},
	} {
		fx := newIncidentFixture(t)
		c.stage(fx)
		fx.run(c.lasts)
		fx.silent = nil
		fx.setService("n2", upResource)
		fx.run(5 * time.Minute)
		if got := notifications(fx.state); got != "" {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

// A failover stays open until the previous owner is ready, so the failure, the move and the restart are one event.
func TestFailoverIsOneIncident(t *testing.T) {
	fx := newIncidentFixture(t)
	fx.setService("n1", hungResource)
	fx.measure(11, -1, cluster.Outage{Symptom: hungResource})
	fx.run(0)
	fx.move("n2", cluster.RuleFailover)
	for _, state := range []cluster.ResourceReport{hungResource, failedResource, startingResource} {
		fx.setService("n1", state)
		fx.run(30 * time.Second)
	}
	fx.setService("n1", upResource)
	fx.run(5 * time.Minute)
	if got, want := notifications(fx.state), "+group-failed-over -group-failed-over"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := fx.outage().Downtime.Total(fx.view.Wall); got != 11*time.Second {
		t.Errorf("the downtime is %v", got)
	}
}

// The end of the outage must not hide that the cluster has lost its redundancy.
func TestNodeThatStaysDownIsNotifiedAfterOutage(t *testing.T) {
	fx := newIncidentFixture(t)
	fx.silent["n1"] = true
	fx.run(12 * time.Second)
	fx.view.Expired = map[string][]string{"n1": {"n3", "w"}}
	fx.run(0)
	fx.setService("n2", startingResource)
	fx.move("n2", cluster.RuleNodeLost)
	fx.run(40 * time.Second)
	fx.setService("n2", upResource)
	fx.run(time.Minute)
	if got, want := notifications(fx.state), "+group-down -group-down"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if in := fx.outage(); in.Cause.Code != catalog.CauseOwnerLost || in.Downtime.Total(fx.view.Wall) != 52*time.Second {
		t.Errorf("got %+v", in)
	}
	fx.run(2 * time.Minute)
	if got, want := notifications(fx.state), "+group-down -group-down +group-failed-over"; got != want {
		t.Errorf("later: got %q, want %q", got, want)
	}
}

func TestQuickRestartIsNotified(t *testing.T) {
	fx := newIncidentFixture(t)
	restarted := upResource
	restarted.Restarts = 1
	fx.setService("n1", restarted)
	fx.editReport("n1", func(r *cluster.GroupReport) { r.Steady = false })
	fx.measure(3, 0, cluster.Outage{Symptom: failedResource})
	fx.run(10 * time.Second)
	fx.editReport("n1", func(r *cluster.GroupReport) { r.Steady = true })
	fx.run(time.Minute)
	if got, want := notifications(fx.state), "+resource-restarted -resource-restarted"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// No leader sees the individual periods, because they are those without quorum.
func TestDowntimeIsSumOfPeriods(t *testing.T) {
	for name, ownerClock := range map[string]int{"same clocks": 0, "the clock of the owner is ahead": 3600} {
		fx := newIncidentFixture(t)
		wall := fx.view.Wall
		fx.view.Wall = wall.Add(time.Duration(ownerClock) * time.Second)
		for _, p := range [][2]int{{31, 29}, {20, 17}, {2, 0}} {
			fx.measure(p[0], p[1], cluster.Outage{LeaseExpired: true})
		}
		fx.view.Wall = wall
		fx.run(time.Minute)
		in := fx.outage()
		if got := in.Downtime.Total(fx.view.Wall); got != 7*time.Second || in.End.Sub(in.Since) != 31*time.Second {
			t.Errorf("%s: %v of downtime in %+v", name, got, in)
		}
		if in.Cause.Code != catalog.CauseLeaseExpired || fx.state.Incidents.LastID != 1 || !in.Resolved {
			t.Errorf("%s: got %+v", name, fx.state.Incidents)
		}
	}
}

// For clients, an outage lasts from the power failure until the service has started, not until quorum is back (E1).
func TestOutageIncludesTimeWithoutPower(t *testing.T) {
	fx := newIncidentFixture(t)
	fx.run(time.Hour)
	fx.setLeaderless(map[string][2]int{"n1": {600, 0}, "n2": {600, 0}, "n3": {600, 0}, "w": {600, 0}}, true)
	fx.setService("n1", startingResource)
	fx.measure(1, -1, cluster.Outage{AtAgentStart: true})
	fx.run(2 * time.Second)
	fx.setService("n1", upResource)
	fx.measure(3, 0, cluster.Outage{AtAgentStart: true})
	fx.run(time.Minute)
	if got := fx.outage().Downtime.Total(fx.view.Wall); got != 602*time.Second {
		t.Errorf("the downtime is %v", got)
	}
	// The outage was over before an alert was due, but it must not go unreported.
	if got := notifications(fx.state); got != "-group-down" {
		t.Errorf("got %q", got)
	}
}

// A machine that was restored or cloned has not known a leader for a long time, although the group was available.
func TestOutageExcludesTimeInWhichOnlyTheOwnerKnewNoLeader(t *testing.T) {
	fx := newIncidentFixture(t)
	fx.run(time.Hour)
	fx.setLeaderless(map[string][2]int{"n1": {149, 0}, "n2": {}, "n3": {}, "w": {}}, true)
	fx.setService("n1", startingResource)
	fx.measure(1, -1, cluster.Outage{AtAgentStart: true})
	fx.run(48 * time.Second)
	fx.setService("n1", upResource)
	fx.measure(49, 0, cluster.Outage{AtAgentStart: true})
	fx.run(time.Minute)
	if got := fx.outage().Downtime.Total(fx.view.Wall); got != 49*time.Second {
		t.Errorf("the downtime is %v", got)
	}
}

// A standby that fails every 30 seconds for an hour must not flood the receivers.
func TestFlappingStandbyIsDamped(t *testing.T) {
	fx := newIncidentFixture(t)
	for range 120 {
		fx.setService("n2", failedResource)
		fx.run(15 * time.Second)
		fx.setService("n2", upResource)
		fx.run(15 * time.Second)
	}
	if alerts := strings.Count(notifications(fx.state), "+"); alerts < 1 || alerts > 6 {
		t.Errorf("%d alerts in an hour", alerts)
	}
}

// A standby that has failed already must still raise the critical alert when an exclusive service appears there.
func TestFailedStandbyThatBecomesBlockedIsNotifiedAgain(t *testing.T) {
	fx := newIncidentFixture(t)
	fx.setService("n2", failedResource)
	fx.run(time.Minute)
	fx.editReport("n2", func(r *cluster.GroupReport) {
		r.Blocked = cluster.Obstacle{Resource: "ip", Why: catalog.Quote("process 7 runs")}
	})
	fx.run(time.Second)
	if got, want := notifications(fx.state), "+standby-failed +resource-blocked"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The leader's own report reaches the scheduler without being encoded, and a witness may be compromised. Neither may
// cause a write to the Raft log with every heartbeat.
func TestReportedConditionsCauseFewWrites(t *testing.T) {
	fx := newIncidentFixture(t)
	before := fx.state.Incidents.Revision
	for i := range 100 {
		fx.editNodeReport("n3", func(r *cluster.Report) {
			r.Conditions = []incident.Condition{
				incident.New(catalog.DiskAlmostFull, incident.Subject{Node: "n3"}, "free", i),
				incident.New(catalog.DiskAlmostFull, incident.Subject{Node: "n3", Name: "ung\xfcltig"}, "dir", "ung\xfcltig"),
			}
		})
		fx.run(0)
		encoded, err := json.Marshal(fx.state.Incidents)
		fx.state.Incidents = incident.Log{}
		if err := errors.Join(err, json.Unmarshal(encoded, &fx.state.Incidents)); err != nil {
			t.Fatal(err)
		}
	}
	if log := fx.state.Incidents; log.Revision-before != 1 || len(log.Open) != 2 {
		t.Errorf("%d writes for %d incidents", log.Revision-before, len(log.Open))
	}
}

func TestStandbyThatFailsToStartIsNotReportedAsRecovered(t *testing.T) {
	for wantFailed, then := range map[string]cluster.ResourceReport{"n2": failedResource, "": upResource} {
		fx := newIncidentFixture(t)
		fx.setService("n2", startingResource)
		fx.run(time.Second)
		fx.setService("n2", then)
		fx.run(time.Minute)
		in, _ := fx.state.Incidents.Latest(groupKey(catalog.NoStandby, "web"))
		if !in.Resolved || in.Args["failed"] != wantFailed {
			t.Errorf("got %+v, want a resolved incident that names %q as failed", in, wantFailed)
		}
	}
}

// Two crashes cause two notifications, whatever the clock of the owner shows. The first is a long outage, and the second
// is only a quick restart.
func TestOutagesAreMatchedWithoutClocks(t *testing.T) {
	for name, offsets := range map[string][2]time.Duration{
		"equal":    {},
		"ahead":    {time.Hour, time.Hour},
		"behind":   {-time.Hour, -time.Hour},
		"set back": {time.Hour, 0},
	} {
		fx := newIncidentFixture(t)
		for i, seconds := range []int{40, 3} {
			measure := func(from, to int) {
				fx.view.Wall = fx.view.Wall.Add(offsets[i])
				fx.measure(from, to, cluster.Outage{Symptom: failedResource})
				fx.setService("n1", fx.view.Nodes["n1"].Report.Groups["web"].Resources["tomcat"])
				fx.view.Wall = fx.view.Wall.Add(-offsets[i])
			}
			if i == 0 {
				fx.setService("n1", failedResource)
				measure(0, -1)
				fx.run(40 * time.Second)
			}
			restarted := upResource
			restarted.Restarts = i + 1
			fx.setService("n1", restarted)
			measure(seconds, 0)
			fx.editReport("n1", func(r *cluster.GroupReport) { r.Steady = false })
			fx.run(time.Minute)
			fx.editReport("n1", func(r *cluster.GroupReport) { r.Steady = true })
			fx.run(15 * time.Minute)
		}

		if got, want := notifications(fx.state), "+group-down -group-down +resource-restarted -resource-restarted"; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
		if in := fx.outage(); offsets[1] >= 0 && in.Downtime.Total(fx.view.Wall) != 3*time.Second {
			t.Errorf("%s: the second outage was recorded as %+v", name, in.Downtime)
		}
	}
}

func TestStoppedServiceIsNotARenewedCertificate(t *testing.T) {
	fx := newIncidentFixture(t)
	expires := incident.New(catalog.ServiceCertificateExpires, incident.Subject{Node: "n1", Group: "web", Resource: "tomcat"})
	fx.editNodeReport("n1", func(r *cluster.Report) { r.Conditions = []incident.Condition{expires} })
	fx.run(time.Second)
	fx.editNodeReport("n1", func(r *cluster.Report) { r.Conditions = nil })
	for _, service := range []cluster.ResourceReport{startingResource, upResource} {
		fx.setService("n1", service)
		fx.setService("n2", service)
		fx.run(time.Second)
		if in, _ := fx.state.Incidents.Latest(expires.Key()); in.IsActive() == service.IsHealthy() {
			t.Errorf("while the service is %s: %+v", service.State, in)
		}
	}
}
