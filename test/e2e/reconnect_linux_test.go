//go:build release

package e2e

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/testutil"
)

// A rebooting switch removes the carrier. The virtual IP must not fail before the service that depends on it is frozen.
func TestSwitchRebootFreezesADependentService(t *testing.T) {
	beside(t)
	c, ctx := startSystemdTestCluster(t, Options{Timing: "standard", Cold: true, Minimal: true, Service: "test"})
	o := findColdOwner(ctx, t, c)
	text, err := c.systemdConfig()
	o.must(err)
	text = strings.Replace(text, "\nunit = ", "\ndepends_on = \"vip\"\nunit = ", 1)
	o.must(c.System(o.name).WriteFile("/root/dependent.toml", []byte(text), 0o644))
	o.shell("hactl apply --wait /root/dependent.toml")
	o = findColdOwner(ctx, t, c)
	for _, n := range Nodes {
		o.must(c.Lab.Node(n).CableOut())
	}
	outage := time.After(25 * time.Second)
	testutil.EventuallyWithin(t, 25*time.Second, "the service is frozen", o.isFrozen)
	<-outage
	for _, n := range Nodes {
		o.must(c.Lab.Node(n).CableIn())
	}
	o.healAndExpectSameProcess()
}

// A superseded only voter announces the virtual IP when its carrier returns, and stops a moment later.
func TestClientsLeaveASupersededOnlyVoter(t *testing.T) {
	d, owner, standby := newTwoNodeFixture(t)
	old := d.Lab.Node(owner)
	d.must(old.CableOut())
	d.forceQuorum(standby)
	d.must(d.Client.WaitSteady(d.ctx, time.Now(), 5*time.Second)) // Wait out the new owner's first announcements.
	d.must(old.CableIn())
	d.waitAgentRefusesToRun(owner)
	// Which announcement came last is a race, so force the bad outcome.
	d.must(d.Lab.Client().Command(d.ctx, "ip", "neigh", "replace", d.VIP.Addr().String(), "lladdr",
		old.MAC(0).String(), "nud", "reachable", "dev", "eth0").Run())
	stopped := time.Now()
	took := testutil.EventuallyWithin(t, 5*time.Second, "clients reach the new owner", func() bool {
		return d.Client.AnsweredBy(standby, stopped)
	})
	t.Logf("clients were served %s after the old owner had stopped", took)
}

func TestBootGuardExplainsAReinstalledMember(t *testing.T) {
	d, owner, standby := newTwoNodeFixture(t)
	d.runCommand(standby, "systemctl", "stop", AgentUnit)
	d.must(d.Lab.Node(owner).PowerCut())
	// Like a reinstalled member, this accepts connections on the cluster port and fails the TLS handshake.
	d.runCommand(standby, "systemd-run", "--unit=stranger", "/usr/local/bin/testservice", "-name", standby, "-listen", ":7400")
	d.must(d.PowerOn(owner))
	d.expectBootGuardHolds(owner)
	if status := d.logCommand(owner, "hactl", "status"); !strings.Contains(status, "reinstalled") {
		t.Fatal("the status does not mention a reinstalled member")
	}
	d.runCommand(standby, "systemctl", "stop", "stranger")
	d.must(d.waitUntil(d.ctx, "the only voter runs the service", func() (bool, string) { return d.hasServiceProcess(owner), "" }))
}
