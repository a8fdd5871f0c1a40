//go:build release

package e2e

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/notify"
)

const (
	// oneStart is what a restart or a cold move may cost: the 40 seconds of mainApp, and the stop and the start of a JVM
	// on a busy machine.
	oneStart = 80 * time.Second
	// beyondFailingTimeout is long enough to show that the default failing_timeout has no effect.
	beyondFailingTimeout = 6 * time.Minute
	databaseOutage       = 7 * time.Minute

	namedDatabase = `external_dependencies = ["` + databaseEndpoint + `"]`
)

// With default settings, recovery must not cost a logged-in user more than the limits of each row. Afterwards, the
// standby must be ready without any command.
func TestRecoveryOutcomes(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name      string
		site      siteOptions
		otherApps []databaseApp
		// story causes the fault, and returns when the application should be available for good.
		story func(*databaseSite)

		maxDowntime           time.Duration
		maxStarts, maxLogouts int
		standbyStaysBroken    bool
	}{
		{name: "pages take 1.3s", site: siteOptions{Cold: true}, story: slowDownPages(1300 * time.Millisecond)},
		{name: "pages take 8s in a hot pair", story: slowDownPages(8 * time.Second)},
		{name: "one of two applications is broken", story: breakSecondApplication,
			otherApps: []databaseApp{{Name: "reports"}},
			site: siteOptions{Cold: true, Probes: `
				{ name = "main", type = "http", application = "ROOT", url = "http://127.0.0.1:8080/health" },
				{ name = "reports", type = "http", application = "reports", url = "http://127.0.0.1:8080/reports/health" }`}},
		{name: "only the health page fails", site: siteOptions{Cold: true}, story: breakHealthPage,
			maxDowntime: 2 * oneStart, maxStarts: 2, maxLogouts: 2},
		{name: "named database is down", site: siteOptions{Cold: true, ResourceTOML: namedDatabase}, story: stopNamedDatabase,
			maxDowntime: databaseOutage + 15*time.Second},
		{name: "unnamed database is down", site: siteOptions{Cold: true}, story: stopUnnamedDatabase,
			maxDowntime: databaseOutage + 6*time.Minute, maxStarts: 10, maxLogouts: 1},
		{name: "only the owner loses the database", site: siteOptions{Cold: true, ResourceTOML: namedDatabase},
			story: cutOwnerOffDatabase, maxDowntime: time.Minute + oneStart, maxStarts: 1, maxLogouts: 1, standbyStaysBroken: true},
		{name: "Tomcat starts before its database", site: siteOptions{Cold: true, ResourceTOML: namedDatabase},
			story: startBeforeDatabase, maxDowntime: 40*time.Second + oneStart, maxStarts: 2, maxLogouts: 1},
		{name: "switchover to a broken WAR", site: siteOptions{Cold: true}, story: switchToBrokenWAR,
			maxDowntime: 30*time.Second + oneStart, maxStarts: 2, maxLogouts: 1, standbyStaysBroken: true},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			s := newDatabaseSite(t, row.site, row.otherApps...)
			s.waitVerifiedBy("tomcat2", "witness")
			defer func() {
				s.runCommand("tomcat1", "hactl", "events")
				t.Log("notifications:\n", s.notificationTitles())
			}()
			startsBefore := s.countStarts()
			finishUser := s.startUser()

			row.story(s)
			s.waitAvailable(6 * time.Minute)
			if !row.standbyStaysBroken {
				s.waitGroup("the standby is ready", func(_ api.Status, g api.GroupStatus) bool { return g.HasReadyStandby() })
			}

			got, starts := finishUser(), s.countStarts()-startsBefore
			t.Logf("result: %+v, %d starts", got, starts)
			if got.Downtime > row.maxDowntime || got.Logouts > row.maxLogouts || starts > row.maxStarts {
				t.Errorf("want at most %s of downtime, %d logouts and %d starts", row.maxDowntime, row.maxLogouts, row.maxStarts)
			}
		})
	}
}

func slowDownPages(delay time.Duration) func(*databaseSite) {
	return func(s *databaseSite) {
		s.delayPages(delay)
		time.Sleep(beyondFailingTimeout)
		s.expectNoOutageAlert()
		s.delayPages(0)
	}
}

func breakSecondApplication(s *databaseSite) {
	s.deploy(databaseApp{Name: "reports", Broken: true}, members...)
	time.Sleep(beyondFailingTimeout)
	s.t.Log(s.waitAlert(catalog.DeploymentFailed, 0).Text)
	s.expectNoOutageAlert()
}

// The cluster guesses after 5 and after 10 minutes. The third guess would be due after 20 minutes.
func breakHealthPage(s *databaseSite) {
	s.setFlag(flagHealthPageFails, members...)
	time.Sleep(15 * time.Minute)
	s.clearFlag(flagHealthPageFails, members...)
}

func stopNamedDatabase(s *databaseSite) {
	s.stopDatabase()
	time.Sleep(databaseOutage)
	outputs := map[string]string{
		"status": s.runScript("tomcat1", "hactl status || true"),
		"why":    s.runScript("tomcat1", "hactl why "+Group),
		"alert":  s.waitAlertOfSeverity(catalog.Critical, 0).Text,
	}
	s.startDatabase()

	for name, text := range outputs {
		s.t.Logf("%s:\n%s", name, text)
		if !strings.Contains(unwrapLines(text), "database at "+databaseEndpoint+" is unreachable from all members") {
			s.t.Errorf("%s does not name the database as the cause", name)
		}
	}

	// The return of the database must not trigger a restart either.
	s.waitNotification(2*time.Minute, "the end of the outage", func(m notify.Message) bool { return m.Resolved })
}

func stopUnnamedDatabase(s *databaseSite) {
	s.stopDatabase()
	time.Sleep(databaseOutage)
	s.startDatabase()
}

func cutOwnerOffDatabase(s *databaseSite) {
	s.blockDatabase("tomcat1")
	s.waitAvailableOn("tomcat2", 3*time.Minute)
}

func startBeforeDatabase(s *databaseSite) {
	s.runCommand("tomcat1", "hactl", "group", "offline", Group, "--yes", "--wait")
	s.stopDatabase()
	s.runCommand("tomcat1", "hactl", "group", "online", Group)
	time.Sleep(20 * time.Second)

	// On a busy machine, Tomcat may not have tried to connect yet.
	s.within(time.Minute, "the deployment has failed", func() (bool, string) {
		return strings.Contains(s.runScript("tomcat1", "journalctl --unit "+TomcatUnit), "startup failed"), ""
	})
	s.startDatabase()
}

func switchToBrokenWAR(s *databaseSite) {
	s.deploy(databaseApp{Name: mainApp.Name, Broken: true}, "tomcat2")
	out, err := s.Shell(s.ctx, "tomcat1", "hactl", "group", "move", Group, "--to", "tomcat2", "--wait")
	s.t.Log(out)
	if err == nil {
		s.t.Error("the switchover is reported as successful")
	}
	s.waitAvailableOn("tomcat1", 3*time.Minute)
}

// expectNoOutageAlert checks that no notification so far has claimed that clients cannot use the group.
func (s *tomcatSite) expectNoOutageAlert() {
	s.t.Helper()
	for _, m := range s.notifications() {
		if m.Severity == catalog.Critical {
			s.t.Errorf("unexpected alert: %s\n%s", m.Title, m.Text)
		}
	}
}
