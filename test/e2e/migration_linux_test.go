//go:build release

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
)

func TestRevertedStandbyDoesNotUseAMigratedDatabase(t *testing.T) {
	for _, kind := range []cluster.Standby{cluster.StandbyHot, cluster.StandbyCold} {
		t.Run(string(kind), func(t *testing.T) {
			s := newShopSite(t, shopOptions{Hot: kind == cluster.StandbyHot})
			standby, owner := members[0], members[1] // The deployment moves the group.

			// The snapshot includes the state of had, so the member forgets the deployment.
			const disk = "/var/lib/had /var/lib/tomcat10/webapps /var/cache/tomcat10"
			s.runScript(standby, "systemctl freeze had && tar -cPf /root/snapshot.tar "+disk+" && systemctl thaw had")
			revert := func() {
				s.run(standby, "systemctl stop had && systemctl stop tomcat10 && rm -r "+disk+" && tar -xPf /root/snapshot.tar")
				s.must(s.reboot(s.ctx, standby, "systemctl", "reboot"))
				s.within(shopWaitLimit, "the standby is known to be older", func() (bool, string) {
					out, _ := s.Shell(s.ctx, owner, "hactl", "why", Group)
					return strings.Contains(out, "--no-rollback"), out
				})
				s.waitVoters(len(Nodes))
			}
			expectNoStart := func() {
				if id := strings.TrimSpace(s.runScript(standby, "systemctl show --value -p ExecMainStartTimestamp tomcat10")); id != "" {
					t.Fatalf("the older version was started at %s", id)
				}
			}

			s.waitStandbyReady()
			s.run(standby, "hactl deploy --yes --no-rollback "+s.writeVersion(standby, 2))
			revert()
			t.Log(s.waitAlert(catalog.StandbyFailed, shopWaitLimit).Text)
			expectNoStart()
			s.run(owner, "hactl sync --yes")
			s.waitStandbyReady()

			revert()
			s.must(s.Lab.Node(owner).PowerCut())
			alert := s.waitAlert(catalog.GroupDown, shopWaitLimit).Text
			t.Log(alert)
			expectNoStart()

			override := regexp.MustCompile("`(hactl switchover [^`]*)`").FindStringSubmatch(strings.Join(strings.Fields(alert), " "))
			if override == nil {
				t.Fatal("the alert does not name the override")
			}
			s.run(standby, override[1])
			s.expectView(s.viewOf(1))
		})
	}
}
