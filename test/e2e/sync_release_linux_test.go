//go:build release

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

func TestSyncCopiesEveryKindOfChange(t *testing.T) {
	s := newShopSite(t, shopOptions{Apache: true, Prepare: func(s *shopSite) {
		for _, node := range members {
			s.run(node, "echo a=1 >/etc/tomcat10/removed.properties; mkdir /srv/shared; echo 1 >/srv/shared/first")
		}
	}})
	owner, standby := members[0], members[1]
	s.run(owner, `cd /root; hactl config export >c.toml; printf '[[group.files]]\npaths = ["/srv/shared"]\n' >>c.toml; hactl apply c.toml`)
	s.run(owner, "hactl sync --yes")
	s.refuseSync("/etc/tomcat10/mistyped.xml", "compares no file")

	// The cold standby has never unpacked its WAR file. The second edit restores the content from the WAR file.
	const page = siteAppDir + "shop/page.jsp"
	for _, content := range []string{"jsp=7", "jsp=1"} {
		s.run(owner, "echo "+content+" >"+page+" && hactl sync --yes "+page)
		s.expectSameOutput("cat " + page)
	}

	s.copyVersion(owner, 2)
	s.waitView(s.viewOf(2))
	s.editSetting(owner, 2)
	s.renewCertificate(90, owner)
	s.run(owner, `set -e; echo jsp=8 >`+page+`; rm /etc/tomcat10/removed.properties
		mkdir -p /srv/shared/a/b; for i in $(seq 50); do echo $i >/srv/shared/a/b/$i; done; touch /srv/shared/empty
		truncate -s 200M /srv/shared/large
		mkdir /etc/ssl/second; cp /etc/letsencrypt/live/shop/*.pem /etc/ssl/second
		printf '%s\n' '<VirtualHost *:8443>' 'SSLEngine on' 'SSLCertificateFile /etc/ssl/second/fullchain.pem' \
			'SSLCertificateKeyFile /etc/ssl/second/privkey.pem' '</VirtualHost>' >/etc/apache2/sites-available/second.conf
		a2ensite -q second; a2enmod -q expires; a2disconf -q charset`)

	const processes = "systemctl show -P MainPID tomcat10 apache2"
	before := s.run(owner, processes)
	s.run(standby, "hactl sync --dry-run >/dev/null && test -e /etc/tomcat10/removed.properties")
	s.run(standby, "hactl node pause "+standby+" && hactl sync --yes && hactl node resume "+standby)
	if s.run(owner, processes) != before {
		t.Error("a service of the owner has restarted")
	}
	for _, node := range members { // No agent has held the large file in its memory.
		s.run(node, `agent=$(cat /proc/$(systemctl show -P MainPID had)/task/*/children)
			awk '/^VmHWM:/ { print; exit ($2 > 120000) }' /proc/${agent%% *}/status`)
	}
	s.expectSameOutput(`find /etc/apache2 /etc/ssl/second /etc/tomcat10/*.properties /srv/shared ! -type d -printf '%p %u:%g %m %l\n' | sort | cksum`)
	s.run(standby, "test -L /etc/letsencrypt/live/shop/privkey.pem && runuser -u tomcat cat /srv/shared/a/b/50 && hactl config drift")
	if list := s.run(owner, "hactl deploy --list"); !strings.Contains(list, "Sync 3 ") || strings.Contains(list, "Sync 4 ") {
		t.Error("the list does not have three syncs")
	}

	s.waitStandbyReady()
	s.run(owner, "hactl switchover --wait")
	s.expectView(shopView{Classes: 2, JSP: 8, Setting: 2, Certificate: 2})
}

