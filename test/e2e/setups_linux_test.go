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

// blow is a fault in a set-up of examples/ while 50 users work.
type blow struct {
	name string
	do   func(ctx context.Context, c *Cluster) (struck string, err error) // the machine that is to be fixed
	dark bool                                                             // the machine gets power again afterwards
	kept bool                                                             // no user loses the session
	// except so many, whose newest change was not copied yet
	unsent int
}

// onTomcat sends a signal to the Tomcat of a machine.
func onTomcat(node, signal string) func(context.Context, *Cluster) (string, error) {
	return func(ctx context.Context, c *Cluster) (string, error) {
		_, err := c.Shell(ctx, node, "systemctl", "kill", "--signal="+signal, Unit)
		return node, err
	}
}

// powerCut takes the power from a machine.
func powerCut(node string) func(context.Context, *Cluster) (string, error) {
	return func(_ context.Context, c *Cluster) (string, error) { return node, c.Lab.Node(node).PowerCut() }
}

// pausedMachine checks that Apache keeps the users of a Tomcat on that Tomcat during a tolerated pause (L4).
var pausedMachine = blow{name: "a machine is paused for 10 s", kept: true,
	do: func(ctx context.Context, c *Cluster) (string, error) {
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

var setups = flag.Int("e2e.setups", 1, "set-ups of docs/tomcat.md to deploy; each day begins with another one")

// TestSetups deploys set-ups of docs/tomcat.md with the real servers, and measures what users notice.
func TestSetups(t *testing.T) {
	beside(t)
	all := []struct {
		dir   string
		blows []blow
	}{
		{"tomcat-mod_jk", []blow{
			pausedMachine,
			{name: "a Tomcat is killed", do: onTomcat("tomcat1", "KILL")},
			{name: "a Tomcat hangs", do: onTomcat("tomcat2", "STOP")},
			{name: "a machine loses its power", do: powerCut("tomcat1"), dark: true},
		}},
		{"tomcat-mod_proxy", []blow{
			pausedMachine,
			{name: "a Tomcat is killed", do: onTomcat("tomcat1", "KILL")},
			{name: "a Tomcat hangs", do: onTomcat("tomcat2", "STOP")},
		}},
		{"tomcat-httpd-failover", []blow{
			pausedMachine,
			{name: "the active httpd is killed", kept: true, do: onOwner(func(node string) func(context.Context,
				*Cluster) (string, error) {
				return func(ctx context.Context, c *Cluster) (string, error) {
					_, err := c.Shell(ctx, node, "systemctl", "kill", "--signal=KILL", ApacheUnit)
					return node, err
				}
			})},
			{name: "its machine loses its power", do: onOwner(powerCut), dark: true},
			{name: "a Tomcat hangs", do: onTomcat("tomcat1", "STOP")},
		}},
		{"tomcat-two-applications", []blow{
			{name: "a Tomcat of the other application hangs", kept: true, do: func(ctx context.Context, c *Cluster) (string,
				error) {
				return c.Shell(ctx, "tomcat1", "systemctl", "kill", "--signal=STOP", "tomcat-operator")
			}},
			{name: "a Tomcat is killed", do: onTomcat("tomcat1", "KILL")},
		}},
		{"tomcat-sessions", []blow{
			{name: "the group moves", kept: true, do: moveIdm},
			{name: "the group moves back", kept: true, do: moveIdm},
			{name: "the active Tomcat is killed", kept: true, do: onOwner(func(node string) func(context.Context,
				*Cluster) (string, error) {
				return onTomcat(node, "KILL")
			})},
			{name: "its machine loses its power", kept: true, unsent: 2, do: onOwner(powerCut), dark: true},
		}},
	}
	for i := range min(*setups, len(all)) {
		s := all[(time.Now().YearDay()+i)%len(all)]
		t.Run(s.dir, func(t *testing.T) {
			c, ctx := systemd(t, Options{Setup: s.dir})
			// Probes through an httpd that came up before the Tomcats let it spare them for some seconds.
			if err := c.poll(ctx, "the balancers use both Tomcats", func() (bool, string) {
				return c.balanced(ctx)
			}); err != nil {
				t.Error(err)
			}
			c.untrapped(ctx, t)
			for _, b := range s.blows {
				c.struck(ctx, t, b)
			}
			out, _ := c.Hactl(ctx, Nodes[0], "status")
			t.Log(out)
		})
	}
}

// untrapped checks that the set-up has none of the traps that `hactl validate` knows, and that it was examined.
func (c *Cluster) untrapped(ctx context.Context, t *testing.T) {
	t.Helper()
	// The leader asks httpd every few seconds, and may have done so while the Tomcats started.
	if err := c.poll(ctx, "the cluster has seen its Tomcats behind httpd", func() (bool, string) {
		out, _ := c.Hactl(ctx, Nodes[0], "status")
		return !strings.Contains(out, "no member of"), out
	}); err != nil {
		t.Error(err)
	}
	out, _ := c.Hactl(ctx, Nodes[0], "validate")
	t.Log(out)
	var said explain.Validation
	text, _ := c.Hactl(ctx, Nodes[0], "validate", "-o", "json")
	if err := json.Unmarshal([]byte(text), &said); err != nil {
		t.Fatal(err)
	}
	seen := map[string]int{}
	for _, found := range said.Checks {
		if seen[found.Check]++; found.Verdict != explain.OK {
			t.Errorf("%s %s: %s", found.Check, found.Subject, found.Detail)
		}
	}
	all := 2
	if c.o.Setup == "tomcat-two-applications" {
		all = 4
	}
	if seen["tomcat"] != all || c.o.Setup == "tomcat-sessions" && !strings.Contains(text, "was known to") {
		t.Errorf("not all was examined: %v", seen)
	}
}

func moveIdm(ctx context.Context, c *Cluster) (string, error) {
	_, err := c.Hactl(ctx, Nodes[0], "group", "move", "idm", "--wait")
	return "", err
}

// struck has new users work, strikes, and waits until all of them are served and all is as before.
func (c *Cluster) struck(ctx context.Context, t *testing.T, b blow) {
	t.Helper()
	must := func(err error) {
		if err != nil {
			out, _ := c.Hactl(ctx, "witness", "status")
			t.Fatalf("%s: %v\n%s", b.name, err, out)
		}
	}
	site, err := c.site()
	must(err)
	users := lab.StartUsers(lab.UserOptions{From: c.Lab.Client(), URL: site, Timeout: time.Minute + 10*time.Second})
	defer users.Close()
	served := func() (bool, string) { return users.Answered(3 * time.Second), users.Report().String() }
	must(c.poll(ctx, "all users are served", served))
	users.Mark()
	time.Sleep(time.Second) // of undisturbed work, which the report contains
	struck, err := b.do(ctx, c)
	must(err)
	time.Sleep(5 * time.Second) // until then it may look as if nothing had happened
	must(c.poll(ctx, "all users are served again", served))
	r := users.Report()
	t.Logf("%s: %s: %s: %s", time.Now().Format(time.TimeOnly), c.o.Setup, b.name, r)
	if r.Repeated > 0 {
		t.Errorf("%s: %d requests that may have been payments were carried out twice", b.name, r.Repeated)
	}
	if b.kept && r.Lost > b.unsent {
		t.Errorf("%s: %d sessions are lost", b.name, r.Lost)
	}
	if b.dark {
		must(c.bootAgain(ctx, struck))
		if conf, _ := c.setupFile("tomcat.conf"); conf != "" { // as systemd-sysctl does at the boot of a real machine
			c.Shell(ctx, struck, "sysctl", "--quiet", "--load=/etc/sysctl.d/50-tomcat.conf")
		}
	}
	must(c.WaitReady(ctx))
	must(c.poll(ctx, "the balancers use both Tomcats again", func() (bool, string) { return c.balanced(ctx) }))
}

// takenOut matches a member that gets no new sessions, on the status page of mod_jk and of mod_proxy.
var takenOut = regexp.MustCompile(`activation=(DIS|STP)| (Drn|Dis|Stop) `)

// balanced asks every httpd whether it has a Tomcat in error, or one that the cluster has not put back yet. A Tomcat
// leaves the error by a request that it answers.
func (c *Cluster) balanced(ctx context.Context) (bool, string) {
	if conf, _ := c.setupFile("tomcat.conf"); conf == "" {
		return true, ""
	}
	time.Sleep(time.Second) // each question is a request to Tomcat
	for _, node := range Nodes {
		if state, _ := c.Shell(ctx, node, "systemctl", "is-active", ApacheUnit); state != "active" {
			continue
		}
		out, err := c.Shell(ctx, node, "sh", "-c", "curl -ksm 5 -o /dev/null https://127.0.0.1/idm/; "+
			"curl -ksm 5 -u had:"+password+" 'https://127.0.0.1/jk-manager?mime=prop' https://127.0.0.1/balancer-manager")
		if err != nil || !strings.Contains(out, "tomcat2") || strings.Contains(out, "state=ERR") ||
			strings.Contains(out, " Err ") || takenOut.MatchString(out) {
			return false, fmt.Sprint(node, ": ", err)
		}
	}
	return true, ""
}
