//go:build release

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/app/balancer"
	"hacluster/internal/manage/api"
)

// Apache on the witness balances requests over both Tomcats, with both mod_jk and mod_proxy.
const (
	balancedPage = `<%@ page contentType="text/plain" %><% session.setAttribute("n", 1); Thread.sleep(20); %>ok`

	balancedWorkers = `worker.list=lb,jk-status
worker.lb.type=lb
worker.lb.balance_workers=tomcat1,tomcat2
worker.tomcat1.type=ajp13
worker.tomcat1.host=%s
worker.tomcat2.type=ajp13
worker.tomcat2.host=%s
worker.jk-status.type=status
`
	balancedSite = `ServerName web
<VirtualHost *:80>
	JkMount /session.jsp lb
	JkMount /jk-status jk-status
	<Proxy balancer://app>
		BalancerMember http://%s:8080 route=tomcat1
		BalancerMember http://%s:8080 route=tomcat2
		ProxySet stickysession=JSESSIONID
	</Proxy>
	ProxyPass /proxy/ balancer://app/
	<Location /balancer-manager>
		SetHandler balancer-manager
	</Location>
	<LocationMatch "^/(jk-status|balancer-manager)">
		AuthType Basic
		AuthName had
		AuthUserFile /etc/apache2/had.passwd
		Require valid-user
	</LocationMatch>
</VirtualHost>
`
	balancedTable = `
[[balancer]]
name = "front"
url = ["http://%[1]s/jk-status", "http://%[1]s/balancer-manager"]
username = "had"
secrets = { password = "/etc/had/balancer/password" }
drain_session_timeout = "3s"
drain_request_timeout = "20s"
`
)

// setUpBalancer starts Apache on the witness and adds it to the cluster's configuration. workers is the format
// of workers.properties, with the addresses of both members as arguments.
func (c *Cluster) setUpBalancer(ctx context.Context, workers string) error {
	ip := func(i int) string { return c.Lab.Node(Nodes[i]).Addr(0).String() }
	web := c.systems[Nodes[2]]
	text, err := c.systemdConfig()
	err = errors.Join(err,
		web.WriteFile("/etc/libapache2-mod-jk/workers.properties", fmt.Appendf(nil, workers, ip(0), ip(1)), 0o644),
		web.WriteFile("/etc/apache2/sites-available/000-default.conf", fmt.Appendf(nil, balancedSite, ip(0), ip(1)), 0o644),
		c.systems[Nodes[0]].WriteFile("/root/cluster.toml", []byte(text+fmt.Sprintf(balancedTable, ip(2))), 0o644))
	for _, name := range members {
		err = errors.Join(err, c.systems[name].WriteFile("/var/lib/tomcat10/webapps/ROOT/session.jsp",
			[]byte(balancedPage), 0o644),
			c.systems[name].WriteFile("/etc/had/balancer/password", []byte("secret\n"), 0o600))
	}
	if err != nil {
		return err
	}
	if _, err := c.Shell(ctx, Nodes[2], "sh", "-c", "htpasswd -bc /etc/apache2/had.passwd had secret && a2enmod --quiet "+
		"jk proxy_http proxy_balancer lbmethod_byrequests && systemctl restart apache2"); err != nil {
		return err
	}
	_, err = c.Hactl(ctx, Nodes[0], "apply", "/root/cluster.toml", "--wait")
	return err
}

// allMembersMatch reports whether both balancers list the node as a member that satisfies matches.
func allMembersMatch(st api.Status, node string, matches func(balancer.Member) bool) (all bool) {
	n := 0
	for _, s := range st.Balancers {
		for _, m := range s.Members {
			if m.Node == node {
				n++
				if !matches(m) {
					return false
				}
			}
		}
	}
	return n == 2
}

// The members of mod_jk are not named after their nodes, and the second one is a hot spare.
func TestDrainWithUnnamedMembersAndHotSpare(t *testing.T) {
	c, ctx := startSystemdTestCluster(t, Options{Timing: *timingFlag})
	err := c.setUpBalancer(ctx, `worker.list=lb,jk-status
worker.jk-status.type=status
worker.lb.type=lb
worker.lb.balance_workers=a,b
worker.a.host=%s
worker.a.redirect=b
worker.b.host=%s
worker.b.activation=disabled
`)
	for _, node := range members {
		err = errors.Join(err, c.systems[node].WriteFile("/var/lib/tomcat10/webapps/ROOT/session.jsp", []byte(node+"\n"), 0o644))
	}
	if err != nil {
		t.Fatal(err)
	}
	hactl := func(args ...string) {
		t.Helper()
		if out, err := c.Hactl(ctx, Nodes[0], args...); err != nil {
			t.Fatal(out, err)
		}
	}
	wantRequestsOn := func(node string) {
		t.Helper()
		out, err := c.Shell(ctx, Nodes[2], "curl", "-s", "http://127.0.0.1/session.jsp?[1-10]")
		if err != nil || strings.Count(out, node) != 10 {
			t.Fatalf("want 10 responses from %s, got %q, %v", node, out, err)
		}
	}
	for _, node := range members {
		if err := c.waitUntil(ctx, "the cluster finds the members of "+node, func() (bool, string) {
			st, err := c.Status(ctx)
			return err == nil && allMembersMatch(st, node, balancer.Member.IsInRotation), fmt.Sprint(st.Balancers, err)
		}); err != nil {
			t.Fatal(err)
		}
	}
	for _, node := range members {
		hactl("balancer", "status") // It fails if a member needs attention.
		hactl("node", "drain", node, "--wait")
		wantRequestsOn(OtherMember(node))
		hactl("node", "resume", node, "--wait")
		wantRequestsOn(Nodes[0])
	}
	hactl("status")
}

