package diagnostics

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/resources"
	"hacluster/resources/driver"
)

// showRecentErrors returns the lines that a service with this output shows as its recent errors.
func showRecentErrors(t *testing.T, log string) string {
	t.Helper()
	spec := resources.Spec{Kind: resources.KindProcess, Group: "web", Name: "app", StateDir: t.TempDir()}
	state := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "a"}}}
	svc := Service{Node: "a", State: func() cluster.State { return state }, Saved: NewExcerpts(time.Now, func() string { return "" }),
		Specs: func() []resources.Spec { return []resources.Spec{spec} }}
	if err := os.WriteFile(driver.LogFile(spec), []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, x := range svc.RecentErrors(t.Context(), "web") {
		lines = append(lines, x.Lines...)
	}
	return strings.Join(lines, "\n")
}

// The database was down, then lacked a table, and is now read-only.
func TestRecentErrorsBeginWithTheLatest(t *testing.T) {
	got := showRecentErrors(t, readTomcatLog(t, "requests"))
	current, repaired := strings.Index(got, "read-only transaction"), strings.Index(got, "does not exist")
	if current < 0 || repaired < current || strings.Count(got, "read-only") != 1 || strings.Contains(got, "4ACBE42D") {
		t.Errorf("got\n%s", got)
	}
}

// The message about a JSP quotes its source, so the exception follows several lines later.
func TestRecentErrorKeepsItsException(t *testing.T) {
	lines := strings.Split(showRecentErrors(t, readTomcatLog(t, "failing-page")), "\n")
	if len(lines) != 4 || !strings.Contains(lines[0], "page.jsp") || !strings.Contains(lines[1], "IllegalStateException") {
		t.Errorf("got %q", lines)
	}
}

func TestOldErrorsAreNotRecent(t *testing.T) {
	requests, apache := readTomcatLog(t, "requests"), readTomcatLog(t, "apache")
	if got := showRecentErrors(t, apache); !strings.Contains(got, "AH00957") {
		t.Errorf("Apache's error is missing in\n%s", got)
	}

	// Each log continues with one of its routine messages at a later time.
	tomcatNote := regexp.MustCompile(`(?m)^.* INFO .*\n`).FindString(requests)
	apacheNote := regexp.MustCompile(`(?m)^.*:notice.*\n`).FindString(apache)
	for name, log := range map[string]string{
		"an error of the start":  readTomcatLog(t, "keystore-password"),
		"Tomcat, an hour later":  requests + strings.Replace(tomcatNote, " 18:", " 19:", 1),
		"Apache, an hour later":  apache + strings.Replace(apacheNote, " 18:", " 19:", 1),
		"Apache, on another day": apache + strings.Replace(apacheNote, "Sat Jan 09", "Sun Jan 10", 1),
	} {
		if got := showRecentErrors(t, log); got != "" {
			t.Errorf("%s:\n%s", name, got)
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

func TestLogWithTheLatestErrorIsShown(t *testing.T) {
	now, apache := time.Now(), readTomcatLog(t, "apache") // Its routine messages continue for some seconds after its error.
	logs := []recentLog{{apache, "repaired", now}, {readTomcatLog(t, "requests"), "current", now.Add(-time.Second)}}
	if log, failedAt := findLatestError(logs, now.Add(-maxLogAge)); log.source != "current" || now.Sub(failedAt) != 5*time.Second {
		t.Errorf("got the log %q, whose error is %v old", log.source, now.Sub(failedAt))
	}
}
