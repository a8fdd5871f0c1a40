//go:build release

package e2e

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

// The tests in this file cover the situations in internal/agent/mirror/DESIGN.md that TestUploadsFollowTheService leaves out.
// Their comments have the numbers of that table.

var dataLossAdvice = regexp.MustCompile("`(hactl switchover [^`]* --allow-data-loss)`")

// waitDataLossAdvice waits until the status on a node offers to continue with the files of a member, and returns that command.
func (s *shopSite) waitDataLossAdvice(node, member string) (command string) {
	s.t.Helper()
	s.within(shopWaitLimit, "the status offers the files of "+member, func() (bool, string) {
		out := s.runScript(node, "hactl status; true")
		for _, match := range dataLossAdvice.FindAllStringSubmatch(unwrapLines(out), -1) {
			if command = match[1]; strings.Contains(command, "--to "+member) {
				s.t.Log(out)
				return true, ""
			}
		}
		return false, out
	})
	return command
}

// writeAsService creates an upload on a member without the shop.
func (s *shopSite) writeAsService(node, name string) {
	s.t.Helper()
	s.runScript(node, "cd "+shopUploadDir+" && runuser -u tomcat -- sh -c 'printf "+name+" >"+name+"'")
}

// uploadAndMirror returns when the standby has a new upload.
func (s *shopSite) uploadAndMirror(name string) {
	s.t.Helper()
	s.must(s.upload(name))
	standby := OtherMember(s.owner())
	s.within(shopWaitLimit, "the standby has "+name, func() (bool, string) {
		return s.runScript(standby, "cat "+shopUploadDir+"/"+name+" 2>/dev/null; true") == name, ""
	})
}

func (s *shopSite) expectNotStarted(node string) {
	s.t.Helper()
	if s.hasServiceProcess(node) {
		s.t.Fatalf("the service runs on %s", node)
	}
}

// freezeHelper makes the mirror on a node hang until the agent replaces its helper.
func (s *shopSite) freezeHelper(node string) {
	s.t.Helper()
	pids := s.findProcesses(node, "had-mirror")
	if len(pids) != 1 {
		s.t.Fatalf("%s has the helpers %v", node, pids)
	}
	s.must(s.Lab.Node(node).Freeze(pids[0]))
}

func (s *shopSite) rebootAndWait(node string) {
	s.t.Helper()
	system := s.System(node)
	boots := system.Boots()
	_, _ = s.try(node, "systemctl reboot") // The reboot may end the command.
	s.must(system.WaitBooted(s.ctx, boots+1))
	s.waitVoters(s.voters())
}

// Deployments, reboots, restarts of had and a hung helper lose no upload, and deletions are mirrored (situations 3, 19, 21 and 22).
func TestMirrorThroughPlannedWork(t *testing.T) {
	t.Parallel()
	for name, noWitness := range map[string]bool{"witness": false, "two servers": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newMirroredSite(t, shopOptions{NoWitness: noWitness})
			s.expectNoUploadLost("deploy", func() { s.run(s.owner(), "hactl deploy --yes "+s.writeVersion(s.owner(), 2)) })
			s.expectNoUploadLost("agents", func() {
				for _, node := range members {
					s.run(node, "systemctl restart had")
					s.waitStandbyReady()
				}
			})
			s.expectNoUploadLost("standby", func() { s.rebootAndWait(OtherMember(s.owner())) })
			s.expectNoUploadLost("owner", func() { s.rebootAndWait(s.owner()) })
			s.expectNoUploadLost("helper", func() {
				s.freezeHelper(s.owner())
				s.run(s.owner(), "hactl switchover --wait --timeout 4m")
			})

			// What the application deletes does not come back.
			s.uploadAndMirror("deleted")
			s.run(s.owner(), "rm "+shopUploadDir+"/deleted && hactl switchover --wait")
			if s.download("deleted") == nil {
				t.Error("a deleted upload has returned")
			}
		})
	}
}

// After its boot, a standby does not know what it has missed (situation 5, and 20 with an owner that stays dead).
func TestStaleCopyStartsOnlyWhenAllowed(t *testing.T) {
	t.Parallel()
	s := newMirroredSite(t, shopOptions{})
	owner, standby := members[0], members[1]
	s.uploadAndMirror("mirrored")

	// The standby misses an upload, and the owner dies before the standby is back.
	s.must(s.Lab.Node(standby).PowerCut())
	s.must(s.upload("missed"))
	s.must(s.Lab.Node(owner).PowerCut())
	s.must(s.PowerOn(standby))
	command := s.waitDataLossAdvice(standby, standby)
	s.expectNotStarted(standby)
	for _, option := range []string{"--force", "--allow-older"} {
		if out, err := s.try(standby, "hactl switchover --to "+standby+" "+option); err == nil || !strings.Contains(out, "--allow-data-loss") {
			t.Errorf("%s was not refused with the option that allows the loss", option)
		}
	}

	s.run(standby, command+" --wait")
	s.waitDownload("mirrored")
	s.must(s.PowerOn(owner))
	s.waitSetAside(owner, "missed")
	s.waitStandbyReady()

	// The printed command ends the warning.
	alert := s.waitAlert(catalog.FilesSetAside, shopWaitLimit).Text
	s.run(owner, findAdvice(regexp.MustCompile("`(rm -r [^`]*)`"), alert)[0])
	s.within(shopWaitLimit, "the warning ends", func() (bool, string) {
		st, err := s.Status(s.ctx)
		return err == nil && !st.HasIncident(catalog.FilesSetAside), ""
	})
}

