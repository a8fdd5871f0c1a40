//go:build release

package e2e

import (
	"archive/zip"
	"bytes"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

// The test acts as a compromised Tomcat account that redirects the deployment of an administrator to files of root.
func TestServiceAccountCannotWriteThroughDeployment(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{})
	standby := members[1]
	s.runScript(standby, `install -d -o tomcat /etc/tomcat10/Catalina/localhost; mkdir -p /srv/vault/org/apache/jsp
		touch /srv/vault/shop.war /srv/vault/org/apache/jsp/file /etc/tomcat10/shop.war`)
	const list = "ls -lAR --full-time /srv/vault /etc/tomcat10/shop.war /etc/tomcat10/server.xml"
	before := s.runScript(standby, list)
	attack := func(script string) {
		s.runCommand(standby, "setpriv", "--reuid=tomcat", "--regid=tomcat", "--init-groups", "sh", "-ec", "cd /var/lib/tomcat10; "+script)
	}

	const descriptor = "conf/Catalina/localhost/shop.xml"
	for _, script := range []string{
		`echo '<Context docBase="/srv/vault/shop.war"/>' >` + descriptor,
		`echo '<Context docBase="/etc/tomcat10/shop.war"/>' >` + descriptor,
		"rm " + descriptor + "; ln -sf /srv/vault/shop.war webapps/shop.war",
		"ln -sf /etc/tomcat10/server.xml webapps/shop.war",
	} {
		attack(script)
		s.expectDeployRefused(s.deployCommand(2), "the service's user cannot write")
	}

	s.copyVersion(standby, 1)
	attack(`echo '<Context workDir="/srv/vault"/>' >` + descriptor)
	s.expectDeployRefused(s.deployCommand(2), "the service's user cannot remove")

	attack("rm " + descriptor + "; ln -s /srv/vault webapps/shop")
	s.run(members[0], s.deployCommand(2)+" --allow-data-loss")
	s.expectView(s.viewOf(2))
	if after := s.runScript(standby, list); after != before {
		t.Errorf("the files of root have changed from\n%s\nto\n%s", before, after)
	}
}

