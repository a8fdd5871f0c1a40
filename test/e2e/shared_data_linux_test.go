//go:build integration

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
)

const (
	breakMount  = "sed -i 's/none bind,nofail/broken nofail/' /etc/fstab && systemctl daemon-reload && umount --lazy " + shopUploadDir
	repairMount = "sed -i 's/broken nofail/none bind,nofail/' /etc/fstab && systemctl daemon-reload"
)

func (s *shopSite) expectCommandRefused(command, reason string) {
	s.t.Helper()
	if out, err := s.try(members[0], command); err == nil || !strings.Contains(unwrapLines(out), reason) {
		s.t.Errorf("%s was not refused with %q", command, reason)
	}
}

// waitUpload uploads a file as soon as that works, and checks that the file is on the share.
func (s *shopSite) waitUpload(name string) {
	s.t.Helper()
	s.within(shopWaitLimit, "an upload works", func() (bool, string) {
		err := s.upload(name)
		return err == nil, fmt.Sprint(err)
	})
	_, err := os.Stat(s.share.Dir + "/" + name)
	s.must(err)
}

func (s *shopSite) waitTomcatStopped(node string) {
	s.t.Helper()
	s.within(shopWaitLimit, "Tomcat is stopped on "+node, func() (bool, string) {
		pid := strings.TrimSpace(s.runScript(node, "systemctl show --value -p MainPID tomcat10"))
		return pid == "0", pid
	})
}

// Tomcat runs only where it has the share, and a standby without the share is not reported as ready (E2).
func TestSharedDirectoryOfColdPair(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Uploads: uploadsShared})
	first, second := members[0], members[1]
	other, err := s.Lab.NewShare("other")
	s.must(err)
	mountOther := fmt.Sprintf("mount --bind %s %s", other.Source, shopUploadDir)

	// Each mistake is refused with the name of the member.
	declare := "hactl group data " + Group + " --shared "
	s.expectCommandRefused(declare+"/srv/typo", "on tomcat1 and tomcat2, the directory /srv/typo does not exist")
	s.expectCommandRefused("hactl group data "+Group+" --local /srv/typo", "/srv/typo does not exist")
	s.expectCommandRefused(declare+"/var/cache", "is on a local disk")
	s.expectCommandRefused(declare+siteAppDir+"shop/uploads", "which Tomcat deletes")
	s.mountNewShare("forbidden", "/srv/forbidden", "tomcat")
	s.expectCommandRefused(declare+"/srv/forbidden", "ProtectSystem=strict")
	s.run(second, mountOther)
	s.expectCommandRefused(declare+shopUploadDir, "on tomcat2, the user tomcat cannot write")
	s.run(second, "chown tomcat "+shopUploadDir)
	s.expectCommandRefused(declare+shopUploadDir, "on tomcat2, the directory /srv/uploads is not the same storage")

	// A configured mount is tried, unless it would hide files from a running service. Both mount points keep old data.
	leaveOldFile := fmt.Sprintf("umount --lazy %[1]s && touch %[1]s/old", shopUploadDir)
	s.run(second, "umount --lazy "+shopUploadDir+" && "+leaveOldFile)
	s.run(first, leaveOldFile)
	s.expectCommandRefused(declare+shopUploadDir, "on tomcat1, the directory /srv/uploads is on a local disk")
	s.run(first, "mount "+shopUploadDir)
	s.run(first, declare+shopUploadDir)
	s.waitUpload("first")
	_, session := s.requestShop("login", nil)

	// Files outside the share keep the group on its owner (L6).
	const avatars = siteAppDir + "shop/avatars"
	s.run(first, "install -D -o tomcat /etc/passwd "+avatars+"/1.png")
	s.expectCommandRefused("hactl switchover "+Group+" --yes", "--shared "+avatars)
	s.run(first, "rm -r "+avatars+" && hactl switchover "+Group+" --dry-run")

	// A standby with other storage, or without the share, is no target.
	s.run(second, mountOther)
	s.waitStandbyCode(second, catalog.ShareDiffers)
	s.run(second, "umount --lazy "+shopUploadDir+" && "+breakMount)
	s.waitStandbyCode(second, catalog.ShareNotMounted)
	s.expectCommandRefused("hactl switchover "+Group+" --yes", "is not mounted")
	s.within(shopWaitLimit, "hactl validate names the member and the remedy", func() (bool, string) {
		out, _ := s.try(first, "hactl validate")
		return strings.Contains(unwrapLines(out), "Run `mount /srv/uploads` on tomcat2"), out
	})
	s.run(second, repairMount)
	s.waitStandbyReady()

	// At a reboot, the share stays mounted until Tomcat has saved its sessions.
	boots := s.System(first).Boots()
	_, _ = s.try(first, "systemctl reboot") // The reboot may end the command.
	s.must(s.System(first).WaitBooted(s.ctx, boots+1))
	s.waitStandbyReady()
	s.must(s.download("first"))
	if status, _ := s.requestShop("session", session); status != 200 {
		t.Errorf("the session was lost at the reboot: status %d", status)
	}

	// An owner that loses the share gives up the group.
	s.run(second, breakMount)
	s.waitTomcatStopped(second)
	s.waitUpload("second")

	// A failover needs no answer from the owner.
	s.powerOffAndWait(first)
	s.run(second, repairMount)
	s.waitUpload("third")
	if log := s.runScript(second, "journalctl -u had | grep 'resource failed'"); strings.Contains(log, "exited unexpectedly") {
		t.Error("the agent has taken its own kill for a crash")
	}
}
