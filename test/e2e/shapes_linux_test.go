//go:build release

package e2e

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A shape is one way in which administrators install Tomcat or a proxy.
type shape struct {
	name     string           // Also the name of the group.
	setup    string           // The function in testdata/site/shapes.sh.
	prepare  func(*shapeSite) // Optional. It is called before the units start.
	units    string           // What runs on the single server. The cluster must manage all of these units.
	url      string           // What users open. No name server knows the host.
	bindsVIP bool             // The service is unreachable until the cluster adds the virtual IP.

	protect string   // The arguments of hactl protect.
	prints  []string // Its output with and without --print, as patterns for expectMatches.
	// printsWithoutFlags is the output of a first attempt, which has only the units and --print.
	printsWithoutFlags []string

	story func(*shapeSite) // What happens to the protected service.
}

// The shapes of each family share a cluster.
var shapeFamilies = map[string][]shape{
	"pages": {
		{name: "embedded-tomcat", setup: "spring_boot", units: "app", url: "http://app.example:8080/page",
			protect: "app", prints: []string{`url = "\S+/actuator/health`}, story: breakApplication},
		{name: "start-page-redirects", setup: "login_redirect", units: "app", url: "http://app.example:8080/",
			protect: "app", prints: []string{`url = "\S+/status"`}, story: countSessionsThenBreak},
		{name: "long-maintenance-task", setup: "plain", units: "app", url: "http://app.example:8080/app/",
			protect: "app", prints: []string{`5 minutes`, `hactl maintenance on`}, story: breakApplication},
		{name: "optional-health-part", setup: "actuator", units: "app", url: "http://app.example:8080/app/",
			protect: "app", prints: []string{`url = "\S+/actuator/health/readiness"`}, story: failOptionalHealthPart},
		{name: "slow-start-page", setup: "plain", prepare: slowDownShape, units: "app", url: "http://app.example:8080/app/",
			protect: "app", prints: []string{`is slow: it took [1-9]`}, story: serveSlowly},
		{name: "slow-start-page-hot", setup: "plain", units: "app", url: "http://app.example:8080/app/",
			protect: "app --standby hot", story: serveSlowly},
	},
	"ports": {
		{name: "https-forced", setup: "https_forced", units: "app", url: "http://app.example:8080/app/",
			protect: "app", prints: []string{`https://\S+:8443/app/`}, story: breakApplication},
		{name: "https-only", setup: "https_only", units: "app", url: "https://app.example:8443/app/",
			protect: "app", prints: []string{`url = "https://\S+:8443/app/"`}, story: hangService(catalog.GroupDown)},
		{name: "client-certificate", setup: "client_certificate", prepare: trustClientCertificate, units: "app",
			url: "https://app.example:8443/app/", printsWithoutFlags: []string{`--client-cert`},
			protect: "app --client-cert /srv/shape/tls.crt --client-key /srv/shape/tls.key", story: breakApplication},
		{name: "nginx-in-front", setup: "nginx_in_front", units: "app nginx", url: "https://app.example/",
			protect: "app", story: breakWith("systemctl stop nginx")},
		{name: "balancer-binds-vip", setup: "balancer_binds_vip", units: "haproxy", url: "http://app.example:8117/", bindsVIP: true,
			protect: "haproxy --standby hot", prints: []string{`!(?i)clients cannot`}, story: hangService(catalog.GroupUnreachable)},
		{name: "port-redirect", setup: "port_redirect", units: "nginx", url: "http://app.example:443/",
			printsWithoutFlags: []string{`REDIRECT`, `DNAT`, `verify_url`},
			protect:            "nginx --standby hot --url http://app.example:443/", story: removePortRedirect},
		{name: "apache-and-tomcat", setup: "cold_pair", prepare: followColdPairRecipe, units: "tomcat10 apache2",
			url: "https://idm.example.org/idm/", prints: []string{`!(?i)clients cannot`}, story: switchOverWithClosedPort},
	},
	"products": {
		{name: "jira", setup: "jira", prepare: startRemoteDatabase, units: "jira", url: "http://app.example:8080/",
			protect: "jira", prints: []string{`external_dependencies = \["\S+:5432"\]`, `url = "\S+/status"`, `!:8005`},
			story: stopRemoteDatabase},
		{name: "shibboleth", setup: "shibboleth", units: "idp apache2", url: "https://app.example/idp/shibboleth",
			protect: "idp", prints: []string{`url = "https://\S+/idp/status"`, `!(?i)clients cannot`, `!all addresses`},
			story: breakThenSwitchOver},
		{name: "guacamole", setup: "guacamole", units: "tomcat10 guacd nginx", url: "http://app.example/guacamole/",
			protect: "tomcat10 guacd", prints: []string{`!(?i)clients cannot`}, story: corruptGuacamoleWAR},
		{name: "alfresco", setup: "alfresco", prepare: listenAsBroker, units: "alfresco", url: "http://app.example:8080/share",
			protect: "alfresco --url http://app.example:8080/share", prints: []string{`:61616`, `!external_dependencies = \["\S+:61616`},
			story: breakWith("touch " + siteFlagDir + "share-broken")},
		{name: "cas", setup: "cas", units: "sso", url: "https://app.example:8443/cas",
			printsWithoutFlags: []string{`(?i)warning.*404`, `--url`},
			protect:            "sso --url https://app.example:8443/cas", story: breakApplication},
		{name: "certificate-expiry", setup: "nginx_in_front", units: "app nginx", url: "https://app.example/",
			protect: "app --url https://app.example/", story: letCertificateExpire},
	},
}