// Both Tomcats are restarted while users with sessions reach them through mod_jk and mod_proxy. The leader's
// agent is killed during the first drain. Afterwards one Tomcat fails its probe. No request may fail.
func TestRollingRestartBehindBalancer(t *testing.T) {
	c, ctx := startSystemdTestCluster(t, Options{Timing: *timingFlag})
	if err := c.setUpBalancer(ctx, balancedWorkers); err != nil {
		t.Fatal(err)
	}
	active := func(m balancer.Member) bool { return m.Activation == "active" && m.State != "error" }
	await := func(what, node string, matches func(balancer.Member) bool) {
		t.Helper()
		if err := c.waitUntil(ctx, what, func() (bool, string) {
			st, err := c.Status(ctx)
			return err == nil && allMembersMatch(st, node, matches), fmt.Sprint(st.Balancers, err)
		}); err != nil {
			t.Fatal(err)
		}
	}
	for _, node := range members {
		await("httpd uses "+node, node, active)
	}
	const users = 6
	for i := range users { // Each curl process is a user with a session who sends ten requests per second.
		page := []string{"session.jsp", "proxy/session.jsp"}[i%2]
		if _, err := c.Shell(ctx, Nodes[2], "systemd-run", "--collect", fmt.Sprintf("--unit=user%d", i), "sh", "-c",
			fmt.Sprintf(
				"exec curl -s --rate 10/s -b '' -o /dev/null -w '%%{stderr}%%{http_code}\\n' 'http://127.0.0.1/%s?[1-100000]' "+
					"2>/root/user%d", page, i)); err != nil {
			t.Fatal(err)
		}
	}
	answers := func(i int) []string {
		text, _ := os.ReadFile(c.hostPath("witness", fmt.Sprint("/root/user", i)))
		lines := strings.Split(string(text), "\n")
		return lines[:len(lines)-1] // The last line may be incomplete.
	}
	if err := c.waitUntil(ctx, "users work", func() (bool, string) {
		return !slices.ContainsFunc([]int{0, 1, 2, 3, 4, 5}, func(i int) bool { return len(answers(i)) < 5 }), "not all"
	}); err != nil {
		t.Fatal(err)
	}

	c.mustStartRollingRun(ctx, t, Nodes[0], "--nodes", "tomcat1,tomcat2")
	var st api.Status
	if err := c.waitUntil(ctx, "the run begins", func() (started bool, why string) {
		var err error
		st, err = c.Status(ctx)
		return err == nil && st.Rolling != nil, fmt.Sprint(err)
	}); err != nil {
		t.Fatal(err)
	}
	await("clients leave the first node", st.Rolling.Turns[0].Node, func(m balancer.Member) bool { return m.Draining })
	if _, err := c.Shell(ctx, st.Leader, "sh", "-c",
		"kill -KILL $(pgrep -P $(systemctl show --property=MainPID --value "+AgentUnit+"))"); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		node := c.mustWaitRollingTurn(ctx, t, Nodes[0])
		await("no request comes to "+node, node, func(m balancer.Member) bool {
			// mod_proxy counts busy requests without a lock and can lose a decrement permanently
			// (apache/httpd, pull request 383). The cluster then waits for the `drain_request_timeout` timeout.
			return m.Activation == "stopped" && (m.Busy == 0 || m.Balancer == "app")
		})
		await("all requests go to "+OtherMember(node), OtherMember(node), active)
		if _, err := c.Shell(ctx, node, "systemctl", "restart", TomcatUnit); err != nil {
			t.Error(err)
		}
		os.Remove(c.rollingTurnPath(Nodes[0]))
	}
	if err := c.waitRollingDone(ctx); err != nil {
		t.Error(err)
	}
	for _, node := range members {
		await("httpd uses "+node+" again", node, active)
	}
	const page = "/var/lib/tomcat10/webapps/ROOT/index.html" // Without this page the probe gets status 404.
	if _, err := c.Shell(ctx, Nodes[1], "mv", page, "/root/"); err != nil {
		t.Fatal(err)
	}
	await("httpd leaves a Tomcat that gives wrong answers", Nodes[1], func(m balancer.Member) bool {
		return m.Activation == "stopped"
	})
	await("httpd uses the healthy one", Nodes[0], active)
	if _, err := c.Shell(ctx, Nodes[1], "mv", "/root/index.html", page); err != nil {
		t.Fatal(err)
	}
	await("httpd uses the repaired one", Nodes[1], active)

	f := fixture{Cluster: c, t: t, ctx: ctx}
	war, err := buildWAR("Site", "<Context/>")
	f.must(err)
	f.must(c.System(Nodes[0]).WriteFile("/root/shop.war", war, 0o644))
	f.runCommand(Nodes[0], "hactl", "deploy", "/root/shop.war", "--yes")
	for _, node := range members {
		await("httpd uses "+node+" after the deployment", node, active)
		f.runScript(node, "curl --fail http://127.0.0.1:8080/shop/")
	}

	total := 0
	for i := range users {
		all := answers(i)
		total += len(all)
		if failed := slices.DeleteFunc(slices.Clone(all), func(code string) bool { return code == "200" }); len(failed) > 0 {
			t.Errorf("user %d: %d of %d requests failed: %s", i, len(failed), len(all), failed)
		}
	}
	t.Logf("%d requests of %d users", total, users)
}
