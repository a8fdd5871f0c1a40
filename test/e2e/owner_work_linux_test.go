//go:build release

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// These tests do on the owner what administrators do on a single server.

// tomcatInvocation returns an ID that changes with each start of Tomcat on a node.
func (s *shopSite) tomcatInvocation(node string) string {
	return s.runScript(node, "systemctl show --value -p InvocationID "+s.Layout.Unit)
}

func (s *shopSite) waitGroupDown() {
	s.t.Helper()
	s.within(shopWaitLimit, "the status shows that the group is down", func() (bool, string) {
		st, err := s.Status(s.ctx)
		return err == nil && MainGroup(st).Availability == cluster.Down, fmt.Sprint(MainGroup(st).Availability, err)
	})
}

func TestRedeploymentByTomcatIsNoFailure(t *testing.T) {
	t.Parallel()
	const manager = "curl -sSf -u demo:demo http://%s:8080/manager/text/%s"
	installManager := func(s *shopSite) {
		for _, node := range members {
			s.must(s.System(node).InstallPackages(s.ctx, "tomcat10-admin"))
			s.runScript(node, `echo '<tomcat-users><user username="demo" password="demo" roles="manager-script"/></tomcat-users>' `+
				">/etc/tomcat10/tomcat-users.xml")
		}
	}

	for _, standby := range []cluster.Standby{cluster.StandbyHot, cluster.StandbyCold} {
		t.Run(string(standby), func(t *testing.T) {
			s := newShopSite(t, shopOptions{Hot: standby == cluster.StandbyHot, Apache: true, Prepare: installManager})
			owner := s.owner()
			tomcat := s.tomcatInvocation(owner)
			upload := fmt.Sprintf(manager, s.VIP.Addr(), "'deploy?path=/shop&update=true' -T "+s.writeVersion(owner, 3))

			for _, step := range []struct {
				command string
				version int
			}{
				{fmt.Sprintf("cp %s %s", s.writeVersion(owner, 2), s.Layout.Archive), 2},
				{upload, 3},
				{fmt.Sprintf(manager, s.VIP.Addr(), "reload?path=/shop"), 3},
			} {
				// The application starts only when its probes have failed for long enough to cause a failover.
				s.setFlag(flagHoldStart, owner)
				command := s.System(owner).Exec(s.ctx, "sh", "-c", step.command)
				s.must(command.Start())
				s.waitGroupDown()
				if why := s.run(owner, "hactl why "+Group); strings.Contains(why, "hactl switchover") {
					t.Error("the advice would take clients back to the previous version")
				}
				s.clearFlag(flagHoldStart, owner)
				s.must(command.Wait())

				s.expectView(s.viewOf(step.version))
				s.waitStandbyReady()
				if s.owner() != owner || s.tomcatInvocation(owner) != tomcat {
					t.Fatalf("%s has caused a move or a restart", step.command)
				}
			}

			s.run(owner, "echo broken >"+s.Layout.Archive)
			s.waitView(s.viewOf(1))
		})
	}
}

func TestForgedRedeploymentsPostponeAFailoverOnlyOnce(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Hot: true})
	owner := s.owner()
	const forge = `while sleep 1; do
		echo "01-Jan-2027 00:00:00.000 INFO [main] org.apache.catalina.startup.HostConfig.undeploy [/forged$(date +%s)]"
	done >>/var/lib/tomcat10/logs/catalina.forged.log`
	s.must(s.System(owner).WriteFile("/srv/forge.sh", []byte(forge), 0o644))
	s.run(owner, "systemd-run --uid tomcat sh /srv/forge.sh")

	s.setFlag(flagDatabaseDown, owner)
	if alert := s.waitAlert(catalog.GroupDown, shopWaitLimit); !strings.Contains(alert.Text, "forged") {
		t.Fatalf("the forged lines were not read: %s", alert.Text)
	}
	s.expectView(s.viewOf(1)) // Only the standby can answer.
}

func TestVirtualIPStaysAfterManualStop(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Apache: true})
	owner := s.owner()
	hasAddress := func() bool {
		addresses, err := s.Lab.Node(owner).Addrs()
		s.must(err)
		return slices.ContainsFunc(addresses, func(a netip.Prefix) bool { return a.Addr() == s.VIP.Addr() })
	}

	s.run(owner, "systemctl stop apache2")
	s.waitAlert(catalog.GroupDown, shopWaitLimit)
	s.waitGroupDown()
	s.run("witness", fmt.Sprintf("curl -sSf http://%s:8080%s", s.VIP.Addr(), s.Layout.URLPath))
	s.run(owner, "systemctl start apache2")
	s.waitStandbyReady()

	s.run(owner, "systemctl stop tomcat10")
	s.waitGroupDown()
	if !hasAddress() {
		t.Fatal("the virtual IP was removed together with Tomcat")
	}

	s.run(owner, "hactl switchover --wait --yes")
	s.expectView(s.viewOf(1))
	if hasAddress() {
		t.Error("the virtual IP has stayed on the previous owner")
	}
}
