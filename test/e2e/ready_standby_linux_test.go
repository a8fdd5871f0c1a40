//go:build release

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
)

// The tests in this file begin with a standby that looks ready, although a move would fail users.

// Tomcat writes a PID file into its own directory, its documents are older than its process, its home has settings and data,
// and Apache serves it only under one name.
const unusualInstallation = `
printf '%s\n' '#!/bin/sh' /opt/tomcat/latest/bin/startup.sh 'sleep 3' 'pgrep -u tomcat -x java >/opt/tomcat/latest/tomcat.pidfile' >/opt/tomcat/begin
chmod 755 /opt/tomcat/begin
sed -i 's,^ExecStart=.*,ExecStart=/opt/tomcat/begin\nPIDFile=/opt/tomcat/latest/tomcat.pidfile,' /etc/systemd/system/tomcat.service
sed -i "/^ExecStart=/i Environment=JAVA_HOME=$(realpath /usr/bin/java | sed 's,/bin/java,,')" /etc/systemd/system/tomcat.service
systemctl daemon-reload

install -d -o tomcat -g tomcat /data/documents /opt/shop
echo 'password = first' >/opt/shop/shop.conf
chmod 644 /opt/shop/shop.conf

a2enmod -q proxy_http
a2dissite -q 000-default
printf '%s\n' '<VirtualHost *:80>' 'ServerName shop.example.org' "<If \"%{HTTP_HOST} != 'shop.example.org'\">" 'Require all denied' '</If>' \
  'ProxyPass /shop http://127.0.0.1:8080/shop retry=0' '</VirtualHost>' >/etc/apache2/sites-enabled/shop.conf
`

func TestProtectUnderstandsAnUnusualInstallation(t *testing.T) {
	t.Parallel()
	owner, standby := members[0], members[1]
	s := newShopSite(t, shopOptions{Layout: layoutUpstream, Prepare: func(s *shopSite) {
		for _, node := range members {
			s.runScript(node, unusualInstallation)
		}
		s.runScript(owner, "setpriv --reuid tomcat --regid tomcat --clear-groups sh -c 'echo 1 >/data/documents/invoice.pdf; echo 1 >/opt/shop/report.csv'")
		s.runScript(owner, "systemctl enable --now apache2")
	}})
	for _, text := range []string{"(as shop.example.org)", "/data/documents/invoice.pdf", "/opt/shop/shop.conf"} {
		if !strings.Contains(unwrapLines(s.protectOutput), text) {
			t.Errorf("hactl protect does not name %s", text)
		}
	}

	out, err := s.try(owner, "hactl switchover --yes --wait")
	if err == nil || !strings.Contains(out, "/data/documents/invoice.pdf") || strings.Contains(out, "/opt/tomcat") {
		t.Fatal("the documents are not the reason for a refusal")
	}
	s.run(owner, "hactl group data "+Group+" --local /data/documents --local /opt/shop")

	s.run(owner, "echo 'password = second' >/opt/shop/shop.conf; hactl sync --yes")
	s.run(standby, "grep second /opt/shop/shop.conf")

	s.run(standby, `for f in /usr/lib/jvm/*/lib/server/libjvm.so; do [ ! -e $f ] || mv $f $f.away; done`)
	s.waitOutput("hactl group show "+Group, "cannot start")
	s.run(standby, `for f in /usr/lib/jvm/*/lib/server/libjvm.so.away; do [ ! -e $f ] || mv $f ${f%.away}; done`)
	s.waitStandbyReady()

	// As with a forgotten switch of SELinux, Apache may not connect to Tomcat.
	s.run(standby, "nft 'add table inet closed; add chain inet closed out { type filter hook output priority 0; }; "+
		"add rule inet closed out meta skuid www-data tcp dport 8080 reject with tcp reset'")
	if out, err := s.try(owner, "hactl switchover --yes --wait"); err == nil || !strings.Contains(out, "503") {
		t.Error("the move to a proxy that cannot reach Tomcat has not failed")
	}
	s.within(shopWaitLimit, "the group has returned", func() (bool, string) { return s.owner() == owner, "" })
}

