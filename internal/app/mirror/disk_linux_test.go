//go:build integration

package mirror

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/testutil"
)

const nobody = 65534

func requireRoot(t *testing.T) {
	if os.Geteuid() != 0 || unix.Access("/dev/loop-control", unix.W_OK) != nil {
		t.Skip("needs root and loop devices")
	}
}

// A disk is an ext4 file system with a journal, whose power can be cut.
type disk struct {
	t          *testing.T
	image, dir string
}

func newDisk(t *testing.T) *disk {
	requireRoot(t)
	top := memoryDir(t)
	d := &disk{t: t, image: top + "/image", dir: top + "/mount"}
	check(os.Mkdir(d.dir, 0o755))
	testutil.Run(t, "mkfs.ext4", "-q", "-b", "4096", "-I", "256", d.image, "128M")
	testutil.Run(t, "mount", "-o", "loop", d.image, d.dir)
	t.Cleanup(func() { _ = unix.Unmount(d.dir, unix.MNT_DETACH) }) // It may be unmounted after a failure.
	return d
}

// cutPower drops everything that has not reached the device, including the open transaction of the journal.
func (d *disk) cutPower() {
	const shutdown, withoutLogFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN and EXT4_GOING_FLAGS_NOLOGFLUSH
	dir := must(os.Open(d.dir))
	defer dir.Close()
	check(unix.IoctlSetPointerInt(int(dir.Fd()), shutdown, withoutLogFlush))
}

func (d *disk) boot() {
	testutil.EventuallySucceeds(d.t, "the disk is unmounted", func() error { return unix.Unmount(d.dir, 0) })

	// A mount namespace that another process has created meanwhile keeps the dead file system on the old image.
	testutil.Run(d.t, "cp", "--sparse=always", d.image, d.image+".new")
	check(os.Rename(d.image+".new", d.image))
	testutil.Run(d.t, "mount", "-o", "loop", d.image, d.dir)
}

func (d *disk) newSide() side {
	s := newSide(d.dir)
	testutil.Run(d.t, "sync", "-f", d.dir)
	return s
}

func TestPowerCutDropsUnflushedData(t *testing.T) {
	d := newDisk(t)
	s := d.newSide()
	s.write("file", "unflushed")
	d.cutPower()
	d.boot()
	if s.read("file") != "" {
		t.Error("the file has survived, so the judge's power cuts prove nothing")
	}
}

func TestJudgeWithPowerCuts(t *testing.T) {
	forEachSeed(t, func(t *testing.T, seed uint64) {
		const rounds = 8
		sourceDisk, copyDisk := newDisk(t), newDisk(t)
		j := newJudge(t, seed, rounds+1, sourceDisk.newSide(), copyDisk.newSide())
		for range rounds {
			j.round(func(h *helpers) { h.kill(1); copyDisk.cutPower() }, copyDisk.boot)
			if j.random.IntN(4) == 0 {
				j.plant()
			}
		}
		j.conclude()

		// The sender outlives its disk, and must not take the errors for deletions.
		j.round(func(h *helpers) {
			sourceDisk.cutPower()
			time.Sleep(time.Duration(j.random.IntN(200)) * time.Millisecond)
			h.kill(0)
		}, sourceDisk.boot)

		// The source has gone back in time, so the agent has no common cut to offer.
		h := startHelpers(j.source, j.copy, Cut{ReceiverTime: time.Unix(1, 0)}, true)
		h.finish(t)
		if diff := cmp.Diff(snapshot(j.source.path("."), true), snapshot(j.copy.path("."), true)); diff != "" {
			t.Errorf("the copy differs from the restarted source (-source +copy):\n%s", diff)
		}
	})
}

func TestFullDiskKeepsTheOldCopy(t *testing.T) {
	p := newPair(t)
	dir := memoryDir(t)
	testutil.MountDisk(t, dir)
	p.copy = newSide(dir)
	p.copy.write("../work/lost/1/lost", "x")
	p.copy.write("../work/replaced/1/replaced", randomText(1, 8<<20))
	p.source.write("file", randomText(2, 8<<20))
	p.start()
	p.sync()
	p.requireSetAside(replacedDirectory) // The space was needed.
	p.stop()

	before := snapshot(p.copy.path("."), true)
	p.source.write("a", "small")
	p.source.write("file", randomText(3, 8<<20))
	p.start()
	p.awaitFailure(ErrDiskFull)
	if diff := cmp.Diff(before, snapshot(p.copy.path("."), true)); diff != "" {
		t.Error(diff)
	}
	p.requireSetAside(LostDirectory, "lost", "x")
	if left := snapshot(dir+"/work/"+spoolName, false); len(left) > 0 {
		t.Errorf("the spool still has %q", left)
	}
}

