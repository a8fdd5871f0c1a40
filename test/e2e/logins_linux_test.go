//go:build release

package e2e

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

const formLoginElements = `<security-constraint>
  <web-resource-collection><url-pattern>/account.txt</url-pattern></web-resource-collection>
  <auth-constraint><role-name>user</role-name></auth-constraint>
</security-constraint>
<login-config>
  <auth-method>FORM</auth-method>
  <form-login-config><form-login-page>/form.txt</form-login-page><form-error-page>/form.txt</form-error-page></form-login-config>
</login-config>
<security-role><role-name>user</role-name></security-role>`

// A loginSite is a cold shopSite with a second application, the forum, which uses Tomcat's FORM login. Its context.xml saves
// sessions, but lacks persistAuthentication.
type loginSite struct{ *shopSite }

func newLoginSite(t *testing.T) loginSite {
	return loginSite{newShopSite(t, shopOptions{Prepare: func(shop *shopSite) {
		s := loginSite{shop}
		for _, node := range members {
			s.run(node, "install -o tomcat "+s.writeForum(node, "forum.war", "")+" "+siteAppDir)
			s.run(node, `echo '<tomcat-users><user username="demo" password="demo" roles="user"/></tomcat-users>' `+
				">/etc/tomcat10/tomcat-users.xml")
		}
	}})}
}

// writeForum writes a WAR file whose web.xml has additional elements, and returns its path.
func (s loginSite) writeForum(node, name, elements string) string {
	war, err := buildArchive(map[string]string{
		"WEB-INF/web.xml": `<web-app xmlns="https://jakarta.ee/xml/ns/jakartaee" version="6.0" metadata-complete="true">` +
			"<absolute-ordering/>" + formLoginElements + elements + "</web-app>",
		"index.html":  `<meta http-equiv="refresh" content="0;url=list.jsp">`,
		"form.txt":    "form",
		"account.txt": "account",
		"list.jsp": `<% if (request.getParameter("login") != null) request.login("demo", "demo");
if (request.getParameter("import") != null) session.setAttribute("job", new Object[] {new Object()}); %>`,
	})
	s.must(err)
	s.must(s.System(node).WriteFile("/srv/"+name, war, 0o644))
	return "/srv/" + name
}

func (s loginSite) deployForum(name, elements string) string {
	s.waitStandbyReady()
	return s.run("tomcat1", "hactl deploy --yes "+s.writeForum("tomcat1", name, elements))
}

func (s loginSite) logInToForum() *http.Cookie {
	s.t.Helper()
	r := s.getWithin(shopWaitLimit, "/forum/list.jsp?login")
	if len(r.Cookies) == 0 {
		s.t.Fatalf("the login has failed: %+v", r)
	}
	session := r.Cookies[len(r.Cookies)-1]
	s.expectForumPage(session, "account")
	return session
}

// expectForumPage checks whether a user gets the account or the login form.
func (s loginSite) expectForumPage(session *http.Cookie, want string) {
	s.t.Helper()
	if r := s.getWithin(shopWaitLimit, "/forum/account.txt", session); r.Node != want {
		s.t.Errorf("the user did not get the %s: %+v", want, r)
	}
}

func (s loginSite) expectPhrases(output string, phrases ...string) {
	s.t.Helper()
	for _, phrase := range phrases {
		if !strings.Contains(strings.Join(strings.Fields(output), " "), phrase) {
			s.t.Errorf("the output lacks %q", phrase)
		}
	}
}

func (s loginSite) expectFindings(phrases ...string) {
	s.t.Helper()
	out, _ := s.try("tomcat1", "hactl validate") // Warnings change the exit code.
	s.expectPhrases(out, phrases...)
}

func (s loginSite) waitSessionIncident(code catalog.Code) {
	s.t.Helper()
	s.within(shopWaitLimit, "the status shows "+string(code), func() (bool, string) {
		st, err := s.Status(s.ctx)
		return st.HasIncident(code), fmt.Sprint(st.Incidents, err)
	})
	s.try("tomcat1", "hactl status")
}

