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

	"hacluster/internal/manage/explain"
	"hacluster/test/lab"
)

// exampleFault is a fault that is injected into a deployed example while simulated users are active.
type exampleFault struct {
	name   string
	inject exampleAction
	// The affected node must be powered on afterwards.
	needsPowerOn bool
	// At most maxLostSessions users may lose their session.
	keepsSessions bool
	// maxLostSessions allows for sessions whose latest change Tomcat had not yet replicated.
	maxLostSessions int
}

// An exampleAction injects a fault. After a power cut it must return the affected node.
type exampleAction func(ctx context.Context, c *Cluster) (node string, err error)

func signalTomcat(node, signal string) exampleAction {
	return func(ctx context.Context, c *Cluster) (string, error) {
		_, err := c.Shell(ctx, node, "systemctl", "kill", "--signal="+signal, TomcatUnit)
		return node, err
	}
}

func powerCut(node string) exampleAction {
	return func(_ context.Context, c *Cluster) (string, error) { return node, c.Lab.Node(node).PowerCut() }
}

// pausedMachine checks that Apache keeps the users of a Tomcat on that Tomcat during a tolerated pause (L4).
var pausedMachine = exampleFault{name: "a machine is paused for 10 s", keepsSessions: true,
	inject: func(ctx context.Context, c *Cluster) (string, error) {
		return "tomcat2", c.pause(ctx, 10*time.Second, "tomcat2")
	}}

// onOwner applies an action to the node that has the VIP at the time of the fault.
func onOwner(do func(node string) exampleAction) exampleAction {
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

var examplesFlag = flag.Int("e2e.setups", 1, "number of example topologies to deploy; the first one changes daily")

// This test deploys the examples of docs/setup/topologies.md with real servers and measures the impact of faults on
// users.
func TestExampleDeployments(t *testing.T) {
	t.Parallel()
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
			{name: "the active httpd is killed", keepsSessions: true, inject: onOwner(func(node string) exampleAction {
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
			{name: "the active Tomcat is killed", keepsSessions: true, inject: onOwner(func(node string) exampleAction {
				return signalTomcat(node, "KILL")
			})},
			{name: "its machine loses its power", keepsSessions: true, maxLostSessions: 2, inject: onOwner(powerCut), needsPowerOn: true},
		}},
	}
	for i := range min(*examplesFlag, len(all)) {
		s := all[(time.Now().YearDay()+i)%len(all)]
		t.Run(s.dir, func(t *testing.T) {
			c, ctx := startSystemdTestCluster(t, Options{Example: s.dir})
			// If Apache started before the Tomcats, it keeps them out of rotation for a few seconds.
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

// expectValidationPasses checks that `hactl validate` examines every Tomcat and finds no problem.
func (c *Cluster) expectValidationPasses(ctx context.Context, t *testing.T) {
	t.Helper()
	// The leader polls Apache every few seconds, so its data may be from before the Tomcats started.
	if err := c.waitUntil(ctx, "the cluster has seen its Tomcats behind httpd", func() (bool, string) {
		out, _ := c.Hactl(ctx, Nodes[0], "status")
		return !strings.Contains(unwrapLines(out), "has no available member"), out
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
		if found.Result == explain.NotChecked && found.Check == "sticky" { // Not every example creates sessions.
			continue
		}
		if found.Result == explain.NotChecked && found.Check == "outside" { // Not every example has an HTTP probe and a virtual IP.
			continue
		}
		seen[found.Check]++
		if found.Result != explain.OK {
			t.Errorf("%s %s: %s", found.Check, found.Subject, found.Detail)
		}
	}
	wantTomcats := 2
	if c.opts.Example == "tomcat-two-applications" {
		wantTomcats = 4
	}
	replicationUnchecked := c.opts.Example == "tomcat-sessions" && !strings.Contains(text, "was replicated to")
	if seen["tomcat"] != wantTomcats || replicationUnchecked {
		t.Errorf("validate omitted checks: %v", seen)
	}
}

func moveExampleGroup(ctx context.Context, c *Cluster) (string, error) {
	_, err := c.Hactl(ctx, Nodes[0], "group", "move", "idm", "--wait")
	return "", err
}

// checkExampleFault starts new users, injects the fault, checks its impact, and waits for full recovery.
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
	time.Sleep(time.Second) // Include some undisturbed requests in the report.
	node, err := fault.inject(ctx, c)
	must(err)
	time.Sleep(5 * time.Second) // The fault may take this long to affect users.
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
		// On a real machine, systemd-sysctl does this at boot.
		if conf, _ := c.readExampleFile("tomcat.conf"); conf != "" {
			c.Shell(ctx, node, "sysctl", "--quiet", "--load=/etc/sysctl.d/50-tomcat.conf")
		}
	}
	must(c.WaitReady(ctx))
	must(c.waitUntil(ctx, "the balancers use both Tomcats again", func() (bool, string) { return c.balancersUseBothTomcats(ctx) }))
}

// disabledMember matches a member that gets no new sessions, on the status pages of mod_jk and mod_proxy.
var disabledMember = regexp.MustCompile(`activation=(DIS|STP)| (Drn|Dis|Stop) `)

// balancersUseBothTomcats reports whether no running Apache has a Tomcat that is in the error state or
// disabled. It first requests a page, because only a successful request clears the error state.
func (c *Cluster) balancersUseBothTomcats(ctx context.Context) (bool, string) {
	if conf, _ := c.readExampleFile("tomcat.conf"); conf == "" {
		return true, ""
	}
	time.Sleep(time.Second) // Limit the rate of requests to Tomcat.
	for _, node := range Nodes {
		if state, _ := c.Shell(ctx, node, "systemctl", "is-active", ApacheUnit); state != "active" {
			continue
		}
		out, err := c.Shell(ctx, node, "sh", "-c", "curl -ksm 5 -o /dev/null https://127.0.0.1/idm/; "+
			"curl -ksm 5 -u had:"+statusPagePassword+" 'https://127.0.0.1/jk-manager?mime=prop' https://127.0.0.1/balancer-manager")
		gotStatusPage := err == nil && strings.Contains(out, "tomcat2")
		hasFailedMember := strings.Contains(out, "state=ERR") || strings.Contains(out, " Err ")
		if !gotStatusPage || hasFailedMember || disabledMember.MatchString(out) {
			return false, fmt.Sprint(node, ": ", err)
		}
	}
	return true, ""
}