func TestReadErrorIsNoDeletion(t *testing.T) {
	p := newPair(t)
	dir := memoryDir(t)
	d := testutil.MountDisk(t, dir)
	p.source = newSide(dir)
	p.source.write("file", "content")
	p.start()
	p.sync()
	p.stop()
	defer d.FailIO()()
	d.DropCache(p.source.path("file"))
	p.start()
	close(p.final)
	p.running.Wait()
	if _, isFromDisk := errors.AsType[unix.Errno](p.sendErr); !isFromDisk {
		t.Errorf("the sender returned %v", p.sendErr)
	}
	if p.copy.read("file") != "content" {
		t.Error("the copy has lost its file")
	}
}

func TestMountsAndForeignDirectoriesAreLeftOut(t *testing.T) {
	requireRoot(t)
	p := newPair(t)
	outside := newSide(memoryDir(t))
	outside.write("file", "outside")
	for s, dir := range map[side]string{p.source: "source", p.copy: "copy"} {
		s.write(dir+"/foreign/file", "foreign")
		check(os.Chown(s.path(dir+"/foreign"), nobody, nobody))
		mount := s.path(dir + "/mount")
		check(os.Mkdir(mount, 0o755))
		check(unix.Mount(outside.path("."), mount, "", unix.MS_BIND, "")) // It has the same device.
		defer unix.Unmount(mount, unix.MNT_DETACH)
	}
	p.start()
	p.finish()
	if want := (Findings{2, []Finding{{"source/foreign", ForeignDirectory}, {"source/mount", NestedMount}}}); !cmp.Equal(p.sent.LeftOut, want) {
		t.Errorf("left out: %v", p.sent.LeftOut)
	}
	if got := snapshot(p.copy.path("source"), false); len(got) > 0 {
		t.Errorf("copied: %q", got)
	}
	if p.copy.read("copy/foreign/file") != "foreign" || outside.read("file") != "outside" {
		t.Error("the receiver has removed files that are left out")
	}

	for _, obstructed := range []string{"copy", "copy/mount/file"} {
		check(os.RemoveAll(p.source.path("copy")))
		p.source.write(obstructed, "new")
		p.start()
		p.awaitFailure(ErrObstructed)
	}
}

func TestGroupsAreKeptByName(t *testing.T) {
	requireRoot(t)
	p := newPair(t)
	p.groups = [2]map[string]uint32{{"www": 1001, "only here": 1002}, {"www": 2001}}
	for name, gid := range map[string]int{"kept": 1001, "unknown there": 1002, "foreign": 1003} {
		p.source.write(name, "x")
		check(os.Chown(p.source.path(name), nobody, gid))
	}
	p.source.write("acl", "x")
	acl := "\x02\x00\x00\x00" + "\x01\x00\x06\x00\xff\xff\xff\xff" + "\x02\x00\x04\x00\x21\x00\x00\x00" +
		"\x04\x00\x04\x00\xff\xff\xff\xff" + "\x10\x00\x04\x00\xff\xff\xff\xff" + "\x20\x00\x04\x00\xff\xff\xff\xff"
	check(unix.Setxattr(p.source.path("acl"), "system.posix_acl_access", []byte(acl), 0))
	p.start()
	p.finish()
	p.requireEqual()
	got := []any{p.copy.stat("kept").gid, p.sent.NotKept.Files, p.received.NotKept.Files}
	want := []any{uint32(2001), []Finding{{"acl", HasACL}, {"foreign", ForeignGroup}}, []Finding{{"unknown there", ForeignGroup}}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// Root ignores permissions, and the helpers never run as root.
func TestWithoutPrivileges(t *testing.T) {
	requireRoot(t)
	program := must(os.Open(must(os.Executable())))
	defer program.Close()
	tests := []string{"TestCopyFollowsSource", "TestSpecialFiles", "TestUnreadableFileIsNoDeletion", "TestReadOnlyFiles",
		"TestFormerOwnerKeepsWhatItHadNotSent", "TestFindWriters"}
	cmd := exec.Command("/proc/self/fd/3", "-test.v", "-test.run", strings.Join(tests, "|"))
	cmd.Dir, cmd.ExtraFiles = "/", []*os.File{program}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	if out, err := cmd.CombinedOutput(); err != nil || strings.Count(string(out), "--- PASS") != len(tests) {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestRemovalsReachAFullDisk(t *testing.T) {
	p := newPair(t)
	dir := memoryDir(t)
	testutil.MountDisk(t, dir)
	p.copy = newSide(dir)
	p.source.write("kept", randomText(1, largeSize))
	p.source.write("removed", "x")
	p.start()
	p.sync()
	p.stop()

	work := must(os.Open(dir + "/work"))
	defer work.Close()
	p.copy.write("../filler", strings.Repeat("x", int(must(spareSpace(int(work.Fd()))))+100_000))
	check(os.Remove(p.source.path("removed")))
	p.start()
	p.finish()
	p.requireEqual()
}
