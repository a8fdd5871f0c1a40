//go:build release

package e2e

import (
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/core/cluster"
)

const certbotLiveDir = "/etc/letsencrypt/live/app.example"

// A certbotSite gets its certificates from pebble, an ACME server for tests, which runs on the witness.
type certbotSite struct{ *shopSite }

// TestCertbotRecipe follows docs/operate/certificates.md.
func TestCertbotRecipe(t *testing.T) {
	t.Parallel()
	const (
		webroot    = "--webroot -w /var/www/html --deploy-hook 'systemctl reload apache2'"
		standalone = "--standalone --pre-hook 'systemctl stop apache2' --post-hook 'systemctl start apache2'"
	)
	for _, c := range []struct {
		name, challenge string
		isHot           bool
	}{
		{"cold-standalone", standalone, false},
		{"hot-standalone", standalone, true},
		{"hot-webroot", webroot, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := certbotSite{newShopSite(t, shopOptions{Hot: c.isHot, Apache: true, Prepare: func(shop *shopSite) {
				s := certbotSite{shop}
				s.startPebble()
				s.obtainFirstCertificate(c.challenge)
				s.followRecipe(c.isHot && c.challenge == standalone)
			}})}
			s.resolveSiteTo(s.VIP.Addr().String())
			s.run(members[0], "systemctl start certbot.service") // Nothing is due, and nothing has to be copied.

			for _, node := range members {
				s.runScript(node, "printf '\\nforce-renewal = true\\n' >>/etc/letsencrypt/cli.ini")
			}
			s.renewAndSwitchOver(members[0], members[1])
			s.renewAndSwitchOver(members[1], members[0])
		})
	}
}

func (s certbotSite) startPebble() {
	const config = `{"pebble": {"listenAddress": ":14000", "certificate": "/root/pebble.crt", "privateKey": "/root/pebble.key",
		"httpPort": 80, "tlsPort": 443}}`
	certificate, key := s.newCertificate(1)
	witness := s.System("witness")
	s.must(witness.InstallPackages(s.ctx, "pebble"))
	s.must(witness.WriteFile("/root/pebble.crt", certificate, 0o600))
	s.must(witness.WriteFile("/root/pebble.key", key, 0o600))
	s.must(witness.WriteFile("/root/pebble.json", []byte(config), 0o600))
	s.resolveSiteTo(s.addr(members[0]))

	// Every renewal must pass a new challenge.
	s.runScript("witness", "systemd-run --unit acme -E PEBBLE_AUTHZREUSE=0 -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 "+
		"pebble -config /root/pebble.json && curl -sk --retry 60 --retry-delay 1 --retry-connrefused https://127.0.0.1:14000/dir")
}

func (s certbotSite) resolveSiteTo(addr string) {
	s.runScript("witness", fmt.Sprintf("sed -i /app.example/d /etc/hosts && echo %s app.example >>/etc/hosts", addr))
}

// obtainFirstCertificate sets certbot up on the single server, before the cluster protects it.
func (s certbotSite) obtainFirstCertificate(challenge string) {
	for _, node := range members {
		s.runScript(node, "systemctl mask certbot.timer")
		s.must(s.System(node).InstallPackages(s.ctx, "certbot"))
	}
	s.run(members[0], fmt.Sprintf("printf '\\nno-verify-ssl = true\\n' >>/etc/letsencrypt/cli.ini && systemctl start apache2 && "+
		"PYTHONWARNINGS=ignore certbot certonly -q --agree-tos --register-unsafely-without-email --server https://%s:14000/dir "+
		"-d app.example %s",
		s.addr("witness"), challenge))
	for _, node := range members {
		s.runScript(node, "systemctl stop apache2 && sed -i s,live/shop,live/app.example, /etc/apache2/sites-enabled/shop.conf")
	}
	s.recordNewCertificate(members[0])
}

func (s certbotSite) followRecipe(needsHooks bool) {
	recipe := func(containing string) string { return recipeOfPage(s.t, "operate/certificates.md", containing) }
	if needsHooks {
		const file = "/etc/letsencrypt/renewal/app.example.conf"
		s.runScript(members[0], fmt.Sprintf("sed -i /_hook/d %s && echo '%s' >>%[1]s", file, recipe("pre_hook")))
	}

	const archive = "/root/letsencrypt.tar"
	s.run(members[0], recipe("-cf "+archive))
	s.must(s.System(members[1]).CopyIn(s.hostPath(members[0], archive), archive))
	s.run(members[1], recipe("-xf "+archive))

	override := strings.ReplaceAll(recipe("[Service]"), "192.0.2.10", s.VIP.Addr().String())
	for _, node := range members {
		s.must(s.System(node).WriteFile("/etc/systemd/system/certbot.service.d/override.conf", []byte(override), 0o644))
		s.runScript(node, "systemctl daemon-reload")
	}
}

// recordNewCertificate returns the number of the certificate that certbot has just obtained.
func (s certbotSite) recordNewCertificate(node string) int {
	block, _ := pem.Decode([]byte(s.runScript(node, "cat "+certbotLiveDir+"/cert.pem")))
	if block == nil || slices.Contains(s.certificates, string(block.Bytes)) {
		s.t.Fatalf("certbot has not obtained a new certificate on %s", node)
	}
	s.certificates = append(s.certificates, string(block.Bytes))
	return len(s.certificates)
}

func (s certbotSite) renewAndSwitchOver(owner, standby string) {
	const (
		renew    = "systemctl start certbot.service; result=$?; journalctl -o cat -n 10 -u certbot.service; exit $result"
		intruder = "/etc/tomcat10/intruder.xml"
	)
	tomcat, before := s.tomcatInvocation(owner), s.lastEventSeq()
	s.runScript(owner, "echo '<a/>' >"+intruder)

	s.run(standby, renew) // The challenge would fail if certbot were not skipped.
	s.run(owner, renew)
	want := s.viewOf(1)
	want.Certificate = s.recordNewCertificate(owner)
	s.waitView(want)

	hasMoved := slices.ContainsFunc(s.eventsSince(before), func(e cluster.Event) bool { return e.Kind == string(cluster.CmdRelease) })
	if hasMoved || s.tomcatInvocation(owner) != tomcat {
		s.t.Fatal("the renewal has moved the group or restarted the owner's Tomcat")
	}
	readLinks := "cd " + certbotLiveDir + " && for f in cert chain fullchain privkey; do test -L $f.pem && sha256sum $f.pem || exit; done"
	if s.run(owner, readLinks) != s.run(standby, readLinks) {
		s.t.Fatal("certbot's files differ between the members")
	}
	s.runScript(standby, "test ! -e "+intruder)
	s.runScript(owner, "rm "+intruder)

	s.waitStandbyReady()
	s.run(owner, "hactl switchover --wait --yes")
	s.expectView(want)
	s.waitStandbyReady()
	s.within(shopWaitLimit, "the previous owner has removed the virtual IP", func() (bool, string) {
		listed := s.runScript(owner, "ip -o address show to "+s.VIP.Addr().String())
		return listed == "", listed
	})
	s.t.Log("notifications:", s.notificationTitles())
}
