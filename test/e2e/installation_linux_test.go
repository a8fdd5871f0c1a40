//go:build release

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
)

func TestSavedSessionsMoveInEveryLayout(t *testing.T) {
	// The link belongs to the service's user, as after chown -R.
	relocate := func(dir string) string {
		return fmt.Sprintf("mv /opt/tomcat %[1]s && ln -sfn apache-tomcat-0 %[1]s/latest && chown -R tomcat: %[1]s && chmod 700 %[1]s && "+
			"sed -i 's|/opt/tomcat|%[1]s|g' /etc/systemd/system/tomcat.service && systemctl daemon-reload && cd %[1]s/latest", dir)
	}
	for name, c := range map[string]struct {
		layout shopLayout
		script string
	}{
		"red_hat":   {layoutRedHat, "true"},
		"usr_local": {layoutUpstream, relocate("/usr/local/tomcat")},
		"home_packed_numbered": {layoutUpstream, relocate("/home/tomcat") + ` && mv webapps/shop.war 'webapps/shop##2.war' &&
install -d -o tomcat /srv/work && sed -i 's|unpackWARs="true"|unpackWARs="false" workDir="/srv/work"|' conf/server.xml`},
		"doc_base_work_dir": {layoutDocBase, `sed -i 's|/>| workDir="/var/cache/tomcat10/own"/>|' /etc/tomcat10/Catalina/localhost/shop.xml`},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShopSite(t, shopOptions{Layout: c.layout, Prepare: func(s *shopSite) {
				for _, node := range members {
					s.runScript(node, c.script)
				}
			}})
			s.runScript(members[0], "nsenter --mount --target $(systemctl show had --value -p MainPID) test ! -w /usr/local") // had has its sandbox.
			s.expectSwitchoversKeepLogins()
		})
	}
}

func TestSyncKnowsTheFilesThatSetenvNames(t *testing.T) {
	s := newShopSite(t, shopOptions{Layout: layoutOptions})
	want := s.viewOf(1)
	for _, file := range []string{s.Layout.Archive, s.Layout.Named} {
		owner := s.owner()
		if file == s.Layout.Archive {
			s.copyVersion(owner, 2)
			want = s.viewOf(2)
		} else {
			s.editNamedFile(owner, 1)
			want.Named = 1
		}
		s.waitView(want)

		if out, err := s.try(owner, "hactl switchover --yes --wait"); err == nil || !namesAny(out, []string{file}) {
			t.Fatalf("the switchover was not refused because of %s", file)
		}
		s.runWithRemedy(owner, "hactl switchover --yes --wait", []string{file})
		s.expectView(want)
		s.waitStandbyReady()
	}
	if out := s.run(s.owner(), "hactl config drift"); strings.Contains(out, "not compared") {
		t.Errorf("the comparison is incomplete:\n%s", out)
	}
}

// The unit of most tutorials lets systemd end Tomcat while an application is still stopping.
func TestStopScriptIsNamedAndItsAdviceKeepsLogins(t *testing.T) {
	const unit, line = "/etc/systemd/system/tomcat.service", "ExecStop=/opt/tomcat/latest/bin/shutdown.sh"
	editUnits := func(s *shopSite, replacement string) {
		for _, node := range members {
			s.runScript(node, "sed -i 's|^ExecStop=.*|"+replacement+"|' "+unit+" && systemctl daemon-reload")
		}
	}
	s := newShopSite(t, shopOptions{Layout: layoutUpstream, Prepare: func(s *shopSite) { editUnits(s, line) }})

	validation, _ := s.try(members[0], "hactl validate")
	plan := s.run(members[0], "hactl switchover --dry-run")
	for _, output := range []string{s.protectOutput, validation} {
		if !strings.Contains(output, line) {
			t.Errorf("the output does not name the line:\n%s", output)
		}
	}
	if all := s.protectOutput + plan; strings.Contains(all, "saved for a switchover") || strings.Contains(all, "Saved sessions move") {
		t.Errorf("the output promises saved sessions:\n%s", all)
	}

	editUnits(s, "SuccessExitStatus=143")
	if validation, _ = s.try(members[0], "hactl validate"); strings.Contains(validation, "ExecStop") {
		t.Errorf("the finding remains:\n%s", validation)
	}
	s.expectSwitchoversKeepLogins()
}

