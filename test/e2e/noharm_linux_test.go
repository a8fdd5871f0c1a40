//go:build release

package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/test/lab"
)

// disruption is an event that must not cost the clients of a cluster more than the clients of a single server.
type disruption struct {
	name  string
	cause func(ctx context.Context, c *Cluster, owner string) error
	// clusterOnly is set if the event affects only machines or links that a single server does not have.
	clusterOnly bool
	// tolerableLoss, if set, is the share of requests that may fail. It replaces the limit on the outage.
	tolerableLoss float64
}

func disruptions() (list []disruption) {
	add := func(name string, clusterOnly bool, short time.Duration, cause func(context.Context, *Cluster, string, time.Duration) error) {
		for _, length := range []time.Duration{short, 10 * time.Second} {
			list = append(list, disruption{name: fmt.Sprint(name, " for ", length), clusterOnly: clusterOnly,
				cause: func(ctx context.Context, c *Cluster, owner string) error { return cause(ctx, c, owner, length) }})
		}
	}
	add("owner paused", false, 700*time.Millisecond, func(ctx context.Context, c *Cluster, owner string, d time.Duration) error {
		return c.pause(ctx, d, owner)
	})
	add("standby and witness paused", true, 1500*time.Millisecond, func(ctx context.Context, c *Cluster, owner string, d time.Duration) error {
		return c.pause(ctx, d, OtherMember(owner), "witness")
	})
	add("switch silent", false, 3*time.Second, func(ctx context.Context, c *Cluster, _ string, d time.Duration) error {
		return c.disrupt(ctx, d, c.nodeNames,
			func(n *lab.Node) error { return n.Silence() },
			func(n *lab.Node) error { return n.Unsilence() })
	})
	add("JVM paused", false, 2*time.Second, func(ctx context.Context, c *Cluster, owner string, d time.Duration) error {
		return c.disrupt(ctx, d, []string{owner},
			func(n *lab.Node) error { return c.signalService(n.Name, (*lab.Node).Freeze) },
			func(n *lab.Node) error { return c.signalService(n.Name, (*lab.Node).Thaw) })
	})
	return append(list,
		disruption{name: "every third packet lost", clusterOnly: true, tolerableLoss: 0.02, cause: loseEveryThirdPacket},
		disruption{name: "witness off, then the standby reboots", clusterOnly: true, cause: rebootStandbyWithoutWitness})
}

func loseEveryThirdPacket(ctx context.Context, c *Cluster, _ string) error {
	if err := c.Lab.LossBetweenNodes(33); err != nil {
		return err
	}
	clock.Sleep(ctx, time.Minute)
	return c.Lab.LossBetweenNodes(0)
}

func rebootStandbyWithoutWitness(ctx context.Context, c *Cluster, owner string) error {
	if err := c.Lab.Node("witness").PowerCut(); err != nil {
		return err
	}
	if err := c.sleepPastTakeover(ctx); err != nil {
		return err
	}
	standby := c.System(OtherMember(owner))
	standby.RebootDelay = 30 * time.Second // This is longer than any lease.
	boots := standby.Boots()
	_ = standby.Exec(ctx, "systemctl", "reboot").Run() // The shutdown may kill the command.
	if err := standby.WaitBooted(ctx, boots+1); err != nil {
		return err
	}
	return c.PowerOn("witness")
}

// TestNoWorseThanASingleServer checks L4 with real Tomcats, the minimal configuration, and an application that
// takes 40 seconds to start and holds sessions. A single server without a cluster goes through the same events at the
// same time, as the control.
func TestNoWorseThanASingleServer(t *testing.T) {
	t.Parallel()
	for _, standby := range []string{"hot", "cold"} {
		t.Run(standby, func(t *testing.T) {
			t.Parallel()
			c, ctx := startSystemdTestCluster(t, Options{Minimal: true, Cold: standby == "cold", Deploy: deploySlowApplication})
			control := startSingleServer(ctx, t, c)
			users := lab.StartUsers(lab.UserOptions{From: c.Lab.Client(), Count: 10,
				URL: fmt.Sprintf("http://%s:%d/idm/", c.VIP.Addr(), Port)})
			defer users.Close()
			for _, d := range disruptions() {
				t.Run(d.name, func(t *testing.T) { compareWithSingleServer(ctx, t, d, c, control, users) })
			}
		})
	}
}

