package explain

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/reporting"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// runUntilAlert lets the scheduler decide about a cold group that is failing on n1, while the members cannot connect to the
// given dependencies. It returns the incident at the moment of its notification, and the notes about the group.
func runUntilAlert(t *testing.T, failingTimeout time.Duration, unreachable []string) (alert incident.Description, notes []catalog.Message) {
	t.Helper()
	tomcat := clustertest.Resource("tomcat")
	tomcat.ExternalDependencies = []string{"db1:5432"}
	group := clustertest.Group("web", tomcat)
	group.FailingTimeout = failingTimeout
	st := clustertest.State(t)
	st.Policy = cluster.Policy{Groups: []cluster.GroupPolicy{group}, SuspectAfter: time.Second}
	st = clustertest.Apply(t, st, cluster.Proposal{Command: cluster.Assign{Group: "web", To: "n1"}, At: clustertest.Wall.Add(-time.Hour)})

	failing := cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthFailing, Symptom: cluster.SymptomErrors,
		FailedProbes: []string{"http"}, HasWorked: true}
	view := scheduler.View{Self: "n2", LeaderSince: clustertest.Boot.Add(-time.Hour), Nodes: map[string]scheduler.Node{}}
	for elapsed := time.Duration(0); elapsed < time.Minute; elapsed += time.Second {
		now := clustertest.Boot.Add(elapsed)
		view.Wall = clustertest.Wall.Add(elapsed)
		for name, node := range st.Nodes {
			report := cluster.GroupReport{Ready: true, Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateOffline}},
				Dependencies: cluster.DependencyReport{Check: st.Groups["web"].Recovery.DependencyCheck, Unreachable: unreachable}}
			if name == "n1" {
				report.Epoch, report.Holding, report.Resources["tomcat"] = 1, true, failing
			}
			view.Nodes[name] = scheduler.Node{LastSeen: now, Report: cluster.Report{Node: name, ID: node.ID,
				ConfigVersion: st.ConfigVersion, Groups: map[string]cluster.GroupReport{"web": report}}}
		}

		decision := scheduler.DecideAndReport(st.Policy, st, view, now, reporting.Report)
		view.Timers = decision.Timers
		for _, proposal := range decision.Commands {
			proposal.At = view.Wall
			st = clustertest.Apply(t, st, proposal)
		}

		for _, in := range st.Incidents.Open {
			if in.Code == catalog.GroupDown && in.Notified {
				for _, note := range decision.Notes {
					notes = append(notes, note.Message)
				}
				return in.Describe(view.Wall, nil), notes
			}
		}
	}
	t.Fatal("no alert was sent")
	return alert, nil
}

func TestOutageStatesCauseAndNextStep(t *testing.T) {
	for name, c := range map[string]struct {
		failingTimeout time.Duration
		unreachable    []string
		cause, step    string
	}{
		"the database is down":   {5 * time.Minute, []string{"db1:5432"}, "The database at db1:5432 is unreachable from all members", "12:30:00"},
		"the database is up":     {5 * time.Minute, nil, "tomcat", "12:05:00"},
		"guesses are turned off": {0, nil, "tomcat", "failing_timeout"},
	} {
		t.Run(name, func(t *testing.T) {
			alert, notes := runUntilAlert(t, c.failingTimeout, c.unreachable)
			if !strings.Contains(alert.Cause, c.cause) || !strings.Contains(alert.Remedy, c.step) {
				t.Errorf("the alert says: %s %s", alert.Cause, alert.Remedy)
			}

			// `hactl status` and `hactl why` state the step once: in the incident, or as a note until there is one.
			g := api.GroupStatus{Name: "web", Owner: "n1", Availability: cluster.Down, Notes: notes}
			if why := Group(api.Status{}, nil, g, nil); len(why.Notes) != 1 || !strings.Contains(why.Notes[0], c.step) {
				t.Errorf("the notes without an incident: %q", why.Notes)
			}
			if why := Group(api.Status{Incidents: []incident.Description{alert}}, nil, g, nil); len(why.Incidents) != 1 || len(why.Notes) != 0 {
				t.Errorf("with the incident: %+v", why)
			}
		})
	}
}

// A cold standby probably has the same fault, such as a wrong database password, and the move would end all logins.
func TestErrorsAloneAreNoReasonForASwitchover(t *testing.T) {
	alert, notes := runUntilAlert(t, 5*time.Minute, nil)
	g := api.GroupStatus{Name: "web", Owner: "n1", Availability: cluster.Down, Notes: notes,
		Standbys: []api.StandbyStatus{{Node: "n2", Ready: true}}}
	for _, incidents := range [][]incident.Description{nil, {alert}} {
		why := Group(api.Status{Incidents: incidents}, nil, g, nil)
		if advice := alert.Remedy + strings.Join(why.Notes, " "); strings.Contains(advice, "hactl switchover") {
			t.Errorf("the advice is: %s", advice)
		}
	}
}