func TestProtectShowsDifferencesAndItsAdviceWorks(t *testing.T) {
	s := newShopSite(t, shopOptions{Apache: true, Prepare: func(s *shopSite) {
		s.editSetting(members[1], 7)
		s.runScript(members[1], "echo 'Timeout 77' >>/etc/apache2/ports.conf")

		// This member also runs in FIPS mode, which restricts the algorithms of TLS.
		s.runScript(members[1], `mkdir -p /etc/systemd/system/had.service.d
printf '[Service]\nEnvironment=GODEBUG=fips140=on\n' >/etc/systemd/system/had.service.d/fips.conf
systemctl daemon-reload && systemctl restart had && grep -q fips140=on /proc/$(systemctl show had --value -p MainPID)/environ`)
	}})
	for _, want := range []string{"apache2.service joins", "hactl config drift", "catalina.properties", "ports.conf"} {
		if !strings.Contains(s.protectOutput, want) {
			t.Fatalf("the output of protect lacks %s", want)
		}
	}

	advice, _ := s.try(members[0], "hactl config drift")

	// One command accepts the first difference, and another command removes the second.
	for _, pattern := range []string{`hactl group exclude \S+ \S+/ports.conf`, `hactl sync --from \w+ \S+/catalina.properties`} {
		s.run(members[0], regexp.MustCompile(pattern).FindString(advice)+" --yes")
	}
	s.run(members[1], "grep 'Timeout 77' /etc/apache2/ports.conf && hactl config drift && hactl switchover --wait")
	s.expectView(s.viewOf(1))
}

// unattended-upgrades may reach the owner first.
func TestPackageUpdateOnTheOwnerBlocksNoMove(t *testing.T) {
	s := newShopSite(t, shopOptions{Layout: layoutDebian, Apache: true})
	owner := members[0]
	s.run(owner, "hactl maintenance on && cp /usr/share/tomcat10/lib/catalina.jar /root && echo >>/root/catalina.jar")
	s.run(owner, "sh "+layoutScript+" update_debian 1 && sh "+layoutScript+" update_apache 1")
	s.waitView(s.viewOf(1))
	s.run(owner, "hactl maintenance off --all")
	s.waitStandbyReady()

	out := s.run(owner, "! hactl config drift --values")
	for _, want := range []string{"catalina.jar", "web.xml", "03catalina.policy", "apache2.conf", "ssl.conf"} {
		if !strings.Contains(out, want) {
			t.Errorf("the update has not changed %s", want)
		}
	}
	s.run(owner, "hactl switchover --wait")
	s.waitStandbyReady()

	// A module comes from the package too, but an administrator enables it.
	if out := s.run(members[1], "a2enmod -q rewrite && ! hactl switchover --wait"); !strings.Contains(out, "rewrite.load") {
		t.Error("the refusal does not name the module")
	}
}

// The probes pass, because the directory has a working, earlier version.
func TestDirectoryHidesTheWAROfAHotStandby(t *testing.T) {
	s := newShopSite(t, shopOptions{Hot: true})
	standby := members[1]
	s.run(standby, "cp -a "+siteAppDir+"shop /srv/old && rm /srv/old/META-INF/war-tracker")
	s.run(standby, "systemctl stop tomcat10 && rm -r "+siteAppDir+"shop && mv /srv/old "+siteAppDir+"shop")
	s.copyVersion(standby, 2)
	s.run(standby, "systemctl start tomcat10")

	s.waitStandbyCode(standby, catalog.CheckWARHidden)
	if out := s.run(standby, "! hactl switchover"); !strings.Contains(out, "cannot move") {
		t.Error("the switchover was not refused")
	}

	s.run(standby, "rm -r "+siteAppDir+"shop && systemctl restart tomcat10")
	s.waitStandbyReady()
	s.run(standby, "hactl switchover --wait")
	s.expectView(s.viewOf(2))
}
