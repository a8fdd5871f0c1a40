package console

import (
	"fmt"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

func TestTiles(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*api.Status)
		want   [3]level // service, redundancy, action needed
	}{
		"healthy": {func(*api.Status) {}, [3]level{levelOK, levelOK, levelOK}},
		"no ready standby": {func(st *api.Status) { st.Health, st.Groups[0].Standbys = api.HealthDegraded, nil },
			[3]level{levelOK, levelWarning, levelInfo}},
		"unreliable voter": {func(st *api.Status) { st.Quorum.Unreliable = []string{"w1"} },
			[3]level{levelOK, levelWarning, levelOK}},
		"maintenance mode": {func(st *api.Status) { st.Maintenance = cluster.Maintenances{{}} },
			[3]level{levelOK, levelWarning, levelInfo}},
		"group down": {func(st *api.Status) { st.Health, st.Groups[0].Availability = api.HealthDown, cluster.Down },
			[3]level{levelCritical, levelWarning, levelCritical}},
		"cold failover": {func(st *api.Status) { apitest.StartColdFailover(st, "n2") },
			[3]level{levelCritical, levelWarning, levelInfo}},
		"overdue start": {func(st *api.Status) { apitest.StartColdFailover(st, "n2"); st.Incidents[0].Recovering = false },
			[3]level{levelCritical, levelWarning, levelCritical}},
		"no leader": {func(st *api.Status) { st.Health, st.Stale = api.HealthDown, true },
			[3]level{levelCritical, levelCritical, levelCritical}},
	} {
		st := apitest.HealthyStatus(time.Now())
		c.change(&st)
		page := newPageState(st, nil)
		if got := [3]level{page.Service.Level, page.Redundancy.Level, page.ActionNeeded.Level}; got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestAutomaticRecoveryNeedsNoOperator(t *testing.T) {
	starting := catalog.New(catalog.CauseNoReadyStandby).With(catalog.New(catalog.NodeResourceNotReady))
	drained := catalog.New(catalog.CauseNoReadyStandby).With(catalog.New(catalog.NodeIsDrained))
	for name, c := range map[string]struct {
		condition incident.Condition
		want      bool
	}{
		"the standby is starting": {incident.Condition{Code: catalog.NoStandby, Cause: starting}, false},
		"the standby is drained":  {incident.Condition{Code: catalog.NoStandby, Cause: drained}, true},
		"the standby is hung":     {incident.Condition{Code: catalog.StandbyFailed, Cause: catalog.New(catalog.CauseResourceHung)}, false},
		"the standby has failed":  {incident.Condition{Code: catalog.StandbyFailed, Cause: catalog.New(catalog.CauseResourceFailed)}, true},
	} {
		var st api.Status
		apitest.AddIncident(&st, c.condition)
		if got := actionTile(st); (got.Level == levelWarning) != c.want {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestUrgentGroupsAreSentFirstWithResources(t *testing.T) {
	st := apitest.HealthyStatus(time.Now())
	for g := st.Groups[0]; len(st.Groups) < 100; st.Groups = append(st.Groups, g) {
		g.Name = fmt.Sprint("g", len(st.Groups))
	}
	st.Groups[99].Availability = cluster.Down
	groups := newPageState(st, nil).Groups
	if groups[0].Name != "g99" || groups[0].Resources == nil || groups[maxGroupsWithResources].Resources != nil {
		t.Errorf("the first group is %+v", groups[0])
	}
	if st.Groups[0].Name != "web" || st.Groups[0].Resources[0].Detail == "" {
		t.Error("the status that all streams share was modified")
	}
}

func TestEventRowHasTypedFields(t *testing.T) {
	row := newEventRow(cluster.Event{From: "n2", To: "n1", Reason: cluster.Reason{Rule: cluster.RuleFailover,
		Evidence: []catalog.Message{
			catalog.New(catalog.RequestedBy, "user", "anna"),
			catalog.New(catalog.DiagnosticsFile, "node", "n2", "file", `C:\had\evidence\dump.txt`),
		}}}, nil)
	want := eventRow{Severity: catalog.Warning, Code: "failover", Nodes: []string{"n2", "n1"}, User: "anna",
		Files: []diagnosticsFile{{Node: "n2", Name: "dump.txt"}}}
	if !reflect.DeepEqual(row, want) {
		t.Errorf("got %+v, want %+v", row, want)
	}
}

func TestSentencesUseTimeZoneOfBrowser(t *testing.T) {
	st := apitest.HealthyStatus(time.Now())
	st.Maintenance = cluster.Maintenances{{Until: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)}}
	page := newPageState(st, browserTimeFormat(httptest.NewRequest("GET", "/live?utc_offset=90", nil)))
	if len(page.Notices) != 1 || !strings.Contains(page.Notices[0].Text, "13:30:00 (UTC+01:30)") {
		t.Errorf("got %+v", page.Notices)
	}
}

func TestPlannedWorkNeedsNoAction(t *testing.T) {
	st := apitest.HealthyStatus(time.Now())
	st.Health, st.Groups[0].Availability, st.Groups[0].Standbys = api.HealthDegraded, cluster.Starting, nil
	st.Nodes[1].State, st.Nodes[1].Flags = api.NodePaused, []string{api.FlagDrained}
	st.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Deployment: &cluster.Deployment{Group: st.Groups[0].Name},
		Turns: []cluster.RollingTurn{{Node: st.Nodes[1].Name, Step: cluster.RollingDraining}}}}

	page := newPageState(st, nil)
	if got := [3]level{page.Service.Level, page.Redundancy.Level, page.ActionNeeded.Level}; got != [3]level{levelInfo, levelInfo, levelOK} {
		t.Errorf("the tiles have the levels %v", got)
	}
	if flags := page.Nodes[1].Flags; len(flags) > 0 {
		t.Errorf("the node has further states: %v", flags)
	}

	apitest.AddIncident(&st, incident.Condition{Code: catalog.DeployStalled})
	if got := newPageState(st, nil).ActionNeeded; got.Level != levelWarning {
		t.Errorf("the deployment hides an incident: %+v", got)
	}
}