func TestBrokenSessionReplicationIsReported(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Hot: true, Distributable: true})
	owner, standby := members[0], members[1]
	const render = "hactl config render replication --write /etc/tomcat10"
	restart := func(node string) { s.run(node, "hactl resource restart tomcat --yes --node "+node) }

	key := regexp.MustCompile(`HACTL_SESSION_KEY=\w+`).FindString(s.run(owner, render))
	if out, err := s.try(standby, render); err == nil || !strings.Contains(out, "already has a key") {
		t.Fatal("a second key was made")
	}
	s.run(standby, "HACTL_SESSION_KEY=00112233445566778899aabbccddeeff "+render)
	s.run(standby, "nft 'add table inet closed; add chain inet closed in { type filter hook input priority 0; }; add rule inet closed in tcp dport 4000 drop'")
	s.run(owner, "systemctl restart --no-block tomcat10")
	s.run(standby, "systemctl restart --no-block tomcat10")

	// The standby's messages arrive, so the key is the first fault that is seen.
	s.waitOutput("hactl validate", "cannot decrypt")
	s.run(standby, key+" "+render)
	restart(standby)
	s.waitOutput("hactl status --all", "cannot connect to port 4000 of "+standby)
	s.waitOutput("hactl switchover --dry-run --allow-older", "logs out all users")

	s.run(standby, "nft delete table inet closed")
	s.within(shopWaitLimit, "the warning has ended", func() (bool, string) {
		st, err := s.Status(s.ctx)
		return err == nil && !st.HasIncident(catalog.SessionsNotReplicated), fmt.Sprint(err)
	})
}

// compileForJava25 marks the class of the shop as javac 25 would, so that Java 17 refuses to load it.
func compileForJava25(files map[string]string) {
	const name, offsetOfMajor, java25 = "WEB-INF/classes/Shop.class", 6, "\x00\x45"
	files[name] = files[name][:offsetOfMajor] + java25 + files[name][offsetOfMajor+len(java25):]
}

// The standby has missed an upgrade of Java, and later the renewal of a certificate.
func TestStandbyWithOldJavaOrExpiredCertificate(t *testing.T) {
	t.Parallel()
	owner, standby := members[0], members[1]
	java := findJava(t, "25")
	const upgradeJava = "ln -sfn /opt/java/lib/jvm /usr/lib/jvm/default-java"
	s := newShopSite(t, shopOptions{Apache: true, Prepare: func(s *shopSite) {
		for _, node := range members {
			s.copyDirectory(node, java, "/opt/java")
		}
		s.run(owner, upgradeJava)
	}})

	// The standby was ready with its older Java. It keeps the last version that works there.
	const refusal = "needs Java 25, but tomcat2 has Java 17"
	release := s.writeVersion(owner, 2, compileForJava25)
	install := "install -o tomcat -g tomcat -m 644 " + release + " /srv/new.war && mv /srv/new.war " + s.Layout.Archive
	s.expectOutput("hactl deploy --yes "+release, false, refusal)
	s.run(owner, install)
	s.waitView(s.viewOf(2))
	s.waitStandbyReady()
	s.expectOutput("hactl sync --yes", false, refusal)
	s.run(standby, "cmp /srv/v1/shop.war "+s.Layout.Archive)

	// An administrator copies the release without hactl.
	s.writeVersion(standby, 2, compileForJava25)
	s.run(standby, install)
	s.waitOutput("hactl group show "+Group, "its application needs Java 25")
	s.expectOutput("hactl switchover --yes", false, "Java 25")
	s.startPatch(standby, "--", upgradeJava).waitSuccess()
	s.waitStandbyReady()

	s.renewCertificate(-1, standby)
	s.expectOutput("hactl switchover --yes --wait --allow-older", false, "certificate expired")
	s.waitView(s.viewOf(2))
	if s.owner() != owner {
		t.Error("the group has not returned to the valid certificate")
	}
}