func compareWithSingleServer(ctx context.Context, t *testing.T, d disruption, c, control *Cluster, users *lab.Users) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	waitForUsers := func() {
		t.Helper()
		must(c.waitUntil(ctx, "every user gets responses", func() (bool, string) {
			return users.Answered(3 * time.Second), users.Report().String()
		}))
	}
	invocations := func() []string {
		return []string{c.serviceInvocation(ctx, t, Nodes[0]), c.serviceInvocation(ctx, t, Nodes[1])}
	}

	waitForUsers()
	users.Mark()
	before := invocations()
	var since time.Time
	out, err := c.Run(ctx, Scenario{Name: d.name, Inject: func(ctx context.Context, c *Cluster, owner string) error {
		since = control.Client.Mark()
		var controlErr error
		var done sync.WaitGroup
		if !d.clusterOnly {
			done.Go(func() { controlErr = d.cause(ctx, control, Nodes[0]) })
		}
		err := d.cause(ctx, c, owner)
		done.Wait()
		return errors.Join(err, controlErr)
	}})
	must(err)
	waitForUsers()
	clustered, err := c.Client.Report(since)
	must(err)
	single, err := control.Client.Report(since)
	must(err)
	lostSessions := users.Report().Lost
	requests := clustered.OK + clustered.Failed
	t.Logf("FIGURE %s: outage %s (single server %s), %d of %d requests failed (single server %d), %d sessions lost", t.Name(),
		clustered.Gap.Round(time.Millisecond), single.Gap.Round(time.Millisecond), clustered.Failed, requests, single.Failed, lostSessions)

	if breach := out.Violation(); breach != "" {
		t.Error(breach)
	}
	if d.tolerableLoss > 0 {
		if loss := float64(clustered.Failed) / float64(requests); loss >= d.tolerableLoss {
			t.Errorf("%.1f %% of the requests failed, want less than %.0f %%", 100*loss, 100*d.tolerableLoss)
		}
		return
	}
	if clustered.Gap > single.Gap+time.Second {
		t.Errorf("the outage lasted %s, but only %s on the single server", clustered.Gap, single.Gap)
	}
	if lostSessions > 0 {
		t.Errorf("%d sessions were lost", lostSessions)
	}
	if out.From != out.To {
		t.Errorf("the group failed over from %s to %s", out.From, out.To)
	}
	if owner := slices.Index(Nodes, out.From); invocations()[owner] != before[owner] {
		t.Errorf("Tomcat was restarted on %s", out.From)
	}
}

// startSingleServer starts one machine with Tomcat and a fixed address, without had, in a separate network.
func startSingleServer(ctx context.Context, t *testing.T, like *Cluster) *Cluster {
	t.Helper()
	name := Nodes[0]
	c, err := newCluster(ctx, Options{Members: []string{name}, Service: "tomcat", Bin: like.Bin, RequestInterval: like.opts.RequestInterval})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	if c.systems[name], err = c.Lab.Node(name).BootSystemd(ctx, like.baseImage); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(c.Lab.Node(name).AddAddr(c.VIP), c.configureTomcat(name)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Shell(ctx, name, "systemctl", "start", TomcatUnit); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(c.waitTomcatWarm(ctx, name), c.StartInstruments()); err != nil {
		t.Fatal(err)
	}
	return c
}

// deploySlowApplication installs the session counter of the examples, and a servlet that delays Tomcat's start by 40 s.
func deploySlowApplication(s *lab.System) error {
	const (
		webapps = "/var/lib/tomcat10/webapps/"
		servlet = `<%! public void jspInit() { try { Thread.sleep(40000); } catch (InterruptedException e) {} } %>`
		webXML  = `<web-app xmlns="https://jakarta.ee/xml/ns/jakartaee" version="6.0"><servlet>
<servlet-name>slow</servlet-name><jsp-file>/slow.jsp</jsp-file><load-on-startup>1</load-on-startup>
</servlet></web-app>`
	)
	return errors.Join(deployCounterApp(s, webapps+"idm"),
		s.WriteFile(webapps+"slow/slow.jsp", []byte(servlet), 0o644),
		s.WriteFile(webapps+"slow/WEB-INF/web.xml", []byte(webXML), 0o644))
}
