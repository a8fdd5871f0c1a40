//go:build release

package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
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
		echo "01-Jan-2027 00:00:00.000 INFO [main] org.apache.catalina.startup.HostConfig.undeploy [/shop##forged$(date +%s)]"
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

	s.run(owner, "systemctl stop apache2")
	s.waitAlert(catalog.GroupDown, shopWaitLimit)
	s.waitGroupDown()
	s.run("witness", fmt.Sprintf("curl -sSf http://%s:8080%s", s.VIP.Addr(), s.Layout.URLPath))
	s.run(owner, "systemctl start apache2")
	s.waitStandbyReady()

	s.run(owner, "systemctl stop tomcat10")
	s.waitGroupDown()
	if !s.hasVirtualIP(owner) {
		t.Fatal("the virtual IP was removed together with Tomcat")
	}

	s.run(owner, "hactl switchover --wait --yes")
	s.expectView(s.viewOf(1))
	if s.hasVirtualIP(owner) {
		t.Error("the virtual IP has stayed on the previous owner")
	}
}

// A clientLoss is what a client has lost that sends one request after the other.
type clientLoss struct {
	Requests, Failures int
	LongestGap         time.Duration // between two successful requests
}

// keepRequesting requests the start page at the virtual IP repeatedly. finish sends one more request, and then stops.
func (s *shopSite) keepRequesting() (finish func() clientLoss) {
	ctx, cancel := context.WithCancel(s.ctx)
	s.t.Cleanup(cancel)
	result := make(chan clientLoss, 1)
	go func() {
		var loss clientLoss
		for lastSuccess, isLast := time.Now(), false; !isLast; {
			isLast = !clock.Sleep(ctx, 20*time.Millisecond)
			_, err := s.viewAt(s.VIP.Addr().String())
			loss.Requests++
			loss.LongestGap = max(loss.LongestGap, time.Since(lastSuccess))
			if err != nil {
				loss.Failures++
			} else {
				lastSuccess = time.Now()
			}
		}
		result <- loss
	}()
	return func() clientLoss {
		cancel()
		loss := <-result
		s.t.Logf("client: %+v", loss)
		return loss
	}
}

func (s *shopSite) hasVirtualIP(node string) bool {
	addresses, err := s.Lab.Node(node).Addrs()
	s.must(err)
	return slices.ContainsFunc(addresses, func(a netip.Prefix) bool { return a.Addr() == s.VIP.Addr() })
}

// crashAndHoldStart kills a Tomcat, and returns when the start of its successor waits for flagHoldStart.
func (s *shopSite) crashAndHoldStart(node, unit string) {
	s.t.Helper()
	invocation := "systemctl show --value -p InvocationID " + unit
	crashed := s.runScript(node, invocation)
	s.setFlag(flagHoldStart, node)
	s.run(node, "systemctl kill -s KILL "+unit)
	s.within(shopWaitLimit, unit+" starts again", func() (bool, string) {
		current := s.runScript(node, invocation)
		return current != crashed && strings.TrimSpace(current) != "", current
	})
}

