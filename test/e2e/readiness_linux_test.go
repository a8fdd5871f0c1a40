//go:build release

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
)

// expectWhy checks that `hactl why` mentions each phrase.
func (s *tomcatSite) expectWhy(phrases ...string) {
	s.t.Helper()
	s.within(time.Minute, fmt.Sprintf("hactl why mentions %q", phrases), func() (bool, string) {
		out, _ := s.Hactl(s.ctx, Nodes[0], "why", Group)
		for _, phrase := range phrases {
			if !strings.Contains(unwrapLines(out), phrase) {
				return false, out
			}
		}
		s.t.Log(out)
		return true, ""
	})
}

// tryStandby moves the group to tomcat2, where it fails to start, and waits until it is back.
func (s *tomcatSite) tryStandby() {
	s.t.Helper()
	s.runCommand(Nodes[0], "hactl", "group", "move", Group, "--to", "tomcat2")
	s.waitStandbyCode("tomcat2", catalog.NodeFailedLastStart)
	s.waitAvailableOn("tomcat1", 2*time.Minute)
}

func TestMissingJavaIsReportedBeforeFailover(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{Cold: true})
	if standby := s.waitStandbyCode("tomcat2", ""); !standby.Cold || !standby.LastRan.IsZero() {
		t.Errorf("Tomcat has never run on the standby: %+v", standby)
	}
	session := s.logIn()
	s.runScript("tomcat2", "for j in /usr/lib/jvm/*/bin/java; do if [ -e $j ]; then mv $j $j.removed; fi; done")
	alert := s.waitAlert(catalog.StandbyFailed, 2*time.Minute)
	if alert.Subject.Node != "tomcat2" || !alert.CauseMessage.Contains(catalog.CheckJavaMissing) {
		t.Errorf("unexpected alert: %+v", alert)
	}
	s.expectWhy("Install Java on tomcat2", "no standby is ready")
	s.expectSession(session)

	s.runScript("tomcat2", "for j in /usr/lib/jvm/*/bin/java.removed; do if [ -e $j ]; then mv $j ${j%.removed}; fi; done")
	s.waitStandbyCode("tomcat2", "")

	// The end of the log explains a failed start. The failure outlives the agent, but not the repair.
	s.runScript("tomcat2", "cp /etc/tomcat10/server.xml /root/ && sed -i 's|</Service>|&<Listener className=\"Missing\"/>|' /etc/tomcat10/server.xml")
	s.tryStandby()
	s.expectWhy("SAXParseException", "Cannot start server")
	s.runScript("tomcat2", "systemctl restart had")
	clock.Sleep(s.ctx, 15*time.Second) // Several checks must find the files unchanged.
	s.waitStandbyCode("tomcat2", catalog.NodeFailedLastStart)
	s.runScript("tomcat2", "cp /root/server.xml /etc/tomcat10/server.xml")
	s.waitStandbyCode("tomcat2", "")

	s.runCommand(Nodes[0], "hactl", "group", "move", Group, "--to", "tomcat2", "--wait")
	if standby := s.waitStandbyCode("tomcat1", ""); standby.LastRan.IsZero() {
		t.Errorf("Tomcat has run on the standby: %+v", standby)
	}
	status, _ := s.Hactl(s.ctx, Nodes[0], "status")
	t.Log(status, s.runCommand(Nodes[0], "hactl", "group", "show", Group))
}

