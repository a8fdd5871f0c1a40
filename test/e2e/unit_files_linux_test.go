//go:build release

package e2e

import (
	"strings"
	"testing"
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
