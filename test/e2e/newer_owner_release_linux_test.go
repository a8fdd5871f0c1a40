//go:build release

package e2e

import "testing"

func TestRebootOfAnOwnerWithANewerWAR(t *testing.T) {
	t.Parallel()
	for name, isHot := range map[string]bool{"hot": true, "cold": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShopSite(t, shopOptions{Hot: isHot})
			owner := s.owner()
			standbyStarts := s.serviceStarts(OtherMember(owner))
			s.copyVersion(owner, 2)
			s.waitView(s.viewOf(2))
			s.waitUntilProven(owner)
			s.waitOutput("hactl status | head -3", "has older files")

			system := s.System(owner)
			boots := system.Boots()
			s.try(owner, "systemctl reboot") // The reboot may kill the shell.
			s.must(system.WaitBooted(s.ctx, boots+1))
			s.waitView(s.viewOf(2))
			s.run(owner, "hactl status; hactl events | tail -20")
			if starts := s.serviceStarts(OtherMember(owner)); !isHot && starts != standbyStarts {
				t.Errorf("the old version has started on the cold standby: %s", starts)
			}
		})
	}
}

func TestHotStandbyWithoutAutoDeployNeedsARestart(t *testing.T) {
	t.Parallel()
	const (
		turnOff = `sed -i 's/autoDeploy="true"/autoDeploy="false"/' /etc/tomcat10/server.xml && systemctl restart tomcat10`
		// The JSP has the same date in every version, so Tomcat would not compile it again.
		clearPages = "rm -rf /var/lib/tomcat10/work/Catalina && "
	)
	s := newShopSite(t, shopOptions{Hot: true})
	for _, node := range members {
		s.run(node, turnOff)
		s.waitStandbyReady()
	}
	owner, standby := s.owner(), members[0]
	if owner == standby {
		standby = members[1]
	}
	s.copyVersion(owner, 2)
	s.run(owner, clearPages+"systemctl restart tomcat10")
	s.waitView(s.viewOf(2))
	s.copyVersion(standby, 2)

	remedy := "hactl resource restart tomcat --node " + standby
	s.expectCommandRefused("hactl switchover --yes --wait", remedy)
	s.run(standby, clearPages+remedy+" --yes")
	s.waitStandbyReady()
	s.run(owner, "hactl switchover --yes --wait")
	s.expectView(s.viewOf(2))

	// A restart of the owner moves the users to the member that has not loaded the next version.
	for _, node := range members {
		s.copyVersion(node, 3)
	}
	s.run(standby, clearPages+"hactl resource restart tomcat --yes")
	s.waitView(s.viewOf(3))
}
