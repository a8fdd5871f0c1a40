//go:build release

package e2e

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/internal/explain"
	"hacluster/test/lab"
)

// exampleFault is a fault in a set-up of examples/ while 50 users work.
type exampleFault struct {
	name          string
	inject        func(ctx context.Context, c *Cluster) (struck string, err error) // the machine that is to be fixed
	needsPowerOn  bool                                                             // the machine gets power again afterwards
	keepsSessions bool                                                             // no user loses the session
	// except so many, whose newest change was not copied yet
	maxLostSessions int
}

// signalTomcat sends a signal to the Tomcat of a machine.
func signalTomcat(node, signal string) func(context.Context, *Cluster) (string, error) {
	return func(ctx context.Context, c *Cluster) (string, error) {
		_, err := c.Shell(ctx, node, "systemctl", "kill", "--signal="+signal, TomcatUnit)
		return node, err
	}
}

// powerCut takes the power from a machine.
func powerCut(node string) func(context.Context, *Cluster) (string, error) {
	return func(_ context.Context, c *Cluster) (string, error) { return node, c.Lab.Node(node).PowerCut() }
}

// pausedMachine checks that Apache keeps the users of a Tomcat on that Tomcat during a tolerated pause (L4).
var pausedMachine = exampleFault{name: "a machine is paused for 10 s", keepsSessions: true,
	inject: func(ctx context.Context, c *Cluster) (string, error) {
		return "tomcat2", c.pause(ctx, 10*time.Second, "tomcat2")
	}}

// onOwner does something to the machine that has the floating address.
func onOwner(do func(node string) func(context.Context, *Cluster) (string, error)) func(context.Context,
	*Cluster) (string, error) {
	return func(ctx context.Context, c *Cluster) (string, error) {
		st, err := c.Status(ctx)
		if err != nil {
			return "", err
		}
		for _, g := range st.Groups {
			if len(g.Addresses) > 0 {
				return do(g.Owner)(ctx, c)
			}
		}
		return "", fmt.Errorf("nobody has the address")
	}
}

var examplesFlag = flag.Int("e2e.setups", 1, "set-ups of docs/tomcat.md to deploy; each day begins with another one")

// TestExampleDeployments deploys set-ups of docs/tomcat.md with the real servers, and measures what users notice.
func TestExampleDeployments(t *testing.T) {
	beside(t)
	all := []struct {
		dir   string
		blows []exampleFault
	}{
		{"tomcat-mod_jk", []exampleFault{
			pausedMachine,
			{name: "a Tomcat is killed", inject: signalTomcat("tomcat1", "KILL")},
			{name: "a Tomcat hangs", inject: signalTomcat("tomcat2", "STOP")},
			{name: "a machine loses its power", inject: powerCut("tomcat1"), needsPowerOn: true},
		}},
		{"tomcat-mod_proxy", []exampleFault{
			pausedMachine,
			{name: "a Tomcat is killed", inject: signalTomcat("tomcat1", "KILL")},
			{name: "a Tomcat hangs", inject: signalTomcat("tomcat2", "STOP")},
		}},
		{"tomcat-httpd-failover", []exampleFault{
			pausedMachine,
			{name: "the active httpd is killed", keepsSessions: true, inject: onOwner(func(node string) func(context.Context,
				*Cluster) (string, error) {
				return func(ctx context.Context, c *Cluster) (string, error) {
					_, err := c.Shell(ctx, node, "systemctl", "kill", "--signal=KILL", ApacheUnit)
					return node, err
				}
			})},
			{name: "its machine loses its power", inject: onOwner(powerCut), needsPowerOn: true},
			{name: "a Tomcat hangs", inject: signalTomcat("tomcat1", "STOP")},
		}},
		{"tomcat-two-applications", []exampleFault{
			{name: "a Tomcat of the other application hangs", keepsSessions: true, inject: func(ctx context.Context, c *Cluster) (string,
				error) {
				return c.Shell(ctx, "tomcat1", "systemctl", "kill", "--signal=STOP", "tomcat-operator")
			}},
			{name: "a Tomcat is killed", inject: signalTomcat("tomcat1", "KILL")},
		}},
		{"tomcat-sessions", []exampleFault{
			{name: "the group moves", keepsSessions: true, inject: moveExampleGroup},
			{name: "the group moves back", keepsSessions: true, inject: moveExampleGroup},
			{name: "the active Tomcat is killed", keepsSessions: true, inject: onOwner(func(node string) func(context.Context,
				*Cluster) (string, error) {
				return signalTomcat(node, "KILL")
			})},
			{name: "its machine loses its power", keepsSessions: true, maxLostSessions: 2, inject: onOwner(powerCut), needsPowerOn: true},
		}},
	}
	for i := range min(*examplesFlag, len(all)) {
		s := all[(time.Now().YearDay()+i)%len(all)]
		t.Run(s.dir, func(t *testing.T) {
			c, ctx := startSystemdTestCluster(t, Options{Example: s.dir})
			// Probes through an httpd that came up before the Tomcats let it spare them for some seconds.
			if err := c.waitUntil(ctx, "the balancers use both Tomcats", func() (bool, string) {
				return c.balancersUseBothTomcats(ctx)
			}); err != nil {
				t.Error(err)
			}
			c.expectValidationPasses(ctx, t)
			for _, b := range s.blows {
				c.checkExampleFault(ctx, t, b)
			}
			out, _ := c.Hactl(ctx, Nodes[0], "status")
			t.Log(out)
		})
	}
}