func TestFollowingTheAdviceLosesNothing(t *testing.T) {
	const conf, hostile = "/var/lib/tomcat10/conf/", `/etc/tomcat10/'-a  *;$(touch x).properties'`
	s := newShopSite(t, shopOptions{Prepare: func(s *shopSite) {
		for i, node := range members {
			s.run(node, fmt.Sprintf("cd /etc/tomcat10; head -c 2000 /dev/urandom >node.p12; echo id=%d | tee id.properties >%s", i, hostile))
			s.run(node, "cd /etc/tomcat10; echo key >site.p12; echo password=old >db.properties")
		}
	}})
	owner, standby := members[0], members[1]
	const describeOwnFiles = "cksum /etc/tomcat10/node.p12 /etc/tomcat10/id.properties " + hostile
	before := s.run(standby, describeOwnFiles)

	// The previous settings outlast later syncs, and a new password is as private as on the owner.
	s.run(owner, "cd /etc/tomcat10; chgrp tomcat db.properties; chmod 640 db.properties; echo password=new >db.properties")
	refusal, _ := s.try(owner, "hactl switchover")
	if remedy := findRemedy(refusal); remedy != "hactl sync "+conf+"db.properties" {
		t.Fatalf("the remedy is %q", remedy)
	}
	s.run(owner, "hactl sync --yes "+conf+"db.properties && echo password=newer >"+conf+"db.properties && hactl sync --yes --from "+owner)
	s.run(standby, "grep -rx password=old /var/lib/had/deployments/removed && runuser -u tomcat grep newer "+conf+"db.properties")
	s.run(standby, "! runuser -u nobody cat /etc/tomcat10/db.properties")

	advice, _ := s.try(owner, "hactl sync --yes")
	for _, match := range regexp.MustCompile("`hactl group exclude ([^`]*)`").FindAllStringSubmatch(advice, -1) {
		s.run(owner, "bash -e <<'END'\nhactl group exclude --yes "+match[1]+"\nEND")
	}
	s.run(owner, "hactl config drift")
	if s.run(standby, describeOwnFiles) != before {
		t.Error("the standby has lost its own files")
	}

	s.run(owner, ": >/etc/tomcat10/site.p12")
	s.refuseSync("", "site.p12 is damaged")
	s.run(owner, "echo key >/etc/tomcat10/site.p12; truncate -s 3000 /etc/tomcat10/server.xml")
	s.refuseSync("", "server.xml is damaged")
}

func TestSyncInOtherLayouts(t *testing.T) {
	for _, layout := range []shopLayout{layoutRedHat, layoutUpstream, layoutDocBase, layoutJar} {
		t.Run(layout.Name, func(t *testing.T) {
			s := newShopSite(t, shopOptions{Layout: layout})
			s.copyVersion(members[0], 2)
			s.editSetting(members[0], 2)
			s.run(members[0], "hactl sync --yes "+layout.Archive+" "+layout.Settings+" && hactl switchover --wait")
			s.expectView(shopView{Classes: 2, JSP: 2, Setting: 2})
		})
	}
}

// The test acts as an intruder who has Tomcat's account on both members, while an administrator runs hactl sync.
func TestSyncGivesTheServiceAccountNoRights(t *testing.T) {
	const contexts = "/etc/tomcat10/Catalina/localhost/"
	s := newShopSite(t, shopOptions{Prepare: func(s *shopSite) {
		for _, node := range members {
			s.run(node, "install -d -o tomcat "+contexts+"; mkdir /srv/victim; echo '<Context/>' >/srv/victim/a.xml")
			s.run(node, "cp "+s.writeVersion(node, 1)+" /srv/victim/other.war")
		}
	}})
	owner, standby := members[0], members[1]
	asIntruder := func(node, script string) { s.run(node, "runuser -u tomcat -- sh -ec '"+script+"'") }
	const describeVictims = "cksum /srv/victim/* /etc/default/tomcat10"
	before := s.run(standby, describeVictims)
	s.run(owner, "hactl sync --yes")

	// A command that names its path does not spread other files.
	asIntruder(owner, `echo "<Context path=\"x\"/>" >`+contexts+"a.xml")
	s.editSetting(owner, 2)
	s.run(owner, "hactl sync --yes "+s.Layout.Settings)
	s.run(standby, "test ! -e "+contexts+"a.xml")

	// A link on the receiver does not lead root to another file.
	asIntruder(standby, "ln -s /srv/victim/a.xml "+contexts+"a.xml")
	s.refuseSync("--from "+owner+" "+contexts, "a.xml")
	asIntruder(standby, "rm "+contexts+"a.xml")
	asIntruder(owner, "rm -f "+contexts+"a.xml")

	// A link on the source discloses no secret.
	s.run(owner, "umask 077; echo top-secret >/srv/secret")
	asIntruder(owner, "ln -s /srv/secret "+contexts+"secret.xml")
	_, _ = s.try(owner, "hactl sync --yes")
	s.run(standby, "! grep -rs top-secret /etc/tomcat10 /srv /var/lib/had")
	asIntruder(owner, "rm -f "+contexts+"secret.xml")

	// A docBase does not make root write to a place of the intruder's choice.
	s.run(owner, "cp "+s.writeVersion(owner, 2)+" /srv/victim/other.war")
	for _, node := range members {
		asIntruder(node, `echo "<Context docBase=\"/srv/victim/other.war\"/>" >`+contexts+"other.xml")
	}
	s.refuseSync("--from "+owner+" /srv/victim/other.war", "cannot sync the files on "+standby)

	// A right on one member does not extend to the other member.
	s.run(owner, "chown tomcat /etc/default/tomcat10")
	asIntruder(owner, "echo LD_PRELOAD=/tmp/intruder.so >>/etc/default/tomcat10")
	s.refuseSync("/etc/default/tomcat10", "cannot sync the files on "+standby)

	if s.run(standby, describeVictims) != before {
		t.Error("the intruder has changed a file of root")
	}
}
