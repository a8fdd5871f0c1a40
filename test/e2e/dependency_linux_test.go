//go:build release

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/notify"
)

// The probed page works without the database. The witness runs the same application as a single server.
func TestListedDatabaseWithPassingProbes(t *testing.T) {
	t.Parallel()
	const single = "witness"
	app := databaseApp{Name: mainApp.Name}
	s := findPostgres(t)
	newTomcatSite(t, siteOptions{Cold: true, ResourceTOML: namedDatabase,
		Probes: `{ type = "http", url = "http://127.0.0.1:8080/welcome" }`,
		Prepare: func(site *tomcatSite) {
			s.tomcatSite = site
			s.installDatabase()
			s.deploy(app, Nodes...)
			s.must(s.System(single).CopyIn(jdbcDriverJar, "/var/lib/tomcat10/lib/postgresql.jar"))
			s.runScript(single, fmt.Sprintf("echo %s db1 >>/etc/hosts; systemctl restart %s", s.Lab.Client().Addr(0), TomcatUnit))
		}})
	defer func() { t.Log(s.runScript("tomcat1", "hactl events"), s.notificationTitles()) }()

	expectOutput := func(command, want string) {
		t.Helper()
		if out := s.runCommand("tomcat1", "sh", "-c", command); !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("the output of %q lacks %q", command, want)
		}
	}
	waitSingleServer := func(status int) {
		t.Helper()
		s.within(time.Minute, fmt.Sprint("the single server responds with ", status), func() (bool, string) {
			out, _ := s.Shell(s.ctx, single, "timeout", "10", "bash", "-c",
				`exec 3<>/dev/tcp/127.0.0.1/8080; printf 'GET /health HTTP/1.0\r\n\r\n' >&3; head -1 <&3`)
			return strings.Contains(out, fmt.Sprint("HTTP/1.1 ", status)), out
		})
	}
	unblockDatabase := func() { s.must(s.Lab.Client().Command(s.ctx, "nft", "delete table inet db").Run()) }

	waitSingleServer(http.StatusOK)
	session, starts := s.logIn(), s.countStarts()
	expectOutput("hactl validate || true", databaseEndpoint+" accepts connections")

	t.Log("The database is down.")
	s.stopDatabase()
	t.Log(s.waitAlert(catalog.DependencyUnreachable, time.Minute).Text)
	waitSingleServer(http.StatusInternalServerError)
	expectOutput("hactl status || true", "DEGRADED")
	expectOutput("hactl why "+Group, "is unreachable from all members")
	expectOutput("hactl validate || true", "is unreachable from tomcat2")
	expectOutput("hactl apply /root/cluster.toml 2>&1", "is unreachable from tomcat2")
	s.startDatabase()
	waitSingleServer(http.StatusOK)
	s.waitAvailableOn("tomcat1", time.Minute)
	s.waitGroup("the incident has ended", func(st api.Status, _ api.GroupStatus) bool { return !st.HasIncident(catalog.DependencyUnreachable) })
	s.waitNotification(time.Minute, "the resolution", func(m notify.Message) bool { return m.Code == catalog.DependencyUnreachable && m.Resolved })

	t.Log("Only the owner is cut off.")
	s.blockDatabase("tomcat1")
	s.within(time.Minute, "the status names the owner", func() (bool, string) {
		out := s.runScript("tomcat1", "hactl status || true")
		return strings.Contains(unwrapLines(out), "but tomcat2 reaches it"), out
	})
	expectOutput("hactl why "+Group, "is unreachable from tomcat1")
	unblockDatabase()
	s.expectSession(session)
	if got := s.countStarts() - starts; got > 0 {
		t.Errorf("Tomcat was started %d times", got)
	}

	t.Log("The database returns after a failed start, and the owner notices that last.")
	s.runCommand("tomcat1", "hactl", "group", "offline", Group, "--yes", "--wait")
	s.stopDatabase()
	s.runScript(single, "systemctl restart "+TomcatUnit)
	s.runCommand("tomcat1", "hactl", "group", "online", Group)
	waitNote := func(code catalog.Code) {
		s.waitGroup(string(code), func(_ api.Status, g api.GroupStatus) bool {
			_, found := g.FindNote(code)
			return found
		})
	}
	waitNote(catalog.WaitSharedCause)
	waitSingleServer(http.StatusNotFound)
	owner := s.owner() // The group may have started on tomcat2, which was the last to reach the database.
	s.blockDatabase(owner)
	s.startDatabase()
	waitNote(catalog.WaitOwnerConnects)
	unblockDatabase()
	s.waitAvailableOn(owner, oneStart)
	waitSingleServer(http.StatusNotFound) // Nobody restarts it.
}