// expectValidationPasses checks that the set-up has none of the traps that `hactl validate` knows, and that it was examined.
func (c *Cluster) expectValidationPasses(ctx context.Context, t *testing.T) {
	t.Helper()
	// The leader asks httpd every few seconds, and may have done so while the Tomcats started.
	if err := c.waitUntil(ctx, "the cluster has seen its Tomcats behind httpd", func() (bool, string) {
		out, _ := c.Hactl(ctx, Nodes[0], "status")
		return !strings.Contains(out, "no member of"), out
	}); err != nil {
		t.Error(err)
	}
	out, _ := c.Hactl(ctx, Nodes[0], "validate")
	t.Log(out)
	var output explain.Validation
	text, _ := c.Hactl(ctx, Nodes[0], "validate", "-o", "json")
	if err := json.Unmarshal([]byte(text), &output); err != nil {
		t.Fatal(err)
	}
	seen := map[string]int{}
	for _, found := range output.Checks {
		if seen[found.Check]++; found.Verdict != explain.OK {
			t.Errorf("%s %s: %s", found.Check, found.Subject, found.Detail)
		}
	}
	all := 2
	if c.opts.Example == "tomcat-two-applications" {
		all = 4
	}
	if seen["tomcat"] != all || c.opts.Example == "tomcat-sessions" && !strings.Contains(text, "was known to") {
		t.Errorf("not all was examined: %v", seen)
	}
}

func moveExampleGroup(ctx context.Context, c *Cluster) (string, error) {
	_, err := c.Hactl(ctx, Nodes[0], "group", "move", "idm", "--wait")
	return "", err
}

// checkExampleFault has new users work, strikes, and waits until all of them are served and all is as before.
func (c *Cluster) checkExampleFault(ctx context.Context, t *testing.T, fault exampleFault) {
	t.Helper()
	must := func(err error) {
		if err != nil {
			out, _ := c.Hactl(ctx, "witness", "status")
			t.Fatalf("%s: %v\n%s", fault.name, err, out)
		}
	}
	site, err := c.applicationURL()
	must(err)
	users := lab.StartUsers(lab.UserOptions{From: c.Lab.Client(), URL: site, Timeout: time.Minute + 10*time.Second})
	defer users.Close()
	served := func() (bool, string) { return users.Answered(3 * time.Second), users.Report().String() }
	must(c.waitUntil(ctx, "all users are served", served))
	users.Mark()
	time.Sleep(time.Second) // of undisturbed work, which the report contains
	node, err := fault.inject(ctx, c)
	must(err)
	time.Sleep(5 * time.Second) // until then it may look as if nothing had happened
	must(c.waitUntil(ctx, "all users are served again", served))
	r := users.Report()
	t.Logf("%s: %s: %s: %s", time.Now().Format(time.TimeOnly), c.opts.Example, fault.name, r)
	if r.Repeated > 0 {
		t.Errorf("%s: %d requests that may have been payments were carried out twice", fault.name, r.Repeated)
	}
	if fault.keepsSessions && r.Lost > fault.maxLostSessions {
		t.Errorf("%s: %d sessions are lost", fault.name, r.Lost)
	}
	if fault.needsPowerOn {
		must(c.powerOnSystemdNode(ctx, node))
		if conf, _ := c.readExampleFile("tomcat.conf"); conf != "" { // as systemd-sysctl does at the boot of a real machine
			c.Shell(ctx, node, "sysctl", "--quiet", "--load=/etc/sysctl.d/50-tomcat.conf")
		}
	}
	must(c.WaitReady(ctx))
	must(c.waitUntil(ctx, "the balancers use both Tomcats again", func() (bool, string) { return c.balancersUseBothTomcats(ctx) }))
}

// disabledMember matches a member that gets no new sessions, on the status page of mod_jk and of mod_proxy.
var disabledMember = regexp.MustCompile(`activation=(DIS|STP)| (Drn|Dis|Stop) `)

// balancersUseBothTomcats asks every httpd whether it has a Tomcat in error, or one that the cluster has not put back yet. A Tomcat
// leaves the error by a request that it answers.
func (c *Cluster) balancersUseBothTomcats(ctx context.Context) (bool, string) {
	if conf, _ := c.readExampleFile("tomcat.conf"); conf == "" {
		return true, ""
	}
	time.Sleep(time.Second) // each question is a request to Tomcat
	for _, node := range Nodes {
		if state, _ := c.Shell(ctx, node, "systemctl", "is-active", ApacheUnit); state != "active" {
			continue
		}
		out, err := c.Shell(ctx, node, "sh", "-c", "curl -ksm 5 -o /dev/null https://127.0.0.1/idm/; "+
			"curl -ksm 5 -u had:"+statusPagePassword+" 'https://127.0.0.1/jk-manager?mime=prop' https://127.0.0.1/balancer-manager")
		if err != nil || !strings.Contains(out, "tomcat2") || strings.Contains(out, "state=ERR") ||
			strings.Contains(out, " Err ") || disabledMember.MatchString(out) {
			return false, fmt.Sprint(node, ": ", err)
		}
	}
	return true, ""
}
