//go:build release

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/test/lab"
)

// loginCounterPage counts the requests since a login that Tomcat manages. With "?slow", it outlasts a stop's patience.
const loginCounterPage = `<%@ page contentType="text/plain" session="false" %><%
if (request.getParameter("slow") != null) Thread.sleep(4000);
HttpSession session = request.getSession();
if (request.getRemoteUser() == null) {
    request.login("user", "password");
    session.setAttribute("seen", 0);
}
int seen = (Integer) session.getAttribute("seen") + 1;
session.setAttribute("seen", seen);
%>node=<%= application.getInitParameter("node") %> seen=<%= seen %>
`

var quickApp = databaseApp{Name: mainApp.Name}

// sessionRecipe returns the code block of the manual's page that contains a text.
func sessionRecipe(t *testing.T, containing string) string {
	t.Helper()
	return recipeOfPage(t, "operate/keep-users-logged-in.md", containing)
}

// recipeOfPage is like sessionRecipe for any page.
func recipeOfPage(t *testing.T, name, containing string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/" + name)
	for _, block := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], containing) {
			return block[1]
		}
	}
	t.Fatalf("the manual has no example with %q (%v)", containing, err)
	return ""
}

// installLoginCounter installs quickApp and loginCounterPage, and adds elements to context.xml.
func installLoginCounter(s *tomcatSite, elements string) {
	(&databaseSite{tomcatSite: s}).deploy(quickApp, members...)
	for _, node := range members {
		s.runScript(node, "mkdir -p "+siteAppDir+"counter/WEB-INF")
		for file, text := range map[string]string{
			siteAppDir + "counter/index.jsp": loginCounterPage,
			"/etc/tomcat10/tomcat-users.xml": `<tomcat-users><user username="user" password="password"/></tomcat-users>`,
			"/etc/tomcat10/context.xml":      fmt.Sprintf(`<Context><Parameter name="node" value=%q/>%s</Context>`, node, elements),
		} {
			s.must(s.System(node).WriteFile(file, []byte(text), 0o644))
		}
	}
}

func (s *tomcatSite) startCounterUsers(count int, query string) *lab.Users {
	users := lab.StartUsers(lab.UserOptions{From: s.Lab.Client(), Count: count, Pause: 500 * time.Millisecond, Timeout: 15 * time.Second,
		URL: fmt.Sprintf("http://%s:%d/counter/%s", s.VIP.Addr(), Port, query)})
	s.t.Cleanup(func() { users.Close() })
	return users
}

// expectNoLogout waits until a node has served every user, and checks that their sessions have stayed exact.
func (s *tomcatSite) expectNoLogout(event, node string, all ...*lab.Users) {
	s.t.Helper()
	s.waitAvailableOn(node, 4*time.Minute)
	since := time.Now()
	for _, users := range all {
		s.within(2*time.Minute, "all users are served after "+event, func() (bool, string) {
			return users.Answered(time.Since(since)), users.Report().String()
		})
		if r := users.Report(); r.Lost > 0 || r.Stale > 0 {
			s.t.Fatalf("after %s: %s", event, r)
		}
	}
}

func (s *tomcatSite) waitSessionsStatus(want cluster.Sessions) {
	s.t.Helper()
	s.within(time.Minute, "the sessions are reported as "+string(want), func() (bool, string) {
		st, err := s.Status(s.ctx)
		return MainGroup(st).Sessions == want, fmt.Sprint(MainGroup(st).Sessions, err)
	})
}

func TestSessionsMoveWithColdGroup(t *testing.T) {
	t.Parallel()
	s := newDatabaseSite(t, siteOptions{Cold: true, Prepare: func(s *tomcatSite) {
		installLoginCounter(s, sessionRecipe(t, "pathname"))
	}})
	s.waitSessionsStatus(cluster.SessionsMoved)
	session, users, slowUsers := s.logIn(), s.startCounterUsers(50, ""), s.startCounterUsers(5, "?slow")
	expectKept := func(event, node string) {
		t.Helper()
		s.expectNoLogout(event, node, users, slowUsers)
		s.expectSession(session)
	}
	expectKept("the login", "tomcat1")

	s.runCommand("tomcat1", "hactl", "switchover", Group, "--wait")
	expectKept("a switchover", "tomcat2")

	s.deploy(databaseApp{Name: quickApp.Name, Broken: true}, "tomcat1")
	s.mustBeReady()
	starts := s.countStarts()
	if out, err := s.Hactl(s.ctx, "tomcat1", "switchover", Group, "--wait"); err == nil || s.countStarts() == starts {
		t.Fatalf("the start of a broken application has not failed: %s", out)
	}
	expectKept("a rollback", "tomcat2")
	s.deploy(quickApp, "tomcat1")

	s.runCommand("tomcat1", "hactl", "group", "offline", Group, "--yes", "--wait")
	s.runScript("tomcat2", "cp -a /var/lib/tomcat10/work/Catalina /root/outdated && systemctl restart had")
	s.runCommand("tomcat1", "hactl", "group", "online", Group, "--wait")
	s.mustBeReady()
	first := s.owner()
	expectKept("offline, an agent restart and online", first)

	s.must(s.reboot(s.ctx, first, "systemctl", "reboot"))
	expectKept("a reboot of the owner", OtherMember(first))
	s.mustBeReady()
	if first == "tomcat1" {
		s.runScript("tomcat2", "systemctl stop had && systemctl start had")
		expectKept("a stop of the agent", "tomcat1")
		s.mustBeReady()
	}

	s.runScript("tomcat2", "test -s /root/outdated/localhost/ROOT/SESSIONS.ser && cp -a /root/outdated/. /var/lib/tomcat10/work/Catalina")
	s.must(s.Lab.Node("tomcat1").PowerCut())
	s.waitAvailableOn("tomcat2", 4*time.Minute)
	if r := s.get("/session", session); r.Status != http.StatusUnauthorized {
		t.Errorf("a failover has loaded an outdated file: %+v", r)
	}
}

func TestSessionsInDatabase(t *testing.T) {
	t.Parallel()
	s := newDatabaseSite(t, siteOptions{Prepare: func(s *tomcatSite) {
		for _, statement := range [][2]string{
			{"postgres", "create user idm"}, {"postgres", "create database idm owner idm"}, {"idm", sessionRecipe(t, "CREATE TABLE")},
		} {
			psql := s.Lab.Client().Command(s.ctx, "psql", "-h", s.Lab.Client().Addr(0).String(), "-U", statement[0], "-c", statement[1])
			if out, err := psql.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", statement[1], err, out)
			}
		}
		installLoginCounter(s, sessionRecipe(t, "DataSourceStore"))
	}})
	s.waitSessionsStatus(cluster.SessionsShared)
	users := s.startCounterUsers(50, "")
	s.expectNoLogout("the login", "tomcat1", users)

	for _, node := range []string{"tomcat2", "tomcat1"} {
		s.runCommand(node, "hactl", "switchover", Group, "--wait")
		s.expectNoLogout("a switchover", node, users)
		s.mustBeReady()
	}
	s.must(s.Lab.Node("tomcat1").PowerCut())
	s.expectNoLogout("a power failure", "tomcat2", users)
}
