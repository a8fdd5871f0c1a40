//go:build release

package e2e

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"hacluster/internal/base/text"
	"hacluster/internal/manage/api"
)

func TestSettingsOfAUnitWithADependency(t *testing.T) {
	s := newShopSite(t, shopOptions{Apache: true, Prepare: func(s *shopSite) {
		for _, node := range members {
			s.run(node, `printf '[Service]\nExecStart=/bin/sleep infinity\n' >/etc/systemd/system/cache.service; systemctl daemon-reload`)
		}
	}})
	owner, standby := members[0], members[1]
	s.run(owner, `set -e; cd /root; hactl config export >c.toml
		sed -i '0,/^ *unit *= *"tomcat10.*/s//&\ndepends_on = "cache"/' c.toml; grep -q 'depends_on = "cache"' c.toml
		printf '[[group.resource]]\nname = "cache"\ntype = "systemd"\nunit = "cache.service"\n' >>c.toml; hactl apply --yes c.toml`)
	s.waitStandbyReady()
	s.run(owner, "cp -p /etc/tomcat10/server.xml /etc/tomcat10/server.xml.before-ssl && hactl config drift")

	// The standby learns of the environment file only from the drop-in.
	s.run(owner, `set -e; mkdir -p /etc/systemd/system/tomcat10.service.d
		printf '[Service]\nEnvironmentFile=/etc/shop.env\n' >/etc/systemd/system/tomcat10.service.d/shop.conf
		(umask 077; echo DATABASE=first >/etc/shop.env); systemctl daemon-reload`)
	s.expectOlderFilesRefusal("hactl switchover")
	s.run(owner, "hactl sync --yes")
	s.expectSameOutput("systemctl show -P EnvironmentFiles tomcat10; cat /etc/shop.env; stat -c '%U %a' /etc/shop.env")
	s.run(standby, "test ! -e /etc/tomcat10/server.xml.before-ssl")

	s.run(owner, "echo DATABASE=second >/etc/shop.env")
	if out, _ := s.try(owner, "hactl config drift"); !strings.Contains(out, "shop.env") || strings.Contains(out, "second") {
		t.Errorf("the differences are:\n%s", out)
	}
	s.run(owner, "hactl sync --yes")
	s.waitStandbyReady()
	if out := s.run(owner, "hactl switchover --wait"); strings.Contains(out, "not compared") {
		t.Error("the switchover warns of the cache")
	}
	s.run(standby, `grep -az ^DATABASE=second /proc/$(systemctl show -P MainPID tomcat10)/environ`)
}

// The standby has an empty directory where the owner has the application. A bind mount stands for the disk.
func TestDiskThatAOneshotServiceMountsBlocksNoMove(t *testing.T) {
	s := newShopSite(t, shopOptions{})
	owner, standby := members[0], members[1]
	for _, node := range members {
		s.run(node, `set -e; cp -a `+siteAppDir+` /srv/disk
			printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/mount --bind /srv/disk %s\nExecStop=/bin/umount %s\n' `+
			siteAppDir+` `+siteAppDir+` >/etc/systemd/system/disk.service; systemctl daemon-reload`)
	}
	s.run(owner, `set -e; cd /root; hactl config export >c.toml
		sed -i '0,/^ *unit *= *"tomcat10.*/s//&\ndepends_on = "disk"/' c.toml; grep -q 'depends_on = "disk"' c.toml
		printf '[[group.resource]]\nname = "disk"\ntype = "systemd"\nunit = "disk.service"\n' >>c.toml; hactl apply --yes --wait c.toml`)
	s.run(standby, "rm -r "+siteAppDir+"*")

	for range members {
		s.waitStandbyReady()
		if out := s.run(owner, "hactl switchover --yes --wait"); !strings.Contains(unwrapLines(out), "on a disk that moves") {
			t.Error("the switchover does not say that the files are not compared")
		}
		s.expectView(s.viewOf(1))
	}
}

// Tomcat comes from an archive, and starts only with the current password of the database.
func TestEditedUnitReachesTheStandby(t *testing.T) {
	const unit = "/etc/systemd/system/tomcat.service"
	s := newShopSite(t, shopOptions{Layout: layoutUpstream, Prepare: func(s *shopSite) {
		for _, node := range members {
			s.run(node, `printf '%s\n' Environment=DB=first 'ExecStartPre=/bin/grep -qx ${DB} /srv/accepted' >>`+unit+`
				echo first >/srv/accepted; systemctl daemon-reload`)
		}
	}})
	owner, standby := members[0], members[1]
	s.run(owner, "sed -i '1i # Our Tomcat' "+unit+" && hactl config drift")

	// Only the owner has the new Java.
	s.run(owner, "cp "+unit+" /root && ln -s /usr/lib/jvm/default-java /opt/java && echo Environment=JAVA_HOME=/opt/java >>"+unit)
	if out := s.run(owner, "! hactl sync --yes"); !strings.Contains(out, "/opt/java") {
		t.Error("the refusal does not name the Java")
	}
	s.run(standby, "! grep JAVA_HOME "+unit)

	s.run(standby, "echo second >/srv/accepted")
	s.run(owner, "echo second >/srv/accepted && sed s/=first/=second/ /root/tomcat.service >"+unit+" && systemctl daemon-reload && systemctl restart tomcat")
	s.waitView(s.viewOf(1))
	s.waitStandbyReady()
	s.expectOlderFilesRefusal("hactl switchover")
	if out := s.run(owner, "! hactl config drift --values"); strings.Contains(out, "=second") {
		t.Error("the password is shown")
	}
	s.run(owner, "hactl sync --yes")
	s.waitStandbyReady()

	s.must(s.Lab.Node(owner).PowerCut())
	s.waitView(s.viewOf(1))
}

