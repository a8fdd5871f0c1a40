//go:build integration && release

package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

const (
	upstreamHome = "/opt/tomcat/latest"
	partnerPort  = "9001"
)

// TestCommonQuestions runs the examples of docs/questions.md on one cluster.
func TestCommonQuestions(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Layout: layoutUpstream, Apache: true, Prepare: func(s *shopSite) {
		for _, node := range members {
			s.must(s.System(node).WriteFile("/etc/systemd/system/tomcat.service", []byte(s.answer("[Service]")), 0o644))
			s.runScript(node, "systemctl daemon-reload")
			s.filterAccessLogs(node)

			// Root has started Tomcat before.
			s.runScript(node, "cd "+upstreamHome+" && chown -R root: logs temp webapps work && chmod -R o= logs temp webapps work")
			s.runScript(node, s.answer("chown -R"))
		}
	}})
	first, second := members[0], members[1]
	s.expectView(s.viewOf(1))
	s.startPartner()

	s.expectCronJobOnlyOn(first, second)
	s.expectSourceAddresses(first, second)
	s.expectNoProbesLogged(first)

	// The members are upgraded one at a time, with a switchover in between.
	s.writeTomcatLibrary("11.0.201")
	s.upgradeUpstreamTomcat(second)
	s.run(first, "hactl switchover "+Group+" --wait --yes")
	s.expectView(s.viewOf(1))
	s.run(second, "curl -s http://127.0.0.1:8080/missing | grep -o Tomcat/11.0.201")
	s.expectCronJobOnlyOn(second, first)
	s.expectSourceAddresses(second, first)

	// A failover must still work on the member with the older Tomcat, so it must not get the files for the newer Tomcat.
	s.run(second, "echo shop.new=1 >> "+s.Layout.Settings)
	if out, err := s.try(second, "hactl sync --yes"); err == nil || !strings.Contains(unwrapLines(out), "has Tomcat 11.0.201") {
		t.Fatalf("the sync to another major version was not refused: %v\n%s", err, out)
	}
	s.upgradeUpstreamTomcat(first)
	s.run(second, "hactl sync --yes")

	// After a failover, the new owner runs the job and connects from the virtual IP.
	s.powerOffAndWait(second)
	s.expectView(s.viewOf(1))
	s.run(first, "curl -s http://127.0.0.1:8080/missing | grep -o Tomcat/11.0.201")
	s.expectCronJobOnlyOn(first)
	s.expectSourceAddresses(first)
}

// answer returns the example of the page that contains a text, with the names and addresses of the site.
func (s *shopSite) answer(containing string) string {
	addresses := []string{s.VIP.Addr().String()}
	for _, node := range Nodes {
		addresses = append(addresses, s.addr(node))
	}
	return strings.NewReplacer(
		`10\.0\.0\.(5|11|12|13)`, strings.ReplaceAll(strings.Join(addresses, "|"), ".", `\.`),
		"10.0.0.5", s.VIP.Addr().String(),
		"partner.example", s.partnerAddr(),
		"/groups/web/", "/groups/"+Group+"/",
	).Replace(recipeOfPage(s.t, "questions.md", containing))
}

func (s *shopSite) filterAccessLogs(node string) {
	s.t.Helper()
	const vhost, serverXML = "/etc/apache2/sites-enabled/shop.conf", upstreamHome + "/conf/server.xml"
	const valve = `<Valve className="org.apache.catalina.valves.AccessLogValve"`
	replace := func(file, old, replacement string) {
		text := strings.Replace(s.runScript(node, "cat "+file), old, replacement, 1)
		s.must(s.System(node).WriteFile("/root/edited", []byte(text), 0o644))
		s.runScript(node, "cat /root/edited >"+file)
	}

	replace("/etc/apache2/sites-enabled/000-default.conf", "CustomLog ${APACHE_LOG_DIR}/access.log combined", s.answer("CustomLog"))
	replace(vhost, "</VirtualHost>", s.answer("CustomLog")+"</VirtualHost>")
	replace(serverXML, valve, s.answer("RewriteValve")+valve+` conditionUnless="had-probe"`)
	s.must(s.System(node).WriteFile("/root/rewrite.config", []byte(s.answer("RewriteRule")), 0o644))
	s.runScript(node, "install -D -m 644 /root/rewrite.config "+upstreamHome+"/conf/Catalina/localhost/rewrite.config")

	// The rest is only for the test: Tomcat logs the User-Agent, and a second log of each server gets the omitted requests.
	replace(serverXML, `pattern="%h %l %u %t &quot;%r&quot; %s %b"`, `pattern="combined"`)
	replace(serverXML, "</Host>", valve+` conditionIf="had-probe" prefix="probes" pattern="combined" buffered="false"/></Host>`)
	replace(vhost, "</VirtualHost>", "CustomLog /var/log/apache2/probes.log combined env=had-probe\n</VirtualHost>")
}

