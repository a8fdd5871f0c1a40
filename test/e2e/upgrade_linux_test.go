//go:build release

package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/mod/semver"

	"hacluster/internal/manage/explain"
	"hacluster/test/lab"
)

const (
	// previousVersion is the release from which clusters upgrade to this source tree. It is built from previousCommit.
	previousVersion = "2.3.0"
	previousCommit  = "43eeb6d45"
	// upgradeTarget is the version that the tests give to this source tree. It is the next minor version, and later than
	// all its releases.
	upgradeTarget = "2.4.999"

	upgradeBackup = "/root/before-upgrade.backup"
)

// earlierGo builds the releases before 2.3, as they were published. With a later Go they would share its encoding/json and TLS with this source tree.
const earlierGo = "go1.26.8"

// earlierReleases has the commits of the releases before the previous one.
var earlierReleases = map[string]string{"2.0.0": "84fc4a75", "2.1.0": "7239f931", "2.2.0": "d0627096"}

var (
	olderFlag = flag.String("e2e.older", "", "absolute path of the .deb of the previous release. By default, it is built")
	newerFlag = flag.String("e2e.newer", "", "absolute path of the .deb to upgrade to. By default, it is built")
)

// buildUpgradePackages returns the packages of the previous release and of this source tree.
func buildUpgradePackages(t *testing.T) (older, newer debPackage) {
	t.Helper()
	if *olderFlag != "" {
		return readPackage(t, *olderFlag), buildUpgradeTarget(t)
	}
	return buildRelease(t, previousCommit, previousVersion), buildUpgradeTarget(t)
}

func buildRelease(t *testing.T, commit, version string) debPackage {
	t.Helper()
	source := t.TempDir()
	runScript(t, `git archive "$1" | tar -x -C "$2"`, commit, source)
	if semver.Compare("v"+version, "v2.3.0") >= 0 {
		return buildPackage(t, source, version)
	}
	return buildPackage(t, source, version, "GOTOOLCHAIN="+earlierGo)
}

func buildUpgradeTarget(t *testing.T) debPackage {
	t.Helper()
	if *newerFlag != "" {
		return readPackage(t, *newerFlag)
	}
	return buildPackage(t, ".", upgradeTarget)
}

func readPackage(t *testing.T, file string) debPackage {
	t.Helper()
	version := runScript(t, `dpkg-deb --field "$1" Version`, file)
	return debPackage{file, strings.Replace(version, "~", "-", 1)}
}

// An upgradeSite is a shop whose logged-in users keep sending requests.
type upgradeSite struct {
	*shopSite
	users *lab.Users
}

// The test follows docs/operate/upgrade.md on a pair that the previous release has set up with default settings.
func TestUpgradeFromPreviousRelease(t *testing.T) {
	t.Parallel()
	older, newer := buildUpgradePackages(t)
	for name, noWitness := range map[string]bool{"witness": false, "two servers": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &upgradeSite{shopSite: newShopSite(t, shopOptions{Package: older.file, NoWitness: noWitness})}
			s.deployAndBackUp()
			s.startUsers()

			owner := s.owner()
			standby := OtherMember(owner)
			others := []string{"witness", standby}
			if noWitness {
				others = []string{standby}
			}

			// Stop before the last node. Without a witness, the switchover also changes the version of the leader.
			s.install(newer, others...)
			s.syncAndSwitchOver(standby)

			// The group returns to the older version. Two servers alone survive only the loss of the standby.
			if noWitness {
				s.expectUnnoticed("power cut of the standby", func() {
					s.powerOffAndWait(owner)
					s.must(s.PowerOn(owner))
				})
				s.syncAndSwitchOver(owner)
			} else {
				s.observeUsers("power cut of the owner", func() {
					s.powerOffAndWait(standby)
					s.expectView(s.viewOf(2))
					s.must(s.PowerOn(standby))
				})
			}

			// The older version must read what the newer version has written in the meantime.
			s.install(older, others...)
			s.waitUpgradeStatus(older.version, "")

			s.install(newer, append(others, owner)...)
			s.waitUpgradeStatus(newer.version, "")

			s.expectSessionsKept("switchover after the upgrade", func() { s.run(owner, "hactl switchover --yes --wait") })
			s.expectUnnoticed("checks after the upgrade", func() {
				s.run(owner, "hactl validate || test $? = 1") // Exit code 1 means that there are only warnings.
				s.run(owner, "hactl config drift && hactl sync --yes")
			})
			s.rollBackAndRestore()
		})
	}
}