var importCommandPattern = regexp.MustCompile("`(echo [^`]*-importcert [^`]*)`")

func TestSettingsOutsideTomcatSurviveAPatchNight(t *testing.T) {
	s := newShopSite(t, shopOptions{Apache: true, Prepare: func(s *shopSite) {
		for _, node := range members {
			s.run(node, "mkdir /etc/shop && echo ldap=first >/etc/shop/shop.properties")
			s.run(node, "cd "+siteAppDir+" && mkdir -p ssh/WEB-INF cron.d/WEB-INF")
		}
	}})
	owner, standby := members[0], members[1]
	if !strings.Contains(s.protectOutput, "/etc/shop") {
		t.Error("protect does not show the directory")
	}
	s.run(owner, `hactl config export | grep -x 'paths = \["/etc/shop"\]'`)
	s.run(standby, "! ls /etc/rc?.d/S*apache2")

	s.run(owner, `set -e; echo ldap=second >/etc/shop/shop.properties; cd /root
		openssl req -x509 -newkey rsa:2048 -nodes -keyout /dev/null -subj /CN=LDAP -out ldap.pem 2>/dev/null
		keytool -importcert -noprompt -cacerts -storepass changeit -alias ldap -file ldap.pem`)
	_, _ = s.try(owner, "hactl sync --yes") // It copies the setting, but not the certificate.
	s.expectSameOutput("cat /etc/shop/shop.properties")
	if out := s.run(owner, "! hactl switchover"); !strings.Contains(out, "keytool") {
		t.Error("the refusal does not name keytool")
	}
	remedy := importCommandPattern.FindStringSubmatch(s.run(owner, "! hactl config drift"))
	if remedy == nil {
		t.Fatal("no command is shown")
	}
	s.run(standby, remedy[1])
	s.run(owner, "hactl config drift")

	// A refusal would fail the test, because no file differs. The second member moves the users to the updated one.
	update := fmt.Sprintf("sh %s update_java_and_authorities 1 && %s", layoutScript, s.prepareUpdate(1))
	const listAuthorities = "keytool -list -cacerts -storepass changeit | grep SHA-256 | sort | cksum"
	before := s.run(owner, listAuthorities)
	for _, node := range members {
		s.must(s.System(node).WriteFile("/root/update.sh", []byte(update), 0o644))
	}
	s.patchBothMembers("--", "sh /root/update.sh")
	if s.run(owner, listAuthorities) == before {
		t.Error("the update has not changed cacerts")
	}
	s.waitStandbyReady()
	s.run(owner, "hactl switchover --wait")
	s.expectView(s.viewOf(1))
}

// The package has enabled Tomcat on the new machine.
func TestMemberThatJoinsStartsNothingAtBoot(t *testing.T) {
	s := newShopSite(t, shopOptions{})
	owner, standby := members[0], members[1]
	s.run(standby, "systemctl stop had && rm -r /etc/had/* /var/lib/had/* && systemctl enable tomcat10")

	// hactl join starts the agent only if had comes from a package.
	s.run(standby, "cp $(systemctl show -P FragmentPath had) "+text.PackagedUnitDir+" && { test -e /usr/bin/had || cp $(command -v had) /usr/bin; }")

	var reply api.Reply
	s.must(json.Unmarshal([]byte(s.runScript(owner, "hactl -o json token --rejoin "+standby)), &reply))
	s.must(s.System(standby).WriteFile("/root/token", []byte(reply.Token), 0o600))

	var out string
	s.eventually("the node joins once the leader knows that its predecessor is down", func() (bool, string) {
		var err error
		out, err = s.try(standby, fmt.Sprintf("hactl join %s --address %s --token-file /root/token", s.addr(owner), s.addr(standby)))
		return err == nil, out
	})
	if !strings.Contains(out, "tomcat10.service") {
		t.Fatal("the output does not name the unit")
	}
	s.eventually("the unit is disabled", func() (bool, string) {
		state := s.runScript(standby, "systemctl show -P UnitFileState tomcat10")
		return strings.TrimSpace(state) == "disabled", state
	})
}
