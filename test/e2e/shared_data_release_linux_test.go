//go:build release

package e2e

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

func TestSharedDirectoryOfHotPair(t *testing.T) {
	s := newShopSite(t, shopOptions{Hot: true, Uploads: uploadsShared, ProtectFlags: "--shared-data " + shopUploadDir})
	first, second := members[0], members[1]
	ownerRun := s.tomcatInvocation(first)

	// A hot standby does not run without the share, even if an administrator starts it.
	s.run(second, breakMount)
	s.waitTomcatStopped(second)
	_, _ = s.try(second, "systemctl start tomcat10") // The agent may kill Tomcat before the command returns.
	s.waitTomcatStopped(second)
	_, _ = s.try(first, "hactl status")
	s.run(second, repairMount)
	s.waitStandbyReady()

	// Missing permissions, a short unmount and a restart of the agent do not stop the owner's Tomcat.
	s.run(first, "chmod 555 "+shopUploadDir)
	s.waitIncident(catalog.SharedDataUnusable)
	_, _ = s.try(first, "hactl status")
	s.run(first, "chmod 755 "+shopUploadDir+" && systemctl restart had")
	s.waitStandbyReady()
	s.run(first, "umount "+shopUploadDir)
	s.waitUpload("first")
	if s.tomcatInvocation(first) != ownerRun {
		t.Error("the owner's Tomcat was restarted")
	}
}

// L3: neither a silent file server nor a slow reply of systemd may turn a restart of the agent into a move.
func TestAgentRestartWhileFileServerIsAway(t *testing.T) {
	s := newShopSite(t, shopOptions{Uploads: uploadsShared, ProtectFlags: "--shared-data " + shopUploadDir})
	owner := members[0]
	_, session := s.requestShop("login", nil)
	before := s.serviceStarts(members...)

	// The new agent must report the cause by itself, and must hold the group for longer than the lease of the old agent.
	const cause = "file server of " + shopUploadDir + " is unreachable from all members"
	expectWaiting := func() {
		t.Helper()
		since := time.Now()
		s.within(shopWaitLimit, "the group waits for the file server", func() (bool, string) {
			if after := s.serviceStarts(members...); after != before {
				t.Fatalf("Tomcat was %q, and is now %q", before, after)
			}
			st, err := s.Status(s.ctx)
			out, _ := s.Hactl(s.ctx, owner, "status")
			return err == nil && time.Since(since) > st.Timing.Longest && strings.Contains(unwrapLines(out), cause), out
		})
	}

	// A FUSE file system that never responds stands for the server, and a stopped Tomcat for threads that wait for it.
	for _, node := range members {
		s.run(node, `test -e /dev/fuse || mknod /dev/fuse c 10 229
			systemd-run --unit silence sh -ec 'exec 3<>/dev/fuse
				mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0,allow_other silence `+shopUploadDir+`; exec sleep 1h'`)
	}
	s.run(owner, "systemctl kill --signal STOP "+s.Layout.Unit)
	expectWaiting()

	s.run(owner, "systemctl restart had")
	expectWaiting()

	// The agent asks systemd whether the signal belongs to a restart, and gets the reply after five seconds.
	s.run(owner, "systemctl kill --signal STOP dbus && systemctl restart --no-block had && sleep 5 && "+
		"systemctl kill --signal CONT dbus && systemctl start had")
	expectWaiting()

	for _, node := range members {
		s.run(node, "systemctl stop silence && umount --lazy --no-canonicalize "+shopUploadDir)
	}
	s.run(owner, "systemctl kill --signal CONT "+s.Layout.Unit)
	s.waitUpload("afterwards")
	if status, _ := s.requestShop("session", session); status != 200 {
		t.Errorf("the session was lost: status %d", status)
	}
}
