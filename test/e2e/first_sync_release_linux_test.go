//go:build release

package e2e

import (
	"strings"
	"testing"
	"time"
)

// expectOutput runs a command on tomcat1, which must print the given texts.
func (s *shopSite) expectOutput(command string, succeeds bool, texts ...string) string {
	s.t.Helper()
	out, err := s.try(members[0], command)
	if (err == nil) != succeeds {
		s.t.Errorf("%s has returned %v", command, err)
	}
	for _, text := range texts {
		if !strings.Contains(unwrapLines(out), text) {
			s.t.Errorf("%s has not printed %q", command, text)
		}
	}
	return out
}

func TestOneSyncCompletesANewStandby(t *testing.T) {
	const users = "/etc/tomcat10/tomcat-users.xml"
	s := newShopSite(t, shopOptions{Layout: layoutRootWAR, Apache: true, HasNewStandby: true, Prepare: func(s *shopSite) {
		s.run(members[0], `echo '<tomcat-users><user username="demo" password="demo"/></tomcat-users>' >`+users+`
			sed -i s/20000/30000/ /etc/tomcat10/server.xml; a2dissite -q 000-default`)
	}})
	s.expectSameOutput("cksum " + users + " /etc/tomcat10/server.xml /etc/tomcat10/context.xml /etc/default/tomcat10; ls /etc/apache2/*-enabled")
	s.must(s.Lab.Node(members[0]).PowerCut())
	s.expectView(s.viewOf(1))
}

func TestProtectAndSyncUnpackTheRootWAR(t *testing.T) {
	const update, root = "DEBIAN_FRONTEND=noninteractive dpkg-reconfigure tomcat10", siteAppDir + "ROOT"
	s := newShopSite(t, shopOptions{Layout: layoutRootWAR})
	standby := members[1]
	s.run(standby, `test "$(stat -c %U `+root+`/page.jsp)" = tomcat && hactl config drift`)

	// This is the state of a cluster that an earlier version has set up.
	s.run(standby, "rm -r "+root)
	s.expectOutput("hactl config drift", false, "is not unpacked", "`hactl sync`")
	s.run(standby, update+" && test ! -e "+root+"/page.jsp")
	s.expectOutput("hactl config drift", false, "is not unpacked", "`hactl sync`")
	s.waitStandbyCode(standby, "check-welcome-page")
	s.expectOutput("hactl sync --yes", true, "Unpacks", "is complete")

	s.run(standby, update)
	s.waitStandbyReady()
	s.must(s.Lab.Node(members[0]).PowerCut())
	s.expectView(s.viewOf(1))
}

func TestDeadShareRefusesPlannedWork(t *testing.T) {
	const mount = "exec 3<>/dev/fuse; mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0,allow_other nas /mnt/files"
	s := newShopSite(t, shopOptions{Prepare: func(s *shopSite) {
		for _, node := range members {
			s.run(node, `mkdir -p /mnt/files /etc/tomcat10/Catalina/localhost
				echo '<Context docBase="/mnt/files"/>' >/etc/tomcat10/Catalina/localhost/files.xml`)
		}
	}})
	owner := members[0]
	s.run(owner, "test -e /dev/fuse || mknod /dev/fuse c 10 229")
	commands := []string{"hactl node drain " + owner + " --yes --wait", "hactl deploy --yes " + s.writeVersion(owner, 2), "hactl switchover"}

	// Without a process that holds the device, each access fails. With one, it hangs.
	for _, kill := range []string{"sh -c '" + mount + "'", "systemd-run --unit nas sh -c '" + mount + "; exec sleep infinity'"} {
		s.run(owner, kill+"; timeout 20 sh -c 'until grep -q /mnt/files /proc/mounts; do sleep 0.1; done'")
		for _, command := range commands {
			began := time.Now()
			s.expectOutput("timeout 90 "+command, false, "/mnt/files", "--allow-older")
			if took := time.Since(began); took > time.Minute {
				t.Errorf("%s has taken %s", command, took)
			}
		}
		s.run(owner, "systemctl stop nas; umount -l /mnt/files")
		s.within(shopWaitLimit, "the members compare their files again", func() (bool, string) {
			out, err := s.try(owner, "hactl switchover --dry-run")
			return err == nil, out
		})
	}
}

