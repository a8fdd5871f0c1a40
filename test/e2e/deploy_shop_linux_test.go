//go:build release

package e2e

import (
	"regexp"
	"strings"
	"testing"
)

// deployCommand returns the command that deploys a version from the first member.
func (s *shopSite) deployCommand(version int) string {
	return "hactl deploy --yes " + s.writeVersion(members[0], version)
}

// expectEverywhere checks that clients get a version, and that both members have it.
func (s *shopSite) expectEverywhere(version int) {
	s.t.Helper()
	s.expectView(s.viewOf(version))
	for _, node := range members {
		s.runScript(node, "cmp "+s.writeVersion(node, version)+" "+s.Layout.Archive)
	}
	s.waitStandbyReady()
}

func (s *shopSite) expectDeployRefused(command, reason string) {
	s.t.Helper()
	if out, err := s.try(members[0], command); err == nil || !strings.Contains(out, reason) {
		s.t.Fatalf("the command was not refused with %q", reason)
	}
}

func TestDeployRepeatAndRollBack(t *testing.T) {
	t.Parallel()
	for _, layout := range []shopLayout{layoutDocBase, layoutRedHat, layoutUpstream, layoutJar} {
		t.Run(layout.Name, func(t *testing.T) {
			s := newShopSite(t, shopOptions{Layout: layout, Prepare: func(s *shopSite) {
				for _, node := range members { // Many guides also give the link to Tomcat's user.
					s.runScript(node, "test ! -d /opt/tomcat || chown -hR tomcat: /opt/tomcat")
				}
			}})
			s.runScript(members[0], "(cat "+layout.Settings+"; echo new=1) >/root/settings")
			deploy := s.deployCommand(2) + " /root/settings --to " + layout.Archive + " --to " + layout.Settings
			s.run(members[0], deploy)
			s.expectEverywhere(2)

			starts := s.serviceStarts(members...)
			s.run(members[0], deploy)
			s.run(members[0], s.deployCommand(2))
			if s.serviceStarts(members...) != starts {
				t.Error("a repeated deployment has restarted the service")
			}
			s.run(members[0], "hactl deploy --rollback --yes")
			s.expectEverywhere(1)
		})
	}
}

func TestRollbackRestoresWhatUsersHad(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{})
	loseDeployment := func() {
		standby := OtherMember(s.owner())
		s.runScript(standby, "rm -r /var/lib/had/deployments "+siteAppDir+"shop")
		s.copyVersion(standby, 1)
	}
	s.copyVersion(s.owner(), 2)
	s.waitView(s.viewOf(2))

	// The only member that ever ran version 2 loses it.
	s.run(members[0], s.deployCommand(3))
	loseDeployment()
	s.run(members[0], "hactl deploy --rollback --yes")
	s.expectEverywhere(2)

	// The repair of a standby costs neither an outage nor the version to roll back to.
	s.run(members[0], s.deployCommand(4))
	loseDeployment()
	starts := s.serviceStarts(s.owner())
	s.run(members[0], s.deployCommand(4))
	s.expectEverywhere(4)
	if s.serviceStarts(s.owner()) != starts {
		t.Error("the repair has restarted the owner")
	}
	s.run(members[0], "hactl deploy --rollback --yes")
	s.expectEverywhere(2)

	// The members may have kept different previous files.
	s.run(members[0], s.deployCommand(5))
	s.runScript(members[0], "tee /var/lib/had/deployments/*/previous/0/shop.war </srv/v1/shop.war >/dev/null")
	s.expectDeployRefused("hactl deploy --rollback --yes", "--allow-different")
	s.run(members[0], "hactl deploy --rollback --dry-run --allow-different")
}

func TestDeployKeepsAttachments(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{})
	const attachment = siteAppDir + "shop/invoice.pdf"
	const page = siteAppDir + "shop/page.jsp"
	s.runScript(s.owner(), "touch "+attachment+"; echo jsp=01 >"+page)
	s.expectDeployRefused(s.deployCommand(2)+" --dry-run", attachment)
	s.expectDeployRefused(s.deployCommand(2), attachment)

	for _, command := range []string{s.deployCommand(2) + " --allow-data-loss", "hactl deploy --rollback --yes"} {
		owner := s.owner()
		s.runScript(owner, "echo paid >"+attachment)
		kept := regexp.MustCompile(`/var/lib/had/\S+`).FindString(s.run(members[0], command))
		s.runScript(owner, "grep paid "+kept+"/*"+attachment)
	}
	s.expectEverywhere(1)
	s.runScript(OtherMember(s.owner()), "grep jsp=01 "+page)
}

func TestDeployOntoLinksOfCertbot(t *testing.T) {
	t.Parallel()
	const live = "/etc/letsencrypt/live/shop/"
	s := newShopSite(t, shopOptions{Apache: true})
	certificate, key := s.newCertificate(85)
	s.must(s.System(members[0]).WriteFile("/root/fullchain.pem", certificate, 0o600))
	s.must(s.System(members[0]).WriteFile("/root/privkey.pem", key, 0o600))
	const deploy = "hactl deploy --yes --resource apache2 --to " + live + " /root/fullchain.pem"
	s.expectDeployRefused(deploy, "does not match")

	renewed := s.viewOf(1)
	renewed.Certificate = s.renewCertificate(80, s.owner())
	s.waitView(renewed)

	s.run(members[0], deploy+" /root/privkey.pem")
	for _, node := range members {
		if got := s.runScript(node, "cd "+live+" && test -L fullchain.pem && cat fullchain.pem"); got != strings.TrimSpace(string(certificate)) {
			t.Errorf("%s does not have the new certificate", node)
		}
	}

	s.run(members[0], "hactl deploy --rollback --yes")
	s.expectView(renewed)
	if read := "cat " + live + "*.pem | cksum"; s.runScript(members[0], read) != s.runScript(members[1], read) {
		t.Error("the members have different certificates after the rollback")
	}
}
