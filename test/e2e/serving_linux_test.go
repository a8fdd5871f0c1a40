//go:build release

package e2e

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// These tests check that recovery leaves a service alone which a single server would keep running.

// shortenTimeouts adds a setting to the group, and one to its Tomcat.
func (s *shopSite) shortenTimeouts(ofGroup, ofTomcat string) {
	s.t.Helper()
	s.run(members[0], fmt.Sprintf(`hactl config show | sed -e '/^standby =/a %s' -e '/^type = "tomcat"/a %s' >/root/short.toml && `+
		"hactl apply --yes /root/short.toml", ofGroup, ofTomcat))
	s.waitStandbyReady()
}

// expectNoRestart runs a function, during which Tomcat must be neither started nor stopped on any member.
func (s *shopSite) expectNoRestart(during func()) {
	s.t.Helper()
	before := s.serviceStarts(members...)
	during()
	if after := s.serviceStarts(members...); after != before {
		s.t.Fatalf("Tomcat was restarted or moved:\n%s\n%s", before, after)
	}
}

// waitOutput repeats a command until its output has a text.
func (s *shopSite) waitOutput(command, text string) (out string) {
	s.t.Helper()
	s.within(shopWaitLimit, fmt.Sprintf("%s says %q", command, text), func() (bool, string) {
		out = s.runScript(members[0], command+" 2>&1; true")
		return strings.Contains(unwrapLines(out), text), out
	})
	s.t.Log(out)
	return out
}

func TestNewVersionMayMigrate(t *testing.T) {
	t.Parallel()
	const pendingTimeout, mayMigrate = 20 * time.Second, "may be migrating a database"
	s := newShopSite(t, shopOptions{Apache: true})
	s.shortenTimeouts(`failing_timeout = "20s"`, fmt.Sprintf("pending_timeout = %q", pendingTimeout))
	first, second := members[0], members[1]
	waitVersion := func(version int) { // The compiled page of the previous version may remain, because all have the same time.
		t.Helper()
		s.within(shopWaitLimit, fmt.Sprint("a client gets version ", version), func() (bool, string) {
			view, err := s.viewAt(s.VIP.Addr().String())
			return err == nil && view.Classes == version, fmt.Sprint(view, err)
		})
	}
	migrate := func(command string, version int) {
		t.Helper()
		s.waitOutput(command, mayMigrate)
		s.expectNoRestart(func() {
			time.Sleep(2 * pendingTimeout)
			s.clearFlag(flagHoldStart, members...)
			waitVersion(version)
		})
	}

	// A start by hand.
	s.run(first, "systemctl stop tomcat10")
	s.copyVersion(first, 2)
	s.setFlag(flagHoldStart, members...)
	s.run(first, "systemctl start tomcat10")
	migrate("hactl status", 2)
	t.Log(s.waitAlert(catalog.StartTakesLong, time.Second).Remedy)
	s.waitStandbyReady()

	// A redeployment by the running Tomcat.
	s.setFlag(flagHoldStart, members...)
	s.copyVersion(first, 3)
	migrate("hactl status", 3)
	s.waitStandbyReady()

	// A deployment.
	deploy := func(version int, standby string) {
		s.setFlag(flagHoldStart, standby)
		s.run(first, "systemd-run --collect sh -c 'hactl deploy --yes "+s.writeVersion(first, version)+" >/root/deploy.log 2>&1'")
	}
	deploy(4, second)
	migrate("cat /root/deploy.log", 4)
	s.waitIdle()

	// The way out of a deployment.
	deploy(5, first)
	s.waitOutput("cat /root/deploy.log", "run `hactl rolling end`")
	s.run(first, "hactl rolling end")
	waitVersion(4)
	s.waitIdle()

	// The way out of a start by hand.
	owner := second
	s.clearFlag(flagHoldStart, first)
	s.setFlag(flagHoldStart, owner)
	s.run(owner, "systemctl stop tomcat10")
	s.copyVersion(owner, 6)
	s.run(owner, "systemctl start tomcat10")
	giveUp := "hactl switchover " + Group + " --to " + first + " --force"
	s.waitOutput("hactl status", "To give up now, run `"+giveUp+"`")
	s.run(owner, giveUp+" --yes")
	waitVersion(4)
}

// sendCrowd lets 100 visitors arrive per second. Each requests a page again and again until 70 seconds have passed, waits up to
// 2 minutes for a response, and leaves after an error.
func (s *tomcatSite) sendCrowd(url string, visitors int) (answered, failed int64) {
	transport := s.transportTo(s.VIP.Addr().String())
	transport.DisableKeepAlives = true
	client := http.Client{Transport: transport, Timeout: 2 * time.Minute}
	var responses, failures atomic.Int64
	var crowd sync.WaitGroup

	end := time.Now().Add(70 * time.Second)
	for range visitors {
		clock.Sleep(s.ctx, 10*time.Millisecond)
		crowd.Go(func() {
			for time.Now().Before(end) {
				resp, err := client.Get(url)
				if err == nil {
					resp.Body.Close()
				}
				if err != nil || resp.StatusCode != http.StatusOK {
					failures.Add(1)
					return
				}
				responses.Add(1)
			}
		})
	}
	crowd.Wait()
	return responses.Load(), failures.Load()
}