func TestLostLoginsAreReported(t *testing.T) {
	t.Parallel()
	s := newLoginSite(t)

	// Without persistAuthentication, Tomcat saves the session but not the login.
	session := s.logInToForum()
	s.waitSessionsStatus(cluster.SessionsLost)
	s.expectFindings("/forum uses Tomcat's FORM login", "persistAuthentication")
	s.must(s.System("tomcat1").WriteFile("/srv/context.xml", []byte("<Context>"+sessionRecipe(t, "pathname")+"</Context>"), 0o644))
	s.expectPhrases(s.run("tomcat1", "hactl deploy --yes /srv/context.xml --to conf/"), "Users will have to log in again")
	s.expectForumPage(session, "form")

	// With it, the login even survives a new number of the WAR file.
	session = s.logInToForum()
	s.waitSessionsStatus(cluster.SessionsMoved)
	out := s.deployForum("forum##002.war", "")
	s.expectPhrases(out, "Saved sessions move with the group")
	s.expectForumPage(session, "account")
	if strings.Contains(out, "log in again") {
		t.Error("the deployment has reported a loss of sessions")
	}

	// An object that cannot be serialized damages the rest of the file.
	for user := range 10 {
		if session := s.logInToForum(); user < 3 {
			s.getWithin(shopWaitLimit, "/forum/list.jsp?import", session)
		}
	}
	s.expectPhrases(s.deployForum("forum##003.war", ""), "has logged an error about its sessions")
	s.waitSessionIncident(catalog.SessionLoadFailed)
	s.waitSessionIncident(catalog.SessionSaveFailed)
}

// The commands come from the manual.
func TestColdPairBecomesReplicated(t *testing.T) {
	t.Parallel()
	s := newLoginSite(t)
	step := func(containing string) string {
		return "set -e\n" + strings.ReplaceAll(recipeOfPage(t, "operate/keep-users-logged-in.md", containing), "idm", Group)
	}

	s.deployForum("forum.war", "<distributable/>")
	s.waitStandbyReady()
	first := s.owner()
	second := OtherMember(first)

	key := regexp.MustCompile(`HACTL_SESSION_KEY=\w+`).FindString(s.run(second, step("--write")))

	const edit = `hactl config show | sed -e 's/^standby = .*/standby = "hot"/' -e '/^unit =/a run_on = "every-node"' >/root/hot.toml
hactl config apply /root/hot.toml`
	s.run(second, strings.Replace(step("config edit"), "hactl config edit", edit, 1)) // An editor needs a terminal.
	session := s.logInToForum()

	s.run(first, strings.NewReplacer("HACTL_SESSION_KEY=KEY", key, "--node tomcat1", "--node "+first).Replace(step("HACTL_SESSION_KEY")))
	s.waitStandbyReady()
	s.expectFindings("a test session of /forum was replicated to tomcat1", "a test session of /forum was replicated to tomcat2",
		"sessions of /shop are not replicated")
	s.run(first, "hactl config drift && hactl switchover --wait")
	s.expectForumPage(session, "account")
	s.try(first, "hactl status")

	// Each way to lose replication again is reported.
	const warning = "turns off session replication"
	s.waitStandbyReady()
	s.expectPhrases(s.run(first, "hactl deploy --dry-run "+s.writeForum(first, "forum.war", "")), warning)
	if strings.Contains(s.run(first, "hactl deploy --dry-run "+s.writeForum(first, "forum.war", "<distributable />")), warning) {
		t.Error("a distributable WAR file got the warning")
	}
	s.getWithin(shopWaitLimit, "/forum/list.jsp?import", session)
	s.waitSessionIncident(catalog.SessionReplicationFailed)
	s.run(second, "cat /etc/tomcat10/context.xml.bak-* >/etc/tomcat10/context.xml")
	s.expectFindings("a <Manager> element overrides")
}