// The test acts as a compromised Tomcat account that owns its configuration, as in an installation from the archive, and
// as a viewer. Both try to make the agent read files that only root can read.
func TestServiceAccountCannotReadThroughAgent(t *testing.T) {
	t.Parallel()
	const (
		secret = "ONLYROOT"
		base   = "/var/lib/tomcat10"
	)
	owner, standby := Nodes[0], Nodes[1]
	s := newTomcatSite(t, siteOptions{Cold: true,
		GroupTOML: "[[group.files]]\npaths = [\"" + base + "/webapps/*.properties\", \"/srv/vault/app.properties\"]",
		Prepare: func(s *tomcatSite) {
			for _, node := range members {
				s.runScript(node, `set -e; chown -R tomcat /etc/tomcat10
					groupadd -f had-view; useradd -G had-view viewer
					mkdir /srv/vault; cd /srv/vault; umask 077
					printf `+secret+` >key; echo name=`+secret+` >app.properties`)
			}
		}})
	runAs := func(user, node, script string) string {
		return s.runCommand(node, "setpriv", "--reuid="+user, "--regid="+user, "--init-groups", "sh", "-ec", script)
	}
	validate := func() string { return runAs("viewer", owner, "hactl validate -o json | grep detail") }
	expectHidden := func(attack, output, evidence string) {
		t.Helper()
		if strings.Contains(output, secret) {
			t.Errorf("%s: the secret was disclosed", attack)
		}
		if !strings.Contains(output, evidence) {
			t.Errorf("%s: the output lacks %q:\n%s", attack, evidence, output)
		}
	}
	writeServerXML := func(path string) string {
		return `echo '<!DOCTYPE s [<!ENTITY key SYSTEM "/srv/vault/key">]><Server><Service><Engine><Host unpackWARs="false">` +
			`<Context path="` + path + `" docBase="a.war"/></Host></Engine></Service></Server>' >conf/server.xml; `
	}
	session := s.logIn()

	// A file that only root can read is still compared if the service cannot influence its path.
	s.runCommand(owner, "hactl", "config", "drift", "/srv/vault/app.properties")

	// The viewer starts a process that looks like Tomcat.
	runAs("viewer", owner, `mkdir -p /tmp/fake/conf; cd /tmp/fake; `+writeServerXML("&key;")+
		`ln -s /bin/sh java; setsid ./java -c 'touch ready; while [ -e ready ]; do sleep 1; done' -Dcatalina.base=/tmp/fake \
			>/dev/null 2>&1 </dev/null &
		until [ -e ready ]; do sleep 0.1; done`)
	output := validate()
	expectHidden("fake Tomcat", output, base+": the AJP connector on port 8009")
	if strings.Contains(output, "/tmp/fake") {
		t.Error("a process outside the configured resources was inspected")
	}
	runAs("viewer", owner, "rm -r /tmp/fake")

	runAs("tomcat", owner, "cd "+base+"; "+writeServerXML("${name}")+"ln -sf /srv/vault/app.properties conf/catalina.properties")
	expectHidden("linked properties", validate(), "${name}")

	runAs("tomcat", owner, "echo name=a >"+base+"/webapps/a.properties")
	runAs("tomcat", standby, "ln -s /srv/vault/app.properties "+base+"/webapps/a.properties")
	expectHidden("linked file in a comparison", s.runScript(owner, "hactl config drift -o json 2>&1 || true"), "the service cannot read it")

	// The logs are read in the order of their names, so the second failure proves that the first file was tried.
	failure := func(app string) string {
		return "echo '01-Jan-2027 10:00:00.000 SEVERE [main] org.apache.catalina.core.StandardContext.startInternal [/" + app + "]'"
	}
	s.runScript(owner, "umask 077; "+failure(secret)+" >/srv/vault/log")
	runAs("tomcat", owner, "cd "+base+"/logs; ln -s /srv/vault/log catalina.a.log; "+failure("first")+" >catalina.b.log")
	waitReported := func(app string) {
		s.within(time.Minute, "the failure of "+app+" is reported", func() (bool, string) {
			output = s.runScript(owner, "hactl status -o json || true")
			return strings.Contains(output, "web application "+app), output
		})
	}
	waitReported("first")
	expectHidden("linked log", output, "web application first")

	// The account can stop or kill the helper, but that affects neither the agent nor the service.
	for _, signal := range []string{"STOP", "KILL"} {
		runAs("tomcat", owner, "kill -"+signal+" $(pgrep -u tomcat -x had-open); "+failure(signal)+" >>"+base+"/logs/catalina.b.log")
		waitReported(signal)
	}
	s.runCommand(owner, "sh", "-c", "grep Rss /proc/$(pgrep -nx had-open)/status; ps -C had-open -o user,cls,ni,args")
	s.expectSession(session)
}

