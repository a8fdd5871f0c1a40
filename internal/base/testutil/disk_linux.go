package testutil

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// Disk is a small ext4 file system on a loop device. Its faults also affect the files that are already open.
type Disk struct {
	t           testing.TB
	dir, device string
}

// MountDisk mounts a new Disk of 16 MiB on dir until the test ends.
func MountDisk(t testing.TB, dir string) *Disk {
	t.Helper()
	if unix.Access("/dev/loop-control", unix.W_OK) != nil {
		t.Skip("needs root and loop devices")
	}
	d := &Disk{t: t, dir: dir}

	// An image in memory keeps the speed of the machine's own disk out of the test.
	imageDir, err := os.MkdirTemp("/dev/shm", "had-disk-")
	d.must(err)
	defer os.RemoveAll(imageDir) // The loop device keeps the image open.
	image := filepath.Join(imageDir, "disk")

	// With a journal, the file system would stay read-only after an I/O error until it is mounted again.
	d.run("mkfs.ext4", "-q", "-b", "4096", "-O", "^has_journal", "-E", "lazy_itable_init=0", image, "16M")
	d.run("mount", "-o", "loop,errors=continue", image, dir)
	t.Cleanup(func() { d.must(unix.Unmount(dir, unix.MNT_DETACH)) })
	d.device = d.run("findmnt", "-n", "-o", "SOURCE", dir)
	return d
}

// RefuseWrites makes all files and directories immutable. Linux does not let a user remount a file system read-only
// while files are open for writing.
func (d *Disk) RefuseWrites() (repair func()) {
	chattr := func(flag string) { // A temporary file may disappear during the walk.
		EventuallySucceeds(d.t, "chattr succeeds", func() error { return exec.Command("chattr", "-R", flag, d.dir).Run() })
	}
	chattr("+i")
	return func() { chattr("-i") }
}

// Fill uses up the free space.
func (d *Disk) Fill() (repair func()) {
	f, err := os.Create(filepath.Join(d.dir, "filler"))
	d.must(err)
	for block := make([]byte, 4096); err == nil; {
		_, err = f.Write(block)
	}
	if !errors.Is(err, unix.ENOSPC) {
		d.t.Fatal(err)
	}
	d.must(f.Close())
	return func() { d.must(os.Remove(f.Name())) }
}

// FailIO makes the device fail all reads and writes. A write to the page cache still succeeds, and its fsync fails.
func (d *Disk) FailIO() (repair func()) {
	d.run("sync", "-f", d.dir)
	d.limitSize(4096)
	return func() { d.limitSize(0) }
}

// DropCache removes a file from the page cache, so that the next read shows what the device has stored.
func (d *Disk) DropCache(path string) {
	f, err := os.Open(path)
	d.must(err)
	d.must(errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()))
}

func (d *Disk) limitSize(bytes uint64) {
	f, err := os.Open(d.device)
	d.must(err)
	defer f.Close()
	status, err := unix.IoctlLoopGetStatus64(int(f.Fd()))
	d.must(err)
	status.Sizelimit = bytes
	d.must(unix.IoctlLoopSetStatus64(int(f.Fd()), status))
}

func (d *Disk) run(program string, args ...string) string {
	d.t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		d.t.Fatalf("%s: %v: %s", program, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (d *Disk) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}