// A reverted standby catches up, and so does a reverted owner after the failover (situations 12 and 13).
func TestMirrorAfterSnapshotsAreRestored(t *testing.T) {
	t.Parallel()
	s := newMirroredSite(t, shopOptions{})
	owner, standby := members[0], members[1]
	s.uploadAndMirror("before")
	for _, node := range members {
		s.must(s.Lab.Node(node).SnapshotDisk())
	}
	s.uploadAndMirror("after")

	s.must(s.Lab.Node(standby).RevertDisk())
	s.must(s.PowerOn(standby))
	s.waitVoters(len(Nodes))
	s.waitStandbyReady()

	s.must(s.Lab.Node(owner).RevertDisk())
	s.waitDownload("after")
	s.must(s.PowerOn(owner))
	s.waitVoters(len(Nodes))
	s.waitStandbyReady()
	s.run(standby, "hactl switchover --wait")
	s.must(s.download("after"))
}

// The administrator may have wanted the older files, so nobody starts (situation 14).
func TestRevertedOwnerOfTwoServersDoesNotStartUnasked(t *testing.T) {
	t.Parallel()
	s := newMirroredSite(t, shopOptions{NoWitness: true})
	owner, standby := members[0], members[1]
	s.must(s.Lab.Node(owner).SnapshotDisk())

	// A new connection raises the position, as a minute would.
	s.run(owner, "systemctl restart had")
	s.waitStandbyReady()
	s.uploadAndMirror("after")
	s.must(s.Lab.Node(owner).RevertDisk())
	time.Sleep(firmwareDelay)
	s.must(s.PowerOn(owner))

	command := s.waitDataLossAdvice(standby, standby)
	s.expectNotStarted(owner)
	s.run(standby, command+" --wait")
	s.waitDownload("after")
}

// The confirmation names the age of the copy, and accepts it (situation 23).
func TestForcedQuorumContinuesWithTheCopy(t *testing.T) {
	t.Parallel()
	s := newMirroredSite(t, shopOptions{NoWitness: true})
	owner, standby := members[0], members[1]
	s.uploadAndMirror("mirrored")
	s.must(s.Lab.Node(owner).PowerCut())
	s.within(shopWaitLimit, "quorum can be forced", func() (bool, string) {
		out, err := s.try(standby, "hactl cluster force-quorum --yes --lost "+owner)
		return err == nil && strings.Contains(unwrapLines(out), "copy of "+shopUploadDir), out
	})
	s.waitDownload("mirrored")
}

// Nobody starts with a recreated directory, but files that are restored into the original one count (situation 18).
func TestReplacedDirectoryIsNotMirrored(t *testing.T) {
	t.Parallel()
	s := newMirroredSite(t, shopOptions{})
	owner, standby := members[0], members[1]
	s.uploadAndMirror("only")

	s.run(owner, "hactl group offline "+Group+" --yes --wait")
	s.writeAsService(owner, "restored")
	s.run(owner, "mv /srv/uploads /srv/original && install -d -o tomcat -g tomcat /srv/uploads")
	s.within(shopWaitLimit, "the owner has noticed the change", func() (bool, string) {
		out, _ := s.try(owner, "hactl group show "+Group)
		return strings.Contains(unwrapLines(out), "was replaced"), out
	})
	s.run(owner, "hactl group online "+Group)
	s.waitDataLossAdvice(owner, owner)
	s.expectNotStarted(owner)
	s.expectNotStarted(standby)

	s.run(owner, "rmdir /srv/uploads && mv /srv/original /srv/uploads")
	s.waitDownload("only")
	s.waitStandbyReady()
	s.run(owner, "hactl switchover --wait")
	s.must(s.download("restored"))
}

// Only --from declares a directory in which the standby has other files (situation 2).
func TestMirrorNeedsAChoiceIfBothMembersHaveFiles(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Uploads: uploadsLocal})
	owner, standby := members[0], members[1]
	s.writeAsService(owner, "first")
	s.writeAsService(standby, "second")

	declare := "hactl group data " + Group + " --mirrored "
	s.run(owner, "ln -s uploads /srv/link && mkdir /srv/root")
	s.expectCommandRefused(declare+"/srv/link", "which is "+shopUploadDir)
	s.expectCommandRefused(declare+"/srv/typo", "does not exist")
	s.expectCommandRefused(declare+"/srv/root", "chown tomcat: /srv/root")
	s.expectCommandRefused(declare+"/var/lib/tomcat10", "Mirror only the subdirectories")
	s.expectCommandRefused(declare+shopUploadDir, declare+shopUploadDir+" --from "+standby)

	s.run(owner, declare+shopUploadDir+" --yes --from "+standby)
	s.waitDownload("second")
	s.waitSetAside(owner, "first")
}

// A planned move is exact only without another writer and without unreadable files (situation 3).
func TestPlannedMoveWaitsForFilesThatCannotFollow(t *testing.T) {
	t.Parallel()
	s := newMirroredSite(t, shopOptions{})
	owner := members[0]

	s.run(owner, "systemd-run --unit writer --uid tomcat sh -c 'exec sleep 1000 >"+shopUploadDir+"/import'")
	s.expectCommandRefused("hactl switchover --timeout 15s", "sleep (PID")
	s.run(owner, "systemctl stop writer && cd "+shopUploadDir+" && printf secret >secret && chmod 600 secret")

	s.within(shopWaitLimit, "the printed commands have repaired the file", func() (bool, string) {
		out, err := s.try(owner, "hactl switchover --dry-run")
		repairs := findAdvice(regexp.MustCompile("`((?:chown|runuser) [^`]*)`"), out)
		for _, command := range repairs {
			s.run(owner, command)
		}
		return err != nil && len(repairs) > 0, out
	})
	s.within(shopWaitLimit, "the group moves", func() (bool, string) {
		out, err := s.try(owner, "hactl switchover --wait")
		return err == nil, out
	})
	s.must(s.download("secret"))
}