// expectNoProbesLogged checks that the logs have a client that poses as a probe, but no probe.
func (s *shopSite) expectNoProbesLogged(owner string) {
	s.t.Helper()
	const tomcatLog, apacheLog = upstreamHome + "/logs/localhost_access_log*", "/var/log/apache2/access.log"
	s.within(2*time.Minute, "the probes of the owner and of the standby have arrived", func() (bool, string) {
		atTomcat, atApache := s.runScript(owner, "cat "+upstreamHome+"/logs/probes*"), s.runScript(owner, "cat /var/log/apache2/probes.log")
		return strings.Count(atTomcat, "had-probe") >= 10 && strings.Contains(atApache, s.addr(OtherMember(owner))+" "), atTomcat + atApache
	})

	client := http.Client{Timeout: 10 * time.Second, Transport: s.transportTo(s.VIP.Addr().String())}
	defer client.CloseIdleConnections()
	for _, url := range []string{s.url() + "?posing-at-apache", "http://app.example:8080/shop/?posing-at-tomcat"} {
		req, err := http.NewRequestWithContext(s.ctx, http.MethodGet, url, nil)
		s.must(err)
		req.Header.Set("User-Agent", "had-probe")
		resp, err := client.Do(req)
		s.must(err)
		resp.Body.Close()
	}

	var tomcatLines, apacheLines string
	s.within(time.Minute, "both logs have the client", func() (bool, string) {
		tomcatLines, apacheLines = s.runScript(owner, "cat "+tomcatLog), s.runScript(owner, "cat "+apacheLog)
		return strings.Contains(tomcatLines, "posing-at-tomcat") && strings.Contains(apacheLines, "posing-at-apache"), tomcatLines + apacheLines
	})
	for _, log := range []string{tomcatLines, apacheLines} {
		if strings.Count(log, "had-probe") != 1 {
			s.t.Errorf("the log should have had-probe only for the client:\n%s", log)
		}
	}
}

func (s *shopSite) expectCronJobOnlyOn(owner string, standbys ...string) {
	s.t.Helper()
	_, command, _ := strings.Cut(s.answer("nightly-job"), " root ")
	command = strings.Replace(command, "/usr/local/bin/nightly-job", "echo the job runs", 1)

	s.within(time.Minute, "the job runs on "+owner, func() (bool, string) {
		out, _ := s.try(owner, command)
		return strings.Contains(out, "the job runs"), out
	})
	for _, node := range standbys {
		if out, _ := s.try(node, command); out != "" {
			s.t.Errorf("the standby %s prints %q", node, out)
		}
	}
}

func (s *shopSite) partnerAddr() string {
	return net.JoinHostPort(s.Lab.Client().Addr(0).String(), partnerPort)
}

// startPartner starts a web server on the client machine that responds with the source address of the request.
func (s *shopSite) startPartner() {
	var ln net.Listener
	s.must(s.Lab.Client().Do(func() (err error) {
		ln, err = net.Listen("tcp", s.partnerAddr())
		return err
	}))
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		source, _, _ := net.SplitHostPort(req.RemoteAddr)
		io.WriteString(w, source)
	})}
	go server.Serve(ln)
	s.t.Cleanup(func() { server.Close() })
}

func (s *shopSite) expectSourceAddresses(owner string, standbys ...string) {
	s.t.Helper()
	bound := strings.TrimSpace(s.answer("--interface")) + " -sS -m 10"
	if got := s.run(owner, "curl -sS -m 10 http://"+s.partnerAddr()); got != s.addr(owner) {
		s.t.Errorf("%s connects from %s by default", owner, got)
	}
	if got := s.run(owner, bound); got != s.VIP.Addr().String() {
		s.t.Errorf("%s connects from %s although it binds to the virtual IP", owner, got)
	}
	for _, node := range standbys {
		if out, err := s.try(node, bound); err == nil {
			s.t.Errorf("the standby %s connects from %s", node, out)
		}
	}
}

// upgradeUpstreamTomcat installs the library of writeTomcatLibrary in a new directory, and activates that directory.
func (s *shopSite) upgradeUpstreamTomcat(standby string) {
	s.t.Helper()
	const home = "/opt/tomcat/apache-tomcat-NEW"
	s.run(standby, fmt.Sprintf("cp -r %[1]s/ %[2]s && cp /root/catalina.jar %[2]s/lib && chown -R tomcat: %[2]s", upstreamHome, home))
	s.run(standby, s.answer("hactl node patch"))
	s.waitIdle()
}
