//go:build release

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/manage/explain"
)

// waitForChecks waits until `hactl validate` on tomcat1 has a line for each pattern "CHECK SUBJECT RESULT|TEXT".
func (c *Cluster) waitForChecks(ctx context.Context, t *testing.T, patterns ...string) {
	t.Helper()
	var text string
	err := c.waitUntil(ctx, fmt.Sprintf("validate reports %q", patterns), func() (bool, string) {
		text, _ = c.Hactl(ctx, Nodes[0], "validate", "-o", "json")
		var v explain.Validation
		if err := json.NewDecoder(strings.NewReader(text)).Decode(&v); err != nil {
			return false, text
		}
		for _, pattern := range patterns {
			head, detail, _ := strings.Cut(pattern, "|")
			if !slices.ContainsFunc(v.Checks, func(f explain.Check) bool {
				return f.Check+" "+f.Subject+" "+string(f.Result) == head && strings.Contains(f.Detail, detail)
			}) {
				return false, text
			}
		}
		return true, ""
	})
	if err != nil {
		t.Fatal(err)
	}
	text, _ = c.Hactl(ctx, Nodes[0], "validate")
	t.Log(text)
}

// Tomcat reports a successful startup even if connectors have failed. One of them needs an address that no node has.
func TestValidateFindsFailedConnectors(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{Cold: true, Prepare: func(s *tomcatSite) {
		serverXML := fmt.Appendf(nil, `<Server port="-1"><Service name="Catalina"><Connector port="8080"/>
			<Connector port="8081" address="%s"/><Connector protocol="AJP/1.3" port="8009"/>
			<Engine name="Catalina" defaultHost="localhost"><Host name="localhost"/></Engine></Service></Server>`, s.VIP.Addr().Next())
		for _, node := range members {
			s.must(s.System(node).WriteFile("/etc/tomcat10/server.xml", serverXML, 0o644))
		}
	}})
	s.waitForChecks(s.ctx, t, "tomcat tomcat1 warn|port 8009 does not work", "tomcat tomcat1 warn|depends_on",
		"incident tomcat1 warn|BindException", "incident tomcat1 warn|secretRequired", "tomcat tomcat2 not checked|")
}

// The routes come from the environment, which is correct. Then Apache stops keeping sessions on one Tomcat.
func TestValidateJudgesRoutingOfSessions(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Example: "tomcat-mod_jk"})
	run := func(node, script string) {
		if out, err := c.Shell(ctx, node, "sh", "-ec", script); err != nil {
			t.Fatal(err, out)
		}
	}
	for _, node := range members {
		run(node, `cd /etc/tomcat10
			sed -i 's/jvmRoute="[^"]*"/jvmRoute="${ROUTE}"/' server.xml
			grep -q ROUTE server.xml
			p=org.apache.tomcat.util.digester
			printf '\n%s\n' $p.PROPERTY_SOURCE=$p.EnvironmentPropertySource >>catalina.properties
			printf '\nexport ROUTE=%s\n' `+node+` >>/etc/default/tomcat10
			systemctl kill --signal=KILL `+TomcatUnit)
	}
	c.waitForChecks(ctx, t, "tomcat tomcat1 ok|", "tomcat tomcat2 ok|", "sticky  ok|")

	run("witness", `file=$(grep -Rl sticky_session_force /etc/apache2 | head -1)
		sed -i --follow-symlinks 's/sticky_session_force=0/sticky_session=false/' "$file"
		systemctl reload apache2`)
	c.waitForChecks(ctx, t, "sticky  warn|logged out at random")
}
