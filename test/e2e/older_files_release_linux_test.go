//go:build release

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// A restart shows the edit to the users, as on a single server, although a hot standby is ready.
func TestEditOnAHotOwnerSurvivesPlannedWork(t *testing.T) {
	for name, hasApache := range map[string]bool{"tomcat": false, "apache": true} {
		t.Run(name, func(t *testing.T) {
			s := newShopSite(t, shopOptions{Layout: layoutDebian, Hot: true, Apache: hasApache})
			original := s.viewOf(1)
			edited := original
			for _, restart := range []string{"systemctl restart tomcat10", "hactl resource restart tomcat --yes"} {
				edited.Setting++
				s.editSetting("tomcat1", edited.Setting)

				// The start takes longer than the probes need to report a failure.
				s.setFlag(flagHoldStart, "tomcat1")
				s.run("tomcat1", "systemd-run sh -c 'sleep 40; rm "+siteFlagDir+string(flagHoldStart)+"'")
				s.run("tomcat1", restart)
				s.waitView(edited)
			}

			for _, command := range []string{"switchover", "switchover --dry-run", "node drain tomcat1",
				"rolling run --nodes tomcat1,tomcat2 -- true",
				"deploy --yes " + s.writeVersion("tomcat1", 2)} {
				s.expectOlderFilesRefusal("hactl " + command)
			}
			if out := s.run("tomcat1", "hactl group list"); !strings.Contains(out, "tomcat2 (older files)") {
				t.Errorf("the status hides the older files:\n%s", out)
			}
			s.expectView(edited)

			s.run("tomcat1", "hactl node drain tomcat1 --allow-older --wait")
			s.waitView(original)
		})
	}
}

func TestEditOnAHotStandbyNeedsItsRestart(t *testing.T) {
	s := newShopSite(t, shopOptions{Layout: layoutDebian, Hot: true})
	edited := s.viewOf(1)
	edited.Setting++
	s.editSetting("tomcat1", edited.Setting)
	s.run("tomcat1", "hactl resource restart tomcat --yes")
	s.waitView(edited)

	const remedy = "hactl resource restart tomcat --node tomcat2"
	s.editSetting("tomcat2", edited.Setting)
	if out := s.run("tomcat1", "! hactl switchover 2>&1"); !strings.Contains(strings.Join(strings.Fields(out), " "), remedy) {
		t.Fatalf("the refusal does not name the restart:\n%s", out)
	}
	s.run("tomcat1", remedy+" --yes")
	s.run("tomcat1", "hactl switchover --wait")
	s.expectView(edited)
}

// Removing the owner from possible_owners moves the group, but only after the standby has received the edited file.
func TestExcludedOwnerKeepsTheGroupUntilItsEditIsCopied(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Layout: layoutDebian})
	edited := s.viewOf(1)
	edited.Setting++
	s.editSetting("tomcat1", edited.Setting)
	s.run("tomcat1", "hactl resource restart tomcat --yes")
	s.waitView(edited)

	s.run("tomcat1", `set -e; cd /root; hactl config export >c.toml
		sed -i -e '/^preferred_owners/d' -e '/^type = "address"/a possible_owners = ["tomcat2"]' c.toml; hactl apply c.toml`)
	var status string
	s.eventually("the status asks for a sync", func() (bool, string) {
		status, _ = s.try("tomcat1", "hactl status")
		return strings.Contains(unwrapLines(status), "`hactl sync"), status
	})
	if s.owner() != "tomcat1" {
		t.Fatalf("the group has moved to older files:\n%s", status)
	}

	s.run("tomcat1", "hactl sync --yes")
	s.eventually("the group has moved", func() (bool, string) {
		owner, err := s.Owner(s.ctx)
		return owner == "tomcat2", fmt.Sprint(owner, err)
	})
	s.waitView(edited)
}