// hactl protect must take over each shape without a restart or a false alert, and the cluster must then report what
// users experience. To run one shape, use -run TestProtectShapes/FAMILY/NAME.
func TestProtectShapes(t *testing.T) {
	t.Parallel()
	for family, shapes := range shapeFamilies {
		t.Run(family, func(t *testing.T) {
			t.Parallel()
			s := newShapeSite(t)
			for i, shape := range shapes {
				t.Run(shape.name, func(t *testing.T) {
					s.t, s.shape, s.VIP = t, shape, s.Lab.VIP(i)
					defer s.remove()
					s.install()
					s.protectShape()
					s.story(s)
				})
			}
		})
	}
}

func (s *shapeSite) protectShape() {
	s.firstInvocations = s.invocations()
	if s.printsWithoutFlags != nil {
		out, _ := s.runProtect(s.units + " --print") // The advice may be part of an error.
		s.expectMatches(out, s.printsWithoutFlags...)
	}
	proposal, err := s.runProtect(s.protect + " --print")
	s.must(err)
	out, err := s.runProtect(s.protect + " --yes")
	s.must(err)
	s.expectMatches(proposal+" "+out, s.prints...)

	s.waitProtected()
	s.expectMatches(s.runScript(shapeOwner, "hactl validate || true"), `!hactl\s+group\s+data`) // No shape keeps data.
	s.expectNoRestart()
	for _, node := range members {
		s.expectMatches(s.runScript(node, "systemctl is-enabled "+s.units+" || true"), `^(disabled\s*)+$`)
	}
}

var breakApplication = breakWith("touch " + siteFlagDir + "broken")

func breakWith(script string) func(*shapeSite) {
	return func(s *shapeSite) {
		s.expectOutageReport(catalog.GroupDown, func() { s.runScript(shapeOwner, script) })
	}
}

func breakThenSwitchOver(s *shapeSite) {
	breakApplication(s)
	s.runCommand(shapeOwner, "hactl", "switchover", s.name)
	s.waitServedByStandby()
}

func corruptGuacamoleWAR(s *shapeSite) {
	breakWith("echo >" + siteAppDir + "guacamole.war")(s)
	s.waitServedByStandby()
}

// hangService stops the newest process of the unit, which is the JVM or the worker of HAProxy.
func hangService(report catalog.Code) func(*shapeSite) {
	return func(s *shapeSite) {
		s.expectOutageReport(report, func() {
			s.runScript(shapeOwner, "kill -STOP $(sort -n /sys/fs/cgroup/system.slice/"+s.units+".service/cgroup.procs | tail -n 1)")
		})
		s.runScript(shapeOwner, "systemctl kill --signal=CONT "+s.units+" || true")
	}
}

func countSessionsThenBreak(s *shapeSite) {
	countSessions := func() (n int) {
		_, page := s.openPage()
		_, err := fmt.Sscanf(page, "sessions=%d", &n)
		s.must(err)
		return n
	}

	// All three nodes have already requested the page, and each renews its session once a minute. Without cookies,
	// they would create 12 sessions. The second count creates one session itself.
	before := countSessions()
	time.Sleep(20 * time.Second)
	if created := countSessions() - before - 1; created > len(Nodes) {
		s.t.Errorf("the probes have created %d more sessions", created)
	}
	breakApplication(s)
}

