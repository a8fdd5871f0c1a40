//go:build release

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// refusedPassword is the message of the shop's error page while flagDatabaseDown is set.
const refusedPassword = "password authentication failed for user shop"

func TestWhyShowsErrorPageAndLog(t *testing.T) {
	s := newShopSite(t, shopOptions{})

	s.setFlag(flagDatabaseDown, members...)
	s.waitExcerpt("tomcat2", refusedPassword)
	s.expectPrivate(refusedPassword)
	s.clearFlag(flagDatabaseDown, members...)
	s.waitStandbyReady()

	const rejectedOption = "Unrecognized VM option 'UseConcMarkSweepGC'"
	for _, node := range members {
		s.run(node, `echo 'JAVA_OPTS=-XX:+UseConcMarkSweepGC' >>/etc/default/tomcat10`)
	}
	s.run("tomcat1", "systemctl restart tomcat10")
	out := s.waitExcerpt("tomcat2", rejectedOption, "log on tomcat1 and tomcat2")
	if strings.Contains(out, refusedPassword) {
		t.Error("the error page of the earlier failure is still shown")
	}
	s.expectPrivate("Could not create the Java Virtual Machine")
}

func TestWhyShowsLogFilesOfTomcatAndApache(t *testing.T) {
	s := newShopSite(t, shopOptions{Layout: layoutUpstream, Apache: true})

	// No probe detects this error, so the standby must get it from the owner on request.
	const unprobedError = "cannot execute INSERT in a read-only transaction"
	s.run("tomcat1", "echo SEVERE "+unprobedError+" >>/opt/tomcat/latest/logs/catalina.out")
	s.waitExcerpt("tomcat2", unprobedError, "latest errors on tomcat1", "The probes request only")

	s.run("tomcat1", "echo SEVERE the pool is empty >>/opt/tomcat/latest/logs/catalina.out")
	s.setFlag(flagDatabaseDown, members...)
	s.waitExcerpt("tomcat1", refusedPassword, "/logs/catalina.", "the pool is empty")
	s.clearFlag(flagDatabaseDown, members...)
	s.waitStandbyReady()

	for _, node := range members {
		s.run(node, "echo NoSuchDirective on >>/etc/apache2/apache2.conf")
	}
	s.run("tomcat1", "systemctl kill --signal=KILL apache2")
	if out := s.waitExcerpt("tomcat2", "Invalid command 'NoSuchDirective'"); strings.Contains(out, refusedPassword) {
		t.Error("the error page of the earlier failure is still shown")
	}
}

func TestWhyShowsCatalinaOutAfterExit(t *testing.T) {
	s := newShopSite(t, shopOptions{Layout: layoutUpstream})
	const logs = "/opt/tomcat/latest/logs"
	for _, node := range members {
		s.run(node, "echo JAVA_OPTS=-XX:+UseConcMarkSweepGC >>/opt/tomcat/latest/bin/setenv.sh")
	}
	// A compromised Tomcat must not make root read a file for it.
	s.run("tomcat1", "echo only-for-root >/root/private && ln -s /root/private "+logs+"/z.log && touch -h -d tomorrow "+logs+"/z.log")
	s.run("tomcat1", "systemctl kill --signal=KILL tomcat")
	out := s.waitExcerpt("tomcat2", "Unrecognized VM option 'UseConcMarkSweepGC'", "on tomcat2 ("+logs+"/catalina.out)")
	if strings.Contains(out, "only-for-root") {
		t.Error("a link was followed as root")
	}
}