func TestDamagedInstallationIsReportedBeforeFailover(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{Cold: true, Prepare: func(s *tomcatSite) {
		pem := s.runScript("tomcat1", "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=a -keyout - 2>/dev/null")
		for _, node := range members {
			s.must(s.System(node).WriteFile("/srv/tls.pem", []byte(pem), 0o600))
			s.runScript(node, `chown tomcat /srv/tls.pem && sed -i.$$ 's|</Service>|<Connector port="8443" SSLEnabled="true">`+
				`<SSLHostConfig><Certificate certificateFile="/srv/tls.pem"/></SSLHostConfig></Connector>&|' /etc/tomcat10/server.xml`)
		}
	}})

	// The members differ only in their names and in a backup file, and the standby has not unpacked ROOT.war.
	s.runScript("tomcat1", `test "$(hactl config drift -o json | grep -o '"kind": *"[a-z-]*"' | cut -d'"' -f4)" = not-unpacked`)
	s.runCommand("tomcat1", "hactl", "config", "drift", "Tomcat of tomcat")
	s.runScript("tomcat2", `sed -i --follow-symlinks 's/^JAVA_VERSION=.*/JAVA_VERSION="11.0.1"/' /usr/lib/jvm/*/release
echo a=b >>/etc/tomcat10/catalina.properties; echo renewed >>/srv/tls.pem; touch /var/lib/tomcat10/lib/jdbc.txt`)
	out := s.runScript("tomcat1", "! hactl config drift")
	for _, want := range []string{"11.0.1", "catalina.properties", "tls.pem", "jdbc.txt"} {
		if !strings.Contains(out, want) {
			t.Errorf("the differences lack %s: %s", want, out)
		}
	}

	// Tomcat was stopped just after it had begun to unpack the application.
	s.runScript("tomcat2", "install -d -o tomcat "+siteAppDir+"ROOT "+siteAppDir+"ROOT/META-INF")
	s.waitStandbyCode("tomcat2", catalog.CheckPartlyUnpacked)
	s.expectWhy("move the directory", "Keep it")
	s.runScript("tomcat2", "mv "+siteAppDir+"ROOT /srv/ROOT.partial")
	s.waitStandbyCode("tomcat2", "")

	// What Tomcat has unpacked passes the check.
	s.runCommand("tomcat1", "hactl", "group", "move", Group, "--to", "tomcat2", "--wait")
	s.runCommand("tomcat1", "sh", "-c", "cd "+siteAppDir+" && test $(stat -c %Y ROOT.war) = $(stat -c %Y ROOT/META-INF/war-tracker)")
	s.runScript("tomcat1", "chown root /srv/tls.pem")
	s.waitStandbyCode("tomcat1", catalog.CheckTLSFileUnreadable)
	s.expectWhy("cannot read /srv/tls.pem")
	s.runScript("tomcat1", "chown tomcat /srv/tls.pem")
	s.waitStandbyCode("tomcat1", "")

	// These clients use HTTP, so the check is too strict. It must not prevent a failover.
	s.runScript("tomcat1", "chown root /srv/tls.pem")
	s.waitStandbyCode("tomcat1", catalog.CheckTLSFileUnreadable)
	s.must(s.Lab.Node("tomcat2").Silence(0))
	s.waitAvailableOn("tomcat1", 3*time.Minute)
}

func TestStandbyWithoutClientNetworkIsNotReady(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{Networks: 2})
	session := s.logIn()
	standby := s.Lab.Node("tomcat2")
	s.must(standby.Silence(0))
	s.waitStandbyCode("tomcat2", catalog.CheckNetworkLost)
	alert := s.waitAlert(catalog.StandbyFailed, time.Minute)
	if alert.Subject.Node != "tomcat2" || !alert.CauseMessage.Contains(catalog.CheckNetworkLost) {
		t.Errorf("unexpected alert: %+v", alert)
	}
	s.expectWhy("client network is unreachable")
	s.must(standby.Unsilence(0))
	s.waitStandbyCode("tomcat2", "")
	s.expectSession(session)
	for _, m := range s.notifications() {
		if m.Severity == catalog.Critical {
			t.Errorf("clients were not affected: %s", m.Title)
		}
	}
	t.Log(s.notificationTitles())
}

// The unit is the one that most tutorials for a Tomcat from a tar file show.
func TestFailedStartScriptIsExplained(t *testing.T) {
	t.Parallel()
	const pidFile = "/var/cache/tomcat10/tomcat.pid"
	installUnit := func(s *tomcatSite, serviceType string) {
		unit := "[Service]\n" + serviceType + "\nUser=tomcat\nCacheDirectory=tomcat10\n" +
			"Environment=CATALINA_BASE=/var/lib/tomcat10 CATALINA_TMPDIR=/tmp CATALINA_PID=" + pidFile + "\n" +
			"ExecStart=/usr/share/tomcat10/bin/startup.sh\nExecStop=/bin/kill $MAINPID\nSuccessExitStatus=143\n"
		for _, node := range members {
			s.must(s.System(node).WriteFile("/etc/systemd/system/tomcat10.service", []byte(unit), 0o644))
			s.runScript(node, "systemctl daemon-reload")
		}
	}
	s := newTomcatSite(t, siteOptions{Cold: true, Prepare: func(s *tomcatSite) {
		installUnit(s, "")
		s.must(s.System(Nodes[0]).WriteFile("/root/cluster.toml", []byte(s.configText()), 0o644))
		out, err := s.Hactl(s.ctx, Nodes[0], "apply", "/root/cluster.toml")
		if err == nil || !strings.Contains(fmt.Sprint(out, err), "Type=forking") {
			t.Errorf("applying a unit without Type=forking: %s, %v", out, err)
		}
		t.Log(out, err)
		installUnit(s, "Type=forking")
	}})
	s.runScript("tomcat2", "install -d -o tomcat /var/cache/tomcat10 && echo 1 >"+pidFile+" && chown tomcat "+pidFile)
	s.tryStandby()
	s.expectWhy("startup.sh", "Start aborted", "Repair the service", "no standby is ready")
	s.runCommand(Nodes[0], "hactl", "group", "clear-failure", Group, "--node", "tomcat2")
	s.waitStandbyCode("tomcat2", "")
}