func failOptionalHealthPart(s *shapeSite) {
	s.setFlag("no-mail", members...)
	s.waitGroupAlert(catalog.GroupImpaired, 2*time.Minute)
	s.expectUndisturbed(cluster.Impaired)
}

func slowDownShape(s *shapeSite) { s.setFlag("slow", members...) }

func serveSlowly(s *shapeSite) {
	slowDownShape(s)
	s.expectUndisturbed(cluster.Up, cluster.Impaired)
}

func trustClientCertificate(s *shapeSite) {
	s.runScript(shapeOwner, "cd "+shapeDir+" && keytool -importcert -noprompt -file tls.crt -keystore trust.p12 -storepass changeit")
	s.copyShapeFile("trust.p12", s.hostPath(shapeOwner, shapeDir+"trust.p12"))
}

func removePortRedirect(s *shapeSite) {
	s.expectOutageReport(catalog.GroupUnreachable, func() { s.runScript(shapeOwner, "iptables -t nat -F") })
}

// followColdPairRecipe takes the settings and the arguments of hactl protect from the manual's example for Apache and Tomcat.
func followColdPairRecipe(s *shapeSite) {
	recipe := func(containing string) string { return recipeOfPage(s.t, "setup/protect.md", containing) }

	s.writeShapeFile("proxy.conf", []byte(recipe("ProxyPass")))
	for _, node := range members {
		s.runScript(node, recipe("<Connector"))
	}

	// runProtect supplies the command, the group and the address.
	s.protect = strings.NewReplacer("hactl protect", "", "--group idm", "", "--address 10.0.0.5/24", "").
		Replace(recipe("hactl protect tomcat10 apache2"))
}

// switchOverWithClosedPort checks that clients reach Tomcat only through Apache, and that both services move together.
func switchOverWithClosedPort(s *shapeSite) {
	expectOnlyApacheReachable := func(owner string) {
		const connectionRefused = 7 // The exit code of curl.
		for _, addr := range []string{s.addr(owner), s.VIP.Addr().String()} {
			curl := s.Lab.Client().Command(s.ctx, "curl", "--max-time", "5", "--noproxy", "*", "http://"+addr+":8080/idm/")
			if out, _ := curl.CombinedOutput(); curl.ProcessState.ExitCode() != connectionRefused {
				s.t.Errorf("port 8080 of %s is not closed: %s", addr, out)
			}
		}
		s.expectMatches(s.runScript(OtherMember(owner), "systemctl is-active "+s.units+" || true"), `!(?m)^active`)
	}

	s.expectUndisturbed(cluster.Up)
	expectOnlyApacheReachable(shapeOwner)

	s.runCommand(shapeOwner, "hactl", "switchover", s.name, "--wait")
	s.waitServedByStandby()
	expectOnlyApacheReachable(OtherMember(shapeOwner))
}

func startRemoteDatabase(s *shapeSite) {
	s.database = findPostgres(s.t)
	s.database.tomcatSite = s.tomcatSite
	s.database.createDatabase()
	s.database.startDatabase()
	for _, node := range members {
		s.must(s.System(node).CopyIn(jdbcDriverJar, "/opt/jira/lib/postgresql.jar"))
	}
}

func stopRemoteDatabase(s *shapeSite) {
	alert := s.expectOutageReport(catalog.GroupDown, s.database.stopDatabase)
	s.expectMatches(unwrapLines(alert.Text), `:5432 is unreachable from all members`)

	// The application does not connect again by itself.
	s.database.startDatabase()
	s.runCommand(shapeOwner, "hactl", "switchover", s.name)
	s.waitServedByStandby()
	s.database.stopDatabase()
}

// listenAsBroker lets the application connect to the port of ActiveMQ.
func listenAsBroker(s *shapeSite) {
	s.must(s.Lab.Client().Do(func() error {
		ln, err := net.Listen("tcp", ":61616")
		if err == nil {
			s.t.Cleanup(func() { ln.Close() })
		}
		return err
	}))
}

func letCertificateExpire(s *shapeSite) {
	serveCertificate := func(daysLeft int) {
		s.writeCertificate(daysLeft)
		s.runScript(shapeOwner, "systemctl reload nginx")
	}

	serveCertificate(20)
	s.waitGroupAlert(catalog.ServiceCertificateExpires, 2*time.Minute)
	serveCertificate(-1)
	s.waitGroupAlert(catalog.ServiceCertificateExpired, 2*time.Minute)
	s.expectUndisturbed(cluster.Up)
}
