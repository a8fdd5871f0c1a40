//go:build release

package e2e

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

func TestRevertedStandbyDoesNotUseAMigratedDatabase(t *testing.T) {
	t.Parallel()
	for _, kind := range []cluster.Standby{cluster.StandbyHot, cluster.StandbyCold} {
		t.Run(string(kind), func(t *testing.T) {
			s := newShopSite(t, shopOptions{Hot: kind == cluster.StandbyHot})
			standby, owner := members[0], members[1] // The deployment moves the group.

			// The snapshot includes the state of had, so the member forgets the deployment.
			s.must(s.Lab.Node(standby).SnapshotDisk())
			revert := func() {
				s.must(s.Lab.Node(standby).RevertDisk())
				time.Sleep(firmwareDelay)
				s.must(s.PowerOn(standby))
				s.within(shopWaitLimit, "the standby is known to be older", func() (bool, string) {
					out, _ := s.Shell(s.ctx, owner, "hactl", "why", Group)
					return strings.Contains(out, "--no-rollback"), out
				})
				s.waitVoters(len(Nodes))
			}
			expectNoStart := func() {
				if at := strings.TrimSpace(s.runScript(standby, "systemctl show --value -p ExecMainStartTimestamp tomcat10")); at != "" {
					t.Fatalf("the older version was started at %s", at)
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