func TestCrowdIsServed(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]shopOptions{"Tomcat": {}, "hot Tomcat": {Hot: true}, "Apache": {Apache: true}} {
		t.Run(name, func(t *testing.T) {
			s := newShopSite(t, o)
			users := 1000
			if o.Apache { // Debian's Apache has 150 workers, and the kernel queues 511 connections for it.
				users = 600
			}

			var answered, failed int64
			s.expectNoRestart(func() { answered, failed = s.sendCrowd(s.url()+"report", users) })

			t.Logf("%d requests were answered, and %d failed\n%s", answered, failed, s.notificationTitles())
			if failed > 0 {
				t.Error("requests have failed")
			}
			if alert := s.waitAlert(catalog.GroupImpaired, time.Second); !strings.Contains(alert.Cause, "responds slowly") {
				t.Errorf("the alert says: %s", alert.Cause)
			}
			s.run(members[0], "hactl events; ! hactl events | grep 'is down'")
		})
	}
}

func TestProxyFailsItsProbeWhileUsersMayBeServed(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Apache: true})
	s.shortenTimeouts(`failing_timeout = "20s"`, `recovery_wait = "5s"`)
	configure := func(directives string) {
		for _, node := range members {
			s.run(node, "printf '"+directives+"' >/etc/apache2/conf-enabled/shop.conf && systemctl try-reload-or-restart apache2")
		}
	}

	for _, c := range []struct{ directives, cause string }{
		{fmt.Sprintf(`<Location />\nRequire ip %s\n</Location>\n`, s.Lab.Client().Addr(0)), "has locked out the probe"},
		{`<Location />\nRedirect 503\n</Location>\n`, "maintenance page"},
	} {
		s.expectNoRestart(func() {
			configure(c.directives)
			s.waitOutput("hactl why "+Group, c.cause)
			time.Sleep(45 * time.Second)
		})
		status := s.runScript(members[0], "hactl status; echo exit code $?")
		t.Log(status)
		if regexp.MustCompile(`(?i) down\b`).MatchString(status) || !strings.Contains(status, "exit code 2") {
			t.Error("the status calls the group down, or has another exit code")
		}
		configure("")
		s.waitStandbyReady()
	}
	if alert := s.waitAlert(catalog.GroupDown, time.Second); alert.Severity != catalog.Critical {
		t.Errorf("got the alert %+v", alert)
	}
}

func TestClosedPortsStopNothingWhileUsersConnect(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Apache: true})
	s.waitVerifiedOn(members[0])
	const longerThanAMove = 100 * time.Second

	// Only Apache needs the port of Tomcat.
	s.expectNoRestart(func() {
		for _, node := range members {
			s.setFirewall(node, "tcp dport 8080 drop")
		}
		time.Sleep(longerThanAMove)
	})
	s.waitVerifiedOn(members[0])
	s.waitStandbyReady()

	// The other nodes are shut out. The client closes each connection first, so that nothing of it remains on the owner.
	s.expectNoRestart(func() {
		s.setFirewall(members[0], fmt.Sprintf("ip saddr != %s tcp dport 443 drop", s.Lab.Client().Addr(0)))
		for end := time.Now().Add(longerThanAMove); time.Now().Before(end); time.Sleep(2 * time.Second) {
			conn, err := s.transportTo(s.VIP.Addr().String()).DialContext(s.ctx, "tcp", "app.example:443")
			s.must(err)
			conn.Close()
		}
	})
	s.waitGroup("the checks from outside are in doubt", func(_ api.Status, g api.GroupStatus) bool {
		return g.Verification.State == cluster.Doubtful
	})
}

// Tomcat has only an AJP connector, and Apache asks for the login, so no probe reaches the application.
func TestMoveToFailedApplicationBehindLoginIsUndone(t *testing.T) {
	t.Parallel()
	site := newEmptySite(t, siteOptions{Cold: true})
	s := &shopSite{tomcatSite: site, shopOptions: shopOptions{Layout: layoutDebian}}
	for _, node := range members {
		s.installLayout(node)
		s.copyVersion(node, 1)
		s.runScript(node, `set -e
sed -i '/<Connector port="8080"/,/\/>/c `+ajpConnector+`' /etc/tomcat10/server.xml
sed -i 's/<Context /&failCtxIfServletStartFails="true" /' /etc/tomcat10/context.xml
htpasswd -cb /etc/apache2/users demo demo
a2enmod -q proxy_ajp
printf '%s\n' 'ProxyPass /shop ajp://127.0.0.1:8009/shop' '<Location /shop>' 'AuthType Basic' 'AuthName shop' \
  'AuthUserFile /etc/apache2/users' 'Require valid-user' '</Location>' >/etc/apache2/conf-enabled/shop.conf`)
	}
	first := members[0]
	s.runScript(first, "systemctl enable --now tomcat10 apache2")
	s.waitOutput("tail -n 1 /var/log/tomcat10/catalina.*.log", "Server startup in")
	s.addReceiver()
	s.run(first, fmt.Sprintf("hactl protect tomcat10 apache2 --address %s --group %s --yes", s.VIP, Group))
	t.Cleanup(s.reportState)
	s.waitStandbyReady()

	s.setFlag("no-start", members[1])
	s.expectCommandRefused("hactl switchover "+Group+" --wait --yes", "shop failed to deploy")
	s.waitGroup("the group is back", func(_ api.Status, g api.GroupStatus) bool {
		return g.Owner == first && g.Availability == cluster.Up
	})
}