// This version opens the data directories, the backup and the kept deployment directly, without the releases in between.
func TestUpgradeOpensWhatEarlierReleasesStored(t *testing.T) {
	t.Parallel()
	newer := buildUpgradeTarget(t)
	for version, commit := range earlierReleases {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			s := &upgradeSite{shopSite: newShopSite(t, shopOptions{Package: buildRelease(t, commit, version).file})}
			s.deployAndBackUp()
			original := s.readBackup(members[0], upgradeBackup)

			for _, node := range s.standbyFirst() {
				s.run(node, "systemctl stop had")
			}
			for _, node := range s.nodeNames {
				s.must(s.Upgrade(s.ctx, node, newer.file))
				s.run(node, "systemctl start --no-block had")
			}
			s.waitUpgradeStatus(newer.version, "")
			s.waitStandbyReady()
			s.expectSameBackup(original, members[0])

			s.startUsers()
			s.rollBackAndRestore()
		})
	}
}

// A patch night updates Tomcat and the cluster software, and reboots. No member has read the large application with the new
// version before.
func TestPatchNightUpgradesFromPreviousRelease(t *testing.T) {
	t.Parallel()
	older, newer := buildUpgradePackages(t)
	s := &upgradeSite{shopSite: newShopSite(t, shopOptions{Package: older.file, Assets: shopAssets{Files: 10_000, Megabytes: 300}})}
	s.startUsers()

	for night := range 2 {
		script := "set -e; dpkg -i /root/had.deb; " + s.prepareUpdate(night+1)
		s.expectSessionsKept(fmt.Sprint("patch night ", night+1), func() {
			var jobs []patchJob
			for _, node := range members {
				s.must(s.System(node).CopyIn(newer.file, "/root/had.deb"))
				s.must(s.System(node).WriteFile("/root/update.sh", []byte(script), 0o644))
				jobs = append(jobs, s.startPatch(node, "--reboot", "--", "sh", "/root/update.sh"))
			}
			for _, job := range jobs {
				job.waitSuccess()
			}
			s.waitIdle()
		})
		s.expectView(s.viewOf(1))
	}
	s.waitUpgradeStatus(newer.version, "witness")
}

// An administrator installs this version on a cluster that runs the version before the previous one. Users must not notice,
// and the printed advice must lead to a supported cluster.
func TestUpgradeThatSkipsARelease(t *testing.T) {
	t.Parallel()
	oldest := buildRelease(t, earlierReleases["2.2.0"], "2.2.0")
	older, newer := buildUpgradePackages(t)
	s := &upgradeSite{shopSite: newShopSite(t, shopOptions{Package: oldest.file})}
	s.startUsers()
	owner := s.owner()
	standby := OtherMember(owner)

	upgradeFirst, tooOld := owner+" must be upgraded to version 2.3 first", owner+" runs a version of had before 2.3"
	s.expectUnnoticed("skipping a release", func() {
		for _, node := range []string{"witness", standby} {
			s.must(s.Upgrade(s.ctx, node, newer.file))
			s.mustBeReady()
		}
		s.run(owner, "echo shop.changed=1 >> "+s.Layout.Settings)
		for command, advice := range map[string]string{
			"hactl status": upgradeFirst, "hactl cluster upgrade-status": upgradeFirst, "hactl config drift": tooOld, "hactl sync --yes": tooOld,
		} {
			s.eventually(command+" gives the advice", func() (bool, string) {
				out, _ := s.try(standby, command)
				return strings.Contains(unwrapLines(out), advice), out
			})
		}
	})

	s.install(older, "witness", standby, owner)
	s.waitUpgradeStatus(older.version, "")
}

// deployAndBackUp stores what rollBackAndRestore needs.
func (s *upgradeSite) deployAndBackUp() {
	s.run(members[0], s.deployCommand(2))
	s.expectEverywhere(2)
	s.run(members[0], "cd /root && hactl user add anna --role operator && hactl backup "+upgradeBackup)
}

func (s *upgradeSite) rollBackAndRestore() {
	s.expectEverywhere(2)
	s.expectSessionsKept("rollback", func() { s.run(members[0], "hactl deploy --rollback --yes") })
	s.expectEverywhere(1)
	s.restoreBackup()
}

// standbyFirst returns an order in which the nodes can stop without a move of the group.
func (s *upgradeSite) standbyFirst() []string {
	owner := s.owner()
	return append([]string{OtherMember(owner), owner}, s.nodeNames[len(members):]...)
}

func (s *upgradeSite) startUsers() {
	url := "http://" + netip.AddrPortFrom(s.VIP.Addr(), Port).String() + s.Layout.URLPath + "login"
	s.users = lab.StartUsers(lab.UserOptions{From: s.Lab.Client(), URL: url, Count: 20, Pause: 200 * time.Millisecond})
	s.t.Cleanup(func() { s.users.Close() })
	s.observeUsers("login", func() {})
}