func TestSyncLosesAndLeaksNothing(t *testing.T) {
	const html, conf = "/var/www/html", "/var/lib/tomcat10/conf/"
	owner, standby := members[0], members[1]
	s := newShopSite(t, shopOptions{Apache: true, Prepare: func(s *shopSite) {
		for _, node := range members {
			s.run(node, "mkdir "+html+"/uploads; chown -R www-data: "+html+"; echo a=1 >"+conf+`"$(printf 'gr\374n.properties')"
				head -c 99 /dev/urandom >`+conf+"node.p12; echo KEYSTORE_PASSWORD=old >>/etc/default/tomcat10")
		}
		s.mountNewShare("html", html+"/uploads", "www-data")
	}})
	s.run(owner, `cd /root; hactl config export >c.toml; printf '[[group.files]]\npaths = ["`+html+`"]\n' >>c.toml; hactl apply c.toml`)
	s.run(owner, "echo 1 >"+html+"/uploads/first")

	// A keystore stays together with its password, and a deployment keeps the member's own keystore.
	s.run(owner, "sed -i s/PASSWORD=old/PASSWORD=new/ /etc/default/tomcat10")
	s.refuseSync("/etc/default/tomcat10", "belong together")
	s.run(owner, "sed -i s/PASSWORD=new/PASSWORD=old/ /etc/default/tomcat10; hactl group exclude --yes "+Group+" "+conf+"node.p12 && hactl config drift")
	key := s.checksums(standby, conf+"node.p12")
	s.expectOutput("echo other >/root/node.p12; hactl deploy --yes --resource tomcat /root/node.p12 --to conf/", true, "each member may need its own")
	s.expectKept(standby, key)
	s.waitStandbyReady()
	s.run(owner, "hactl switchover --wait")
	s.waitStandbyReady()

	s.run(owner, "umount -l "+html+"/uploads")
	s.expectOutput("hactl switchover", false, "mount "+html+"/uploads on "+owner)
	s.refuseSync("", "mount "+html+"/uploads on "+owner)
	s.run(standby, "test -e "+html+"/uploads/first && rm "+html+"/uploads/first")

	s.run(owner, "sed -i s/20000/30000/ /etc/tomcat10/server.xml")
	if out := s.expectOutput("hactl switchover", false, "connectionTimeout", "manually"); findRemedy(out) != "" || strings.Contains(out, "exclude") {
		t.Error("the refusal advises a command that does not help")
	}
	s.run(owner, "sed -i s/30000/20000/ /etc/tomcat10/server.xml")

	// Only the processes that open files for a service can follow these links.
	s.run(owner, `for pid in $(pgrep -u tomcat had-open); do
		runuser -u www-data -- ln -s /proc/self/task/$pid/../../../../etc/tomcat10/tomcat-users.xml `+html+`/$pid.txt; done; ls `+html+`/*.txt`)
	_, _ = s.try(owner, "hactl sync --yes "+html)
	s.run(standby, "! runuser -u www-data -- grep -rs tomcat-users "+html)

	s.run(owner, "cd "+html+"; umask 077; echo SECRET >root.key; runuser -u www-data mv root.key x.properties")
	s.run(standby, "echo a=1 >"+html+"/x.properties")
	if out := s.expectOutput("hactl config drift --values", false, "x.properties"); strings.Contains(out, "SECRET") {
		t.Error("the key is shown")
	}
}

func TestPrintedDeployDirsLetASyncRenewCertificates(t *testing.T) {
	const live = "/etc/letsencrypt/live/shop"
	owner := members[0]
	s := newShopSite(t, shopOptions{Prepare: func(s *shopSite) {
		s.renewCertificate(90, members...)
		for _, node := range members {
			s.run(node, `chgrp -R tomcat /etc/letsencrypt; chmod -R g+rX /etc/letsencrypt; chown tomcat /etc/tomcat10/server.xml
				sed -i 's,<Engine ,<Connector port="8443" SSLEnabled="true"><SSLHostConfig><Certificate certificateFile="`+live+
				`/fullchain.pem" certificateKeyFile="`+live+`/privkey.pem"/></SSLHostConfig></Connector>&,' /etc/tomcat10/server.xml`)
		}
	}})
	s.renewCertificate(91, owner)
	s.run(owner, "chgrp -R tomcat /etc/letsencrypt; chmod -R g+rX /etc/letsencrypt")

	const setting = `deploy_dirs = ["` + live + `"]`
	s.refuseSync("", setting)
	s.run(owner, `cd /root; hactl config export | sed '/^ *unit = /a `+setting+`' >c.toml; hactl apply --yes --wait c.toml && hactl sync --yes`)
	s.expectSameOutput("cat " + live + "/*.pem | cksum")
}
