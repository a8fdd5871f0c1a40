package scheduler

import (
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
	stoppedResource  = cluster.ResourceReport{State: cluster.StateOffline}
	startingResource = cluster.ResourceReport{State: cluster.StateOnlinePending, Health: cluster.HealthStarting}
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
		for _, c := range decideAsLeader(fx.state.Policy, fx.state, fx.view, fx.now).Commands {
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

// A group without owner-only resources is restarted where it fails.
func TestActiveActiveGroupNeverFailsOver(t *testing.T) {
	for _, fault := range []cluster.ResourceReport{restartingResource, exhaustedResource, erroringResource} {
		fx := newIncidentFixture(t)
		fx.runEverywhere()
		fx.reportFault(fault)
		for _, c := range fx.decide().Commands {
			if c.Kind() == cluster.CmdRelease || c.Kind() == cluster.CmdTakeover {
				t.Errorf("%+v: the group moves: %s", fault, c.Reason.Message)
			}
		}
		fx.setSilent("n1", time.Minute)
		fx.view.Expired = map[string][]string{"n1": fx.state.Voters.Names}
		if !slices.ContainsFunc(fx.decide().Commands, func(c cluster.Proposal) bool {
			return c.Kind() == cluster.CmdTakeover && c.Reason.Everywhere
		}) {
			t.Errorf("%+v: the group stays on a lost node", fault)
		}
	}
}

func groupKey(code catalog.Code, group string) incident.Key {
	return incident.Key{Code: code, Subject: incident.Subject{Group: group}}
}

func groupNodeKey(code catalog.Code, group, node string) incident.Key {
	return incident.Key{Code: code, Subject: incident.Subject{Group: group, Node: node}}
}