// observeUsers runs a step, waits until the cluster is ready and every user has been served again, and returns what the
// users have seen since the previous step.
func (s *upgradeSite) observeUsers(what string, step func()) lab.UserReport {
	s.t.Helper()
	step()
	s.mustBeReady()
	ready := time.Now()
	s.eventually("every user is served", func() (bool, string) {
		return s.users.Answered(time.Since(ready)), s.users.Report().String()
	})

	report := s.users.Report()
	s.users.Mark()
	s.t.Logf("FIGURE %s: %s", what, report)
	return report
}

// expectSessionsKept is like observeUsers, but every session must continue where it was.
func (s *upgradeSite) expectSessionsKept(what string, step func()) lab.UserReport {
	s.t.Helper()
	report := s.observeUsers(what, step)
	if report.Lost+report.Stale+report.Repeated > 0 {
		s.t.Errorf("%s has damaged sessions: %s", what, report)
	}
	return report
}

// expectUnnoticed is like expectSessionsKept, but no request may fail, and the owner's Tomcat must keep running.
func (s *upgradeSite) expectUnnoticed(what string, step func()) {
	s.t.Helper()
	owner := s.owner()
	before := s.serviceStarts(owner)
	if report := s.expectSessionsKept(what, step); report.Failed > 0 {
		s.t.Errorf("%s has failed requests: %s", what, report)
	}
	if after := s.serviceStarts(owner); after != before {
		s.t.Errorf("%s has stopped or restarted Tomcat: it was %q, and is %q", what, before, after)
	}
}

// install installs a package on each node, when hactl names that node as the next one.
func (s *upgradeSite) install(deb debPackage, nodes ...string) {
	s.t.Helper()
	for _, node := range nodes {
		s.expectUnnoticed(fmt.Sprintf("installing %s on %s", deb.version, node), func() {
			s.waitUpgradeStatus(deb.version, node)
			s.must(s.Upgrade(s.ctx, node, deb.file))
			s.eventually(node+" reports its new version", func() (bool, string) {
				st, err := s.Status(s.ctx)
				progress := explain.UpgradeStatus(st, deb.version).Nodes
				isDone := func(n explain.UpgradeNode) bool { return n.Name == node && n.Done }
				return slices.ContainsFunc(progress, isDone), fmt.Sprint(progress, err)
			})
		})
	}
}

// waitUpgradeStatus waits until `hactl cluster upgrade-status` names the next node. If next is empty, it waits until
// the command reports that all nodes run the version.
func (s *upgradeSite) waitUpgradeStatus(version, next string) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("the next node for version %s is %q", version, next), func() (bool, string) {
		out, exitErr := s.Hactl(s.ctx, members[0], "cluster", "upgrade-status", version, "-o", "json")
		var status explain.Upgrade
		if err := json.Unmarshal([]byte(out), &status); err != nil {
			return false, fmt.Sprint(err, exitErr)
		}
		wantDone := next == ""
		return status.Next == next && status.Done == wantDone && (exitErr == nil) == wantDone, out
	})
}

// syncAndSwitchOver changes a file on the owner, and moves the group with the hactl of the target. The two versions must
// find the difference, and copy the file. Requests fail while the cold standby starts.
func (s *upgradeSite) syncAndSwitchOver(target string) {
	s.t.Helper()
	const switchover = "hactl switchover --yes --wait"
	s.expectUnnoticed("sync to "+target, func() {
		s.run(OtherMember(target), fmt.Sprintf("echo shop.before.%s=1 >> %s", target, s.Layout.Settings))
		refusal, err := s.try(target, switchover)
		if err == nil {
			s.t.Fatal("the switchover to an older file was not refused")
		}
		s.followRemedy(target, refusal, []string{s.Layout.Settings})
	})

	s.expectSessionsKept("switchover to "+target, func() { s.run(target, switchover) })
	if owner := s.owner(); owner != target {
		s.t.Fatalf("%s owns the group after a switchover to %s", owner, target)
	}
	s.expectView(s.viewOf(2))
}

// restoreBackup restores the backup of the older release into the running cluster, and then as a new cluster.
func (s *upgradeSite) restoreBackup() {
	const restore = "hactl restore " + upgradeBackup + " --yes --wait"
	first := members[0]
	original := s.readBackup(first, upgradeBackup)

	s.expectUnnoticed("restore", func() {
		s.run(first, "hactl user remove anna --yes")
		s.run(first, restore)
	})
	s.expectSameBackup(original, first)

	for _, node := range s.standbyFirst() {
		s.run(node, "systemctl stop had && systemctl stop "+s.Layout.Unit+" && rm -r /etc/had /var/lib/had")
	}
	for _, join := range restoreJoinCommand.FindAllStringSubmatch(s.run(first, restore), -1) {
		s.run(join[1], join[0])
	}
	s.expectEverywhere(1)
	s.expectSameBackup(original, first)
}
