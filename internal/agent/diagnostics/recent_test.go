package diagnostics

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/resources"
	"hacluster/resources/driver"
)

func TestRecentErrorsOfAServiceThatPassesItsProbes(t *testing.T) {
	const (
		start = "09-Jan-2027 10:00:00.000 SEVERE [main] a.B.c An optional library is missing\n" +
			"09-Jan-2027 10:00:01.000 INFO [main] org.apache.catalina.startup.Catalina.start Server startup in [900] milliseconds\n"
		request = "09-Jan-2027 10:01:00.000 SEVERE [exec-1] a.B.invoke Servlet.service() threw exception for 8F1C0A7E55D24B6C9A3E71B2D0C4F688\n" +
			"\torg.postgresql.util.PSQLException: cannot execute INSERT in a read-only transaction, password=s3cr3t\n" +
			"\t\tat shop.Orders.add(Orders.java:12)\n"
		routine = "09-Jan-2027 10:01:05.000 INFO [exec-2] a.B.log A user has logged out\n"
		later   = "09-Jan-2027 10:30:00.000 INFO [exec-2] a.B.log The cache was cleared\n"
	)
	spec := resources.Spec{Kind: resources.KindProcess, Group: "web", Name: "app", StateDir: t.TempDir()}
	state := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "a"}}}
	svc := Service{Node: "a", State: func() cluster.State { return state }, Saved: NewExcerpts(time.Now, func() string { return "" }),
		Specs: func() []resources.Spec { return []resources.Spec{spec} }}

	for log, wantLines := range map[string]int{start + routine: 0, start + request + request + routine: 2, start + request + later: 0} {
		if err := os.WriteFile(driver.LogFile(spec), []byte(log), 0o600); err != nil {
			t.Fatal(err)
		}
		var lines []string
		for _, x := range svc.RecentErrors(t.Context(), "web") {
			lines = append(lines, x.Lines...)
		}
		got := strings.Join(lines, "\n")
		hasSecret := strings.Contains(got, "s3cr3t") || strings.Contains(got, "8F1C0A7E")
		if len(lines) != wantLines || hasSecret || wantLines > 0 && !strings.Contains(got, "read-only transaction") {
			t.Errorf("from\n%s\ngot\n%s", log, got)
		}
	}
}

func TestErrorsOfTheLastOutageAreNotRecent(t *testing.T) {
	spec := resources.Spec{Kind: resources.KindProcess, Group: "web", Name: "app", StateDir: t.TempDir()}
	loggedAt := time.Now().Add(-5 * time.Minute)
	log := driver.LogFile(spec)
	if err := errors.Join(os.WriteFile(log, []byte("ERROR no database\n"), 0o600), os.Chtimes(log, loggedAt, loggedAt)); err != nil {
		t.Fatal(err)
	}
	for endedAt, want := range map[time.Time]int{loggedAt.Add(time.Minute): 0, loggedAt.Add(-time.Minute): 1} {
		state := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "a"}}, Incidents: incident.Log{
			Recent: []incident.Incident{failure(catalog.GroupDown, endedAt.Add(-time.Hour), endedAt)},
			Open:   []incident.Incident{failure(catalog.StandbyFailed, endedAt, time.Time{})}}}
		svc := Service{Node: "a", State: func() cluster.State { return state }, Saved: NewExcerpts(time.Now, func() string { return "" }),
			Specs: func() []resources.Spec { return []resources.Spec{spec} }}
		if got := svc.RecentErrors(t.Context(), "web"); len(got) != want {
			t.Errorf("the outage ended %v after the error, and the excerpts are %+v", endedAt.Sub(loggedAt), got)
		}
	}
}
