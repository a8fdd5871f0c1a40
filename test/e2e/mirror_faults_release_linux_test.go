//go:build release

package e2e

import (
	"fmt"
	"slices"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// The tests in this file take one cluster through several of the situations in internal/agent/mirror/DESIGN.md.

const (
	// flagFailStart makes the unit store the upload "failed-start", and fail.
	flagFailStart siteFlag = "fail-start"
	// flagWriteAtStop makes the unit store the upload "at-stop" and a file of 30 MB, after Tomcat has stopped.
	flagWriteAtStop siteFlag = "write-at-stop"
	// flagHoldStop keeps the stop of the unit from finishing.
	flagHoldStop siteFlag = "hold-stop"
)

const unitHooks = `[Service]
ExecStartPre=/bin/sh -c 'if [ -e /srv/flags/fail-start ]; then printf failed-start >/srv/uploads/failed-start; exit 1; fi'
ExecStopPost=/bin/sh -c 'while [ -e /srv/flags/hold-stop ]; do sleep 0.1; done'
ExecStopPost=/bin/sh -c 'if [ -e /srv/flags/write-at-stop ]; then cd /srv/uploads; printf at-stop >at-stop; head -c 30M /dev/urandom >large; fi'
`

// installUnitHooks makes the unit of the shop obey the flags above.
func (s *shopSite) installUnitHooks() {
	for _, node := range members {
		s.must(s.System(node).WriteFile(s.unitPath()+".d/hooks.conf", []byte(unitHooks), 0o644))
		s.runScript(node, "systemctl daemon-reload")
	}
}

func (s *shopSite) waitUnitState(node, state string) {
	s.t.Helper()
	s.within(shopWaitLimit, "the unit is "+state+" on "+node, func() (bool, string) {
		got := s.runScript(node, "systemctl show --value --property SubState "+s.Layout.Unit)
		return got == state, got
	})
}

// expectEvidence checks that an event after the one with a sequence number names a fact.
func (s *shopSite) expectEvidence(seq uint64, code catalog.Code) {
	s.t.Helper()
	hasCode := func(m catalog.Message) bool { return m.Contains(code) }
	if !slices.ContainsFunc(s.eventsSince(seq), func(e cluster.Event) bool { return slices.ContainsFunc(e.Reason.Evidence, hasCode) }) {
		s.t.Errorf("no event has the evidence %s", code)
	}
}

func TestMirrorThroughFailedMoves(t *testing.T) {
	t.Parallel()
	s := newMirroredSite(t, shopOptions{Prepare: (*shopSite).installUnitHooks})
	owner, standby := members[0], members[1]
	s.uploadAndMirror("first")

	// Situation 11: the start fails, and what it has written comes back with the group.
	s.setFlag(flagFailStart, standby)
	s.expectCommandRefused("hactl switchover --wait --timeout 4m", standby)
	s.waitDownload("failed-start")
	s.clearFlag(flagFailStart, standby)
	s.run(owner, "hactl group clear-failure "+Group)
	s.waitStandbyReady()

	// Situation 16: the standby's new disk is not mounted, so its mount point receives nothing.
	s.run(standby, "echo 'tmpfs /srv/uploads tmpfs size=20M,uid=tomcat,gid=tomcat,mode=755 0 0' >>/etc/fstab && systemctl daemon-reload")
	s.waitStandbyCode(standby, catalog.CopyDiskUnmounted)
	s.must(s.upload("unmounted"))
	s.expectCommandRefused("hactl switchover", "not mounted")
	s.run(standby, "test ! -e /srv/uploads/unmounted && mount /srv/uploads")
	s.waitStandbyReady()

	// Situation 9: the last changes do not fit on that disk, so the group starts on its owner again.
	s.setFlag(flagWriteAtStop, owner)
	seq := s.lastEventSeq()
	s.expectCommandRefused("hactl switchover --wait --timeout 4m", owner)
	s.waitDownload("at-stop")
	s.expectNotStarted(standby)
	s.expectEvidence(seq, catalog.FinalPassFailed)
	s.clearFlag(flagWriteAtStop, owner)

	// Situation 7: no switchover begins until the standby has caught up.
	s.waitStandbyCode(standby, catalog.CopyBlocked)
	starts := s.serviceStarts(members...)
	s.expectCommandRefused("hactl switchover --timeout 15s", "too little free space")
	if s.serviceStarts(members...) != starts {
		t.Error("the service was stopped for a standby that has not caught up")
	}
	s.run(standby, "mount -o remount,size=200M /srv/uploads")
	s.waitStandbyReady()
	s.run(owner, "hactl switchover --wait --timeout 4m")
	for _, name := range []string{"first", "failed-start", "unmounted", "at-stop"} {
		s.must(s.download(name))
	}
}

func TestMirrorThroughLostOwners(t *testing.T) {
	t.Parallel()
	s := newMirroredSite(t, shopOptions{Prepare: (*shopSite).installUnitHooks})
	first, second := members[0], members[1]

	// Situation 8: no node has quorum for a while. The frozen owner then continues.
	starts := s.serviceStarts(members...)
	s.expectNoUploadLost("partition", func() {
		s.must(s.Lab.IsolateFromPeers(first))
		s.must(s.Lab.Partition(second, "witness"))
		s.waitOutput("hactl status", "frozen because the lease expired")
		s.must(s.Lab.Heal())
		s.waitRejoined(first)
	})
	if s.serviceStarts(members...) != starts {
		t.Error("the service was restarted after the partition")
	}

	// Situation 8 with a takeover: the isolated owner takes an upload that it cannot send.
	s.must(s.Lab.IsolateFromPeers(first))
	s.writeAsService(first, "isolated")
	s.waitUnitState(second, "running")
	s.must(s.Lab.Heal())
	s.waitSetAside(first, "isolated")
	s.waitStandbyReady()

	// Situation 3: the service crashes.
	s.expectNoUploadLostInCrash(second)

	// Situation 10: the owner dies in a final pass, which the stopped helper of the standby keeps from finishing.
	s.uploadAndMirror("before-pass")
	owner := s.owner()
	standby, seq := OtherMember(owner), s.lastEventSeq()
	s.setFlag(flagHoldStop, owner)
	s.setFlag(flagWriteAtStop, owner)
	s.run(owner, "hactl switchover --timeout 4m")
	s.waitUnitState(owner, "stop-post")
	s.freezeHelper(standby)
	s.clearFlag(flagHoldStop, owner)
	s.within(shopWaitLimit, "the service has stopped", func() (bool, string) { return !s.hasServiceProcess(owner), "" })
	s.must(s.Lab.Node(owner).PowerCut())
	s.waitDownload("before-pass")
	s.expectEvidence(seq, catalog.StartsOnRecentCopy)
	s.must(s.PowerOn(owner))
	s.waitSetAside(owner, "at-stop")
}

// expectNoUploadLostInCrash kills Tomcat on its owner while a user uploads files.
func (s *shopSite) expectNoUploadLostInCrash(owner string) {
	s.t.Helper()
	u := s.startUploader("crash")
	u.awaitMore()
	s.killProcesses(owner, "catalina.startup.Bootstrap")
	if missing := u.listMissing(); len(missing) > 0 {
		s.t.Errorf("the crash has lost the uploads %v", missing)
	}
	s.waitStandbyReady()
}

func TestOwnerStartsWithItsFilesAfterAnOutageOfTheSite(t *testing.T) {
	t.Parallel()
	s := newMirroredSite(t, shopOptions{})
	owner, standby := members[0], members[1]

	// Situation 20: all nodes lose power, and the standby lacks an upload.
	s.must(s.Lab.Node(standby).PowerCut())
	s.must(s.upload("latest"))
	s.must(s.Lab.Node(owner).PowerCut())
	s.must(s.Lab.Node("witness").PowerCut())
	for _, node := range []string{"witness", standby, owner} {
		s.must(s.PowerOn(node))
	}
	s.waitDownload("latest")
	s.waitStandbyReady()

	// Situation 15: the owner is reverted while the standby is down. It continues like a single server.
	s.must(s.Lab.Node(owner).SnapshotDisk())
	s.uploadAndMirror("newer")
	s.must(s.Lab.Node(standby).PowerCut())
	s.must(s.Lab.Node(owner).RevertDisk())
	s.must(s.PowerOn(owner))
	s.waitDownload("latest")
	if s.download("newer") == nil {
		t.Fatal("the owner was not reverted")
	}
	s.must(s.PowerOn(standby))
	s.waitSetAside(standby, "newer")
	s.waitStandbyReady()
}

func TestMirrorAfterTheClusterIsRestored(t *testing.T) {
	t.Parallel()
	s := newMirroredSite(t, shopOptions{NoWitness: true})
	first, second := members[0], members[1]
	s.uploadAndMirror("kept")
	s.run(first, "hactl backup /root/cluster.backup")

	// Without a package, the first restore only creates the cluster, and asks for the start of the agent.
	const wipe = "systemctl stop had && rm -r /etc/had /var/lib/had"
	const restore = "for step in create restore; do hactl restore /root/cluster.backup --yes; systemctl start had; done"
	s.run(second, wipe)

	// Situation 24: the records are those of another cluster, so the administrator has to choose the files.
	s.run(first, wipe+" && "+restore)
	command := s.waitDataLossAdvice(first, first)
	s.expectNotStarted(first)
	s.run(first, command+" --wait")
	s.waitDownload("kept")

	// A service that already runs is adopted.
	s.run(first, wipe+" && systemctl start "+s.Layout.Unit)
	starts := s.serviceStarts(first)
	join := restoreJoinCommand.FindString(s.run(first, restore))
	s.waitDownload("kept")
	if s.serviceStarts(first) != starts {
		t.Error("the restore has restarted the service")
	}

	// Situation 17: a new machine takes the place of the standby.
	s.run(second, fmt.Sprintf("rm -r %s /.had-mirror && %s && systemctl start had", shopUploadDir, join))
	s.waitStandbyReady()
	s.run(first, "hactl switchover --wait --timeout 4m")
	s.must(s.download("kept"))
}
