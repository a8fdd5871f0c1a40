//go:build integration

package e2e

import (
	"strings"
	"testing"
)

// expectOlderFilesRefusal runs a command that must fail because the standby lacks a change.
func (s *shopSite) expectOlderFilesRefusal(command string) {
	s.t.Helper()

	// On a busy machine, the standby's slow disk can refuse the move before the comparison has ended.
	s.within(shopWaitLimit, command+" is refused with the remedy and the override", func() (bool, string) {
		out, err := s.try("tomcat1", command)
		if err == nil {
			s.t.Fatalf("%s was not refused:\n%s", command, out)
		}
		return findRemedy(out) != "" && strings.Contains(out, "--allow-older"), out
	})
}

// A switchover to an older WAR is refused (L6), but a deployment that replaces this WAR is not.
// Red Hat's directories are links, so the deployment and the comparison use different paths for the WAR.
func TestDeploymentReplacesTheFileThatDiffers(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Layout: layoutRedHat})
	s.copyVersion("tomcat1", 2)
	s.waitView(s.viewOf(2))
	s.expectOlderFilesRefusal("hactl switchover")

	s.run("tomcat1", "hactl deploy --yes "+s.writeVersion("tomcat1", 3))
	s.expectView(s.viewOf(3))
}
