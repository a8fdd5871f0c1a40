//go:build release

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// These files make a web application that takes 5 seconds to deploy and has a page that can block on a lock. The page blocks
// only after three requests, one from the test and two from the probe. A probe that has never passed does not report a hang.
const (
	slowDescriptor = `<web-app xmlns="https://jakarta.ee/xml/ns/jakartaee" version="6.0" metadata-complete="true">
<servlet><servlet-name>slow</servlet-name><jsp-file>/slow.jsp</jsp-file><load-on-startup>1</load-on-startup></servlet>
</web-app>`
	slowPage = `<%! public void jspInit() { try { Thread.sleep(5000); } catch (InterruptedException e) { } } %>slow`
	lockPage = `<%! static final Object session = new Object();
static final java.util.concurrent.CountDownLatch logins = new java.util.concurrent.CountDownLatch(3);
static String login() { synchronized (session) { logins.countDown(); return "well"; } }
static String refresh() throws Exception { logins.await(); synchronized (session) { Thread.sleep(60000); return "late"; } } %>
<%= request.getParameter("late") == null ? login() : refresh() %>`
)

// With a real Tomcat, had must report which application is being deployed, which one failed to deploy, and
// where the threads of a hung application are blocked.
func TestTomcatDeploymentAndHangDiagnostics(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Timing: *timingFlag, Cold: true})
	must := func(out string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	const apps = "/var/lib/tomcat10/webapps/"
	for file, text := range map[string]string{"app/WEB-INF/web.xml": slowDescriptor, "app/slow.jsp": slowPage,
		"app/lock.jsp": lockPage, "broken.war": "no archive"} {
		must("", c.System(Nodes[1]).WriteFile(apps+file, []byte(text), 0o644))
	}
	text, err := c.systemdConfig()
	must("", err)
	text = strings.Replace(text, "http://127.0.0.1:8080/", "http://127.0.0.1:8080/app/lock.jsp", 1)
	text = strings.Replace(text, `max_latency = "2s"`, "interval = \"1s\"\ntimeout = \"900ms\"\n", 1)
	must(c.Hactl(ctx, Nodes[0], "group", "move", Group, "--to", Nodes[1]))
	detail := func(what, want string) {
		t.Helper()
		must("", c.waitUntil(ctx, what, func() (bool, string) {
			st, err := c.Status(ctx)
			for _, r := range MainGroup(st).Resources {
				if r.Node == Nodes[1] && strings.Contains(r.Detail, want) {
					return true, ""
				}
			}
			return false, fmt.Sprint(MainGroup(st).Resources, err)
		}))
	}
	detail("its progress is shown", "deploying app")
	detail("what was not deployed is shown", "broken failed to deploy: java.util.zip.ZipException")
	must(c.Shell(ctx, Nodes[1], "systemctl", "restart", "tomcat10"))
	detail("so it is after a restart by hand", "deploying app")
	detail("and its end", "broken failed to deploy")
	must(c.Shell(ctx, Nodes[1], "curl", "-sf", "http://127.0.0.1:8080/app/lock.jsp")) // This compiles the page.
	must("", c.System(Nodes[0]).WriteFile("/root/lock.toml", []byte(text), 0o644))
	must(c.Hactl(ctx, Nodes[0], "apply", "/root/lock.toml", "--wait"))
	late := c.System(Nodes[1]).Exec(ctx, "curl", "-s", "http://127.0.0.1:8080/app/lock.jsp?late")
	must("", late.Start())
	defer func() { _ = late.Process.Kill(); _ = late.Wait() }()
	must("", c.waitUntil(ctx, "hactl why names the method", func() (bool, string) {
		out, err := c.Hactl(ctx, Nodes[0], "why", Group)
		output := unwrapLines(out)
		return strings.Contains(output, "waiting for a lock in org.apache.jsp.lock_jsp.login") &&
			strings.Contains(output, "diagnostics are on "+Nodes[1]+" in "), fmt.Sprint(out, err)
	}))
}