func TestVirtualIPStaysWhileItsGroupStays(t *testing.T) {
	t.Parallel()
	const installSecond = `mkdir -p /srv/b/logs /srv/b/temp /srv/b/work /srv/b/webapps
		cp -rL /etc/tomcat10 /srv/b/conf
		sed -i 's/port="8080"/port="8082"/' /srv/b/conf/server.xml
		cp /srv/v1/shop.war /srv/b/webapps
		chown -R tomcat: /srv/b
		printf '%s\n' [Service] User=tomcat SuccessExitStatus=143 'ExecStart=/usr/share/tomcat10/bin/catalina.sh run' \
			'Environment=CATALINA_HOME=/usr/share/tomcat10 CATALINA_BASE=/srv/%i JAVA_OPTS=-XX:TieredStopAtLevel=1' \
			>/etc/systemd/system/tomcat@.service
		systemctl daemon-reload`
	s := newShopSite(t, shopOptions{})
	owner := s.owner()

	// With one service, clients wait for its start as on a single server.
	s.crashAndHoldStart(owner, s.Layout.Unit)
	if !s.hasVirtualIP(owner) {
		t.Error("the virtual IP was removed together with the only service")
	}
	s.clearFlag(flagHoldStart, owner)
	s.expectView(s.viewOf(1))
	s.waitStandbyReady()

	// The administrator adds a second instance with the lines that protect prints.
	for _, node := range members {
		s.runScript(node, installSecond)
	}
	s.run(owner, "systemctl start tomcat@b && curl -sSf --retry 100 --retry-delay 1 --retry-all-errors -o /dev/null http://127.0.0.1:8082/shop/")
	out, _ := s.try(owner, fmt.Sprintf("hactl protect tomcat@b --address %s --yes", s.VIP))
	lines := regexp.MustCompile(`(?s)(\[\[group\.resource]].*)what to do`).FindStringSubmatch(out)
	if lines == nil {
		t.Fatal("protect has printed no lines")
	}
	s.must(s.System(owner).WriteFile("/root/lines.toml", []byte("\n"+lines[1]), 0o644))
	finish := s.keepRequesting()
	s.run(owner, "hactl config show | cat - /root/lines.toml >/root/cluster.toml && hactl apply /root/cluster.toml --yes --wait")
	s.waitStandbyReady()

	s.crashAndHoldStart(owner, "tomcat@b")
	if _, err := s.viewAt(s.VIP.Addr().String()); err != nil {
		t.Errorf("the healthy instance is unreachable while the other one starts: %v", err)
	}
	s.clearFlag(flagHoldStart, owner)
	s.waitStandbyReady()
	if loss := finish(); loss.Failures > 0 || s.owner() != owner {
		t.Errorf("the clients of the healthy instance have lost %+v, and the owner is %s", loss, s.owner())
	}

	// The address still ends with the lease, and its clients wait for the services on the next owner.
	s.setFlag(flagHoldStart, members[1])
	s.run(owner, "systemctl stop tomcat@b")
	s.must(s.Lab.IsolateFromPeers(owner))
	s.within(shopWaitLimit, "clients no longer reach the isolated owner", func() (bool, string) {
		_, err := s.viewAt(s.VIP.Addr().String())
		return err != nil && !s.hasVirtualIP(owner), fmt.Sprint(err)
	})
	next := members[1]
	s.within(shopWaitLimit, "the standby starts Tomcat", func() (bool, string) {
		state := s.runScript(next, "systemctl show --value -p ActiveState tomcat@b")
		return strings.TrimSpace(state) == "active", state
	})
	if s.getWithin(time.Second, s.Layout.URLPath).Status != 0 {
		t.Error("a client has got a response before the services have started")
	}
	s.clearFlag(flagHoldStart, members...)
	s.expectView(s.viewOf(1))
}

func TestCrashOnAHotPairMovesTheVirtualIP(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Hot: true})
	for range 3 {
		owner := s.owner()
		finish := s.keepRequesting()
		s.crashAndHoldStart(owner, s.Layout.Unit)
		s.expectView(s.viewOf(1)) // Only the standby can answer.
		finish()
		if s.hasVirtualIP(owner) {
			t.Error("the virtual IP has stayed on the previous owner")
		}
		s.clearFlag(flagHoldStart, owner)
		s.waitStandbyReady()
	}
}

func TestStopCopyStartEndsOnTheNewVersion(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Hot: true})
	owner := s.owner()
	expectNote := func(isExpected bool) {
		s.within(shopWaitLimit, fmt.Sprintf("the return is announced: %t", isExpected), func() (bool, string) {
			st, err := s.Status(s.ctx)
			_, isAnnounced := MainGroup(st).FindNote(catalog.WaitReturnAfterStop)
			return err == nil && isAnnounced == isExpected, fmt.Sprint(MainGroup(st).Notes, err)
		})
	}
	stop := func() {
		s.run(owner, "systemctl stop tomcat10")
		expectNote(true)
		s.expectView(s.viewOf(1))
	}

	// A test of the cluster changes no file, and the group stays on the standby.
	stop()
	s.run(owner, "hactl status; systemctl start tomcat10")
	s.waitStandbyReady()
	expectNote(false)
	if s.owner() == owner {
		t.Fatal("the group has returned without newer files")
	}

	owner = s.owner()
	stop()
	finish := s.keepRequesting()
	s.copyVersion(owner, 2)
	// The JSP has the same date in every version, so Tomcat would not compile it again.
	s.run(owner, "rm -r /var/lib/tomcat10/work/Catalina && systemctl start tomcat10")
	s.waitView(s.viewOf(2))
	if loss := finish(); loss.Failures > 0 {
		t.Errorf("the return has cost the clients %+v", loss)
	}
	s.run(owner, "hactl status; hactl why "+Group+"; hactl events | tail")
}