// Tomcat keeps running after these mistakes, so the cluster waits for pending_timeout. The administrator must not.
func TestWhyExplainsAnOverdueStart(t *testing.T) {
	s := newShopSite(t, shopOptions{})
	const (
		serverXML  = "/etc/tomcat10/server.xml"
		restart    = " && systemctl restart tomcat10"
		secret     = "s3cr3t-w0rd"
		descriptor = `<web-app><servlet><servlet-name>hog</servlet-name><jsp-file>/hog.jsp</jsp-file>` +
			`<load-on-startup>1</load-on-startup></servlet></web-app>`
		// The deployment waits for a thread that has run out of memory.
		hog = `<%! long[] all; public void jspInit() { new Thread(() -> all = new long[Integer.MAX_VALUE - 8]).start(); ` +
			`while (all == null) java.util.concurrent.locks.LockSupport.parkNanos(100000000); } %>`
	)
	s.run("tomcat1", "cp -a "+serverXML+" "+s.Layout.Archive+" /root && "+
		"keytool -genkeypair -keyalg EC -dname CN=shop -storepass changeit -keystore /srv/tls.p12 && chmod 644 /srv/tls.p12")

	for _, c := range []struct {
		mistake string
		want    []string
	}{
		{`sed -i 's/port="8080"/port="8081"/' ` + serverXML + restart, []string{"http-nio-8081", "refused"}},
		{fmt.Sprintf("systemctl stop tomcat10 && cd %s && mkdir -p hog/WEB-INF && echo '%s' >hog/WEB-INF/web.xml && echo '%s' >hog/hog.jsp",
			siteAppDir, descriptor, hog) + restart, []string{"did not work within", "OutOfMemoryError", "Tomcat's log"}},
		{"rm " + s.Layout.Archive, []string{"application shop is missing"}},
	} {
		s.run("tomcat1", c.mistake)
		began := time.Now()
		out := s.waitExcerpt("tomcat2", c.want...)
		if strings.Contains(out, "Wait until") || time.Since(began) > time.Minute {
			t.Errorf("after %v, hactl why prints:\n%s", time.Since(began), out)
		}
		s.run("tomcat1", "cd /root && cp -a server.xml "+serverXML+" && cp -a shop.war "+siteAppDir+
			" && rm -rf "+siteAppDir+"hog"+restart)
		s.waitStandbyReady()
	}

	// After these mistakes, the cluster restarts Tomcat, which may cancel the administrator's own restart.
	s.try("tomcat1", `echo 'JAVA_OPTS="$JAVA_OPTS -DdbPass=`+secret+`"' >>/etc/default/tomcat10 && `+
		`sed -i 's|<Service name="Catalina">|&<Connector port="8080" SSLEnabled="true" password="`+secret+`"><SSLHostConfig>`+
		`<Certificate certificateKeystoreFile="/srv/tls.p12" certificateKeystorePassword="wrong"/></SSLHostConfig></Connector>|; `+
		`s/port="8080" protocol/port="8081" protocol/' `+serverXML+restart)
	out := s.waitExcerpt("tomcat2", "| Failed to initialize component", "| Caused by: java.io.IOException: keystore password was incorrect",
		"[password] to [(hidden)]")
	if strings.Contains(out, secret) {
		t.Error("a password is shown")
	}
	for _, node := range members {
		s.run(node, `sed -i 's/<Service name="Catalina">/<Service name=Catalina>/' `+serverXML)
	}
	for _, node := range members {
		s.try(node, "systemctl try-restart tomcat10")
	}
	s.waitExcerpt("tomcat2", "server.xml; lineNumber: ")
}

// waitExcerpt returns the output of `hactl why` as soon as it has all texts. The first text must appear only once.
func (s *shopSite) waitExcerpt(node string, texts ...string) (out string) {
	s.t.Helper()
	s.within(shopWaitLimit/2, fmt.Sprintf("hactl why shows %q", texts), func() (bool, string) {
		out, _ = s.Shell(s.ctx, node, "hactl", "why")
		for _, text := range texts {
			if !strings.Contains(out, text) {
				return false, out
			}
		}
		return true, out
	})
	s.t.Log(out)
	if n := strings.Count(out, texts[0]); n != 1 {
		s.t.Errorf("%q appears %d times", texts[0], n)
	}
	return out
}

// expectPrivate checks that a text of the service has reached neither the replicated state nor a witness nor a receiver.
func (s *shopSite) expectPrivate(text string) {
	s.t.Helper()
	for _, node := range []string{"tomcat1", "witness"} {
		out, _ := s.Shell(s.ctx, node, "sh", "-c", "hactl status -o json; hactl events -o json")
		if !strings.Contains(out, "group-down") || strings.Contains(out, text) {
			s.t.Errorf("the status and the events on %s lack the outage or contain %q:\n%s", node, text, out)
		}
	}
	if out, err := s.Shell(s.ctx, "witness", "hactl", "why"); err != nil || strings.Contains(out, text) {
		s.t.Errorf("hactl why on the witness: %v\n%s", err, out)
	}
	if strings.Contains(fmt.Sprint(s.notifications()), text) {
		s.t.Errorf("a notification contains %q", text)
	}
}