// The test acts as a compromised Tomcat account that presents the entries of its own WAR file as files in directories of root.
func TestServiceAccountCannotWriteThroughSync(t *testing.T) {
	t.Parallel()
	const extra = "/var/lib/tomcat10/conf/extra"
	owner, standby := members[0], members[1]
	s := newTomcatSite(t, siteOptions{Cold: true, GroupTOML: "[[group.files]]\npaths = [\"/etc/shop\"]",
		Prepare: func(s *tomcatSite) {
			for _, node := range members {
				s.runScript(node, `set -e; chown tomcat /etc/tomcat10 /etc/tomcat10/server.xml; cp /etc/tomcat10/server.xml /srv/server.xml
					mkdir -p /etc/shop /opt/apps `+extra+`; echo a=1 | tee /etc/shop/a.conf >`+extra+`/a.conf
					install -o tomcat /dev/null /opt/apps/own.war`)
			}
		}})

	for dir, war := range map[string]string{"/etc/shop": "/opt/apps/own.war", extra: "/var/log/tomcat10/own.war"} {
		var content bytes.Buffer
		archive := zip.NewWriter(&content)
		for _, name := range []string{"x.sh", dir + "/x.sh", "a.conf"} {
			entry, err := archive.Create(name)
			s.must(err)
			fmt.Fprintln(entry, "chosen by tomcat")
		}
		s.must(archive.Close())
		s.must(s.System(owner).WriteFile("/srv/own.war", content.Bytes(), 0o644))

		// This descriptor is "/" in the helper that opens the files of the service, and something else in the agent.
		prefix := ""
		if dir == extra {
			prefix = "/proc/self/fd/6"
		}
		const host = `<Host name="%s" appBase="%s" deployOnStartup="false" autoDeploy="false"><Context path="/%s" docBase="%s"/></Host>`
		hosts := fmt.Sprintf(host, "h0", path.Dir(dir), path.Base(dir), war) + fmt.Sprintf(host, "h1", dir, "x.sh", prefix+war)
		s.runCommand(owner, "setpriv", "--reuid=tomcat", "--regid=tomcat", "--init-groups", "sh", "-ec",
			"cat /srv/own.war >"+war+"; sed 's|</Engine>|"+hosts+"&|' /srv/server.xml >/etc/tomcat10/server.xml")

		s.within(shopWaitLimit, "the sync of "+dir+" is refused", func() (bool, string) {
			output := s.runScript(owner, "hactl sync --yes "+dir+" 2>&1 || true")
			if files := s.runScript(standby, "ls "+dir+"; cat "+dir+"/*"); strings.Contains(files, "x.sh") || strings.Contains(files, "tomcat") {
				t.Fatalf("root has written the files of the service to %s:\n%s\n%s", dir, files, output)
			}
			output = unwrapLines(output)
			return strings.Contains(output, "but not on this member") || strings.Contains(output, "the service's user cannot write"), output
		})
	}
}

// Tomcat's account could replace a mount point in its own directory by a link while systemd mounts the share.
func TestServiceAccountCannotRedirectShare(t *testing.T) {
	t.Parallel()
	const parent, dir = "/srv/shop", "/srv/shop/uploads"
	s := newShopSite(t, shopOptions{})
	share, err := s.Lab.NewShare("uploads")
	s.must(err)
	s.runCommand(members[0], "chown", "tomcat:", share.Source)
	for _, node := range members {
		dropIn := "/etc/systemd/system/" + s.Layout.Unit + ".service.d/uploads.conf"
		s.must(s.System(node).WriteFile(dropIn, []byte("[Service]\nReadWritePaths="+parent+"\n"), 0o644))
		s.runScript(node, fmt.Sprintf("set -e; mkdir -p %s; chown tomcat %s; echo '%s %s none bind,nofail 0 0' >>/etc/fstab; "+
			"systemctl daemon-reload", dir, parent, share.Source, dir))
	}
	declare := "hactl group data web --shared " + dir
	s.expectCommandRefused(declare, "a user other than root can replace the mount point "+dir)

	// The share was declared while its place was safe, or by an earlier version.
	s.run(members[0], "hactl group offline --yes web --wait")
	for _, node := range members {
		s.run(node, "chown root "+parent)
	}
	s.run(members[0], declare+" && hactl group online web --wait")
	standby := members[1]
	s.run(standby, "chown tomcat "+parent)
	waitOutput := func(command, text string) {
		s.within(time.Minute, command+" shows "+text, func() (bool, string) {
			output := s.runScript(standby, command+" || true")
			return strings.Contains(output, text), output
		})
	}
	waitOutput("hactl status -o json", string(catalog.MountPointUnprotected))
	s.run(members[0], "hactl group data web --local /var/cache/tomcat10")

	s.run(standby, "umount "+dir)
	waitOutput("journalctl -u had | grep 'shared directory is not usable'", "can replace the mount point")
	if mounts := s.runScript(standby, "cat /proc/1/mountinfo"); strings.Contains(mounts, dir) {
		t.Errorf("root has mounted the share:\n%s", mounts)
	}
}
