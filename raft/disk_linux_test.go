//go:build integration

package raft

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/testutil"
)

// tinyDisk mounts a 512 KiB file system and returns its directory.
func tinyDisk(t *testing.T) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount a small file system")
	}
	dir := t.TempDir()
	if err := unix.Mount("had-raft", dir, "tmpfs", 0, "size=512k"); err != nil {
		t.Skip("needs leave to mount: ", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return dir
}

var diskFaults = map[string]func(*testutil.Disk) (repair func()){
	"read-only": (*testutil.Disk).RefuseWrites,
	"full":      (*testutil.Disk).Fill,
	"I/O error": (*testutil.Disk).FailIO,
}

// S4: a leader whose disk fails is replaced, acknowledges nothing, and catches up when the disk works again.
func TestNodeStallsUntilDiskWorks(t *testing.T) {
	for name, inject := range diskFaults {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			disk := testutil.MountDisk(t, dir)
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				n1 := c.add("n1")
				n1.dir = dir
				c.must(Bootstrap(dir, "n1"))
				c.must(n1.start(true))
				for _, name := range []string{"n2", "n3"} {
					c.must(c.add(name).start(true))
					c.must(c.leader().raft.AddVoter(t.Context(), name))
				}
				n1.propose("before")

				repair := inject(disk)
				go n1.raft.Propose(t.Context(), eventProposal(strings.Repeat("x", 1<<20)))
				c.waitUntil("the write fails", func() bool { return n1.raft.DiskError() != nil })
				next := c.leader()
				next.propose("during")
				c.waitForKnownLeader(next)

				time.Sleep(time.Minute)
				goroutines := runtime.NumGoroutine()
				time.Sleep(4 * time.Minute)
				if more := runtime.NumGoroutine() - goroutines; more > 10 {
					t.Errorf("%d requests have accumulated", more)
				}
				if n1.raft.IsLeader() || n1.raft.Err() != nil || next.raft.StoredIndex("n1") != 0 {
					t.Errorf("leads: %v, stopped: %v, acknowledged: %d", n1.raft.IsLeader(), n1.raft.Err(), next.raft.StoredIndex("n1"))
				}

				next.stop()
				survivor := c.follower(n1)
				term := survivor.raft.Term()
				time.Sleep(time.Minute)
				if survivor.raft.Term() != term || survivor.raft.IsLeader() {
					t.Error("the node with the failed disk has granted a vote")
				}

				repair()
				survivor.propose("after")
				c.waitForEvent("after")
				n1.stop()
				disk.DropCache(filepath.Join(dir, StoreFile))
				stored, err := ReadDiskState(dir)
				c.must(err)
				for _, text := range []string{"before", "during", "after"} {
					if !hasEvent(stored.State, text) {
						t.Errorf("the disk lacks the event %q", text)
					}
				}
			})
		})
	}
}

// S4: after a failed fsync, nothing in the old file counts, and the store stays locked.
func TestStoreIsCopiedAfterFailedSync(t *testing.T) {
	dir := t.TempDir()
	disk, path := testutil.MountDisk(t, dir), filepath.Join(dir, StoreFile)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(copyFile(newPopulatedStore(t), path))
	s := mustOpen(t, path, false)
	want := readContents(t, s)

	repair := disk.FailIO()
	if err := s.StoreLogs(makeEntries(37, 40, 2)); !errors.Is(err, syscall.EIO) {
		t.Fatalf("got %v, want an I/O error", err)
	}
	repair()
	old, err := os.ReadFile(path)
	must(err)
	must(overwriteFile(path, bytes.ReplaceAll(old, []byte("entry 9 "), []byte("damaged!"))))

	want.Term = 3
	must(s.SetUint64([]byte("CurrentTerm"), want.Term))
	if _, err := openReadOnly(path); !errors.Is(err, ErrInUse) {
		t.Errorf("opening the store a second time: %v", err)
	}
	must(s.Close())

	disk.DropCache(path)
	s = mustOpen(t, path, false)
	defer s.Close()
	if got := readContents(t, s); !reflect.DeepEqual(got, want) {
		t.Errorf("got entries %d-%d and term %d", got.First, got.Last, got.Term)
	}
}

// fillDisk creates a file that leaves only a few pages free, and returns its size.
func fillDisk(t *testing.T, path string) int {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	n, chunk := 0, make([]byte, 4096)
	for {
		w, err := f.Write(chunk)
		n += w
		if err != nil {
			break
		}
	}
	n = max(0, n-6*4096)
	if err := f.Truncate(int64(n)); err != nil {
		t.Fatal(err)
	}
	return n
}

// L1: the cluster keeps committing when another program fills the disk, until the reserve is used up.
func TestReserveAllowsWritesOnFullDisk(t *testing.T) {
	dir := tinyDisk(t)
	s, err := openStore(filepath.Join(dir, StoreFile), true, func(error) {})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := os.WriteFile(filepath.Join(dir, reserveFile), make([]byte, 256<<10), 0o600); err != nil {
		t.Fatal(err)
	}
	fillDisk(t, filepath.Join(dir, "ballast"))
	for i := range uint64(200) {
		entry := []*hraft.Log{{Index: i + 1, Term: 1, Data: make([]byte, 500)}}
		if err := s.StoreLogs(entry); err != nil {
			t.Fatalf("entry %d: %v", i+1, err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, reserveFile)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the disk was not full: %v", err)
	}
}

// If the server stops while a vote cannot be written, the library must neither act on the vote nor crash.
func TestFailedVoteWriteStopsCaller(t *testing.T) {
	dir := tinyDisk(t)
	faults := make(chan error, 100)
	s, err := openStore(filepath.Join(dir, StoreFile), true, func(err error) { faults <- err })
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	stopping := make(chan struct{})
	s.stopping, s.onDiskChange = stopping, func(error) { close(stopping) }
	s.live.Store(true)
	fillDisk(t, filepath.Join(dir, "ballast"))
	done, went := make(chan struct{}), make(chan int, 1)
	go func() {
		defer close(done)
		for i := range 10000 { // The values grow until the disk is full.
			if err := s.Set([]byte("LastVoteCand"), make([]byte, i*64)); err != nil {
				panic(err)
			}
		}
		went <- 1
	}()
	<-done
	select {
	case err := <-faults:
		if !errors.Is(err, ErrStorage) || !strings.Contains(err.Error(), "disk is full") {
			t.Error(err)
		}
	default:
		t.Error("no fault was reported")
	}
	if len(went) > 0 {
		t.Error("the caller went on")
	}
}

func TestCheckWritable(t *testing.T) {
	dir := tinyDisk(t)
	left := fillDisk(t, filepath.Join(dir, "ballast"))
	if err := CheckWritable(dir); !errors.Is(err, ErrStorage) || !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a full disk (%d bytes of ballast): %v", left, err)
	}
	if err := os.Remove(filepath.Join(dir, "ballast")); err != nil {
		t.Fatal(err)
	}
	if err := CheckWritable(dir); err != nil {
		t.Errorf("a disk with room: %v", err)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, ".writable-*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	if err := CheckWritable(filepath.Join(dir, "no")); !errors.Is(err, ErrStorage) {
		t.Errorf("no such directory: %v", err)
	}
}

// Every write that a process has confirmed survives when the process is killed at an arbitrary point.
func TestKilledWriterLosesNothing(t *testing.T) { // S4
	if path := os.Getenv("HAD_RAFT_WRITER"); path != "" {
		writeForever(t, path)
		return
	}
	path := filepath.Join(t.TempDir(), StoreFile)
	if err := mustOpen(t, path, true).Close(); err != nil {
		t.Fatal(err)
	}
	for round := range 12 {
		cmd := exec.Command(os.Args[0], "-test.run=^TestKilledWriterLosesNothing$", "-test.v=false")
		cmd.Env = append(os.Environ(), "HAD_RAFT_WRITER="+path)
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		confirmed, lines := uint64(0), bufio.NewScanner(out)
		for n := 0; lines.Scan(); n++ {
			if i, err := strconv.ParseUint(lines.Text(), 10, 64); err == nil {
				confirmed = i
			}
			if n == 5+round*7 {
				time.AfterFunc(time.Duration(round*137)*time.Microsecond, func() { cmd.Process.Kill() })
			}
		}
		io.Copy(io.Discard, out)
		cmd.Wait() // The error only reports the kill.
		s := mustOpen(t, path, false)
		got := readContents(t, s)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if confirmed == 0 || got.Last < confirmed || got.Term < confirmed-1 {
			t.Fatalf("round %d: %d was confirmed, the log ends at %d, term %d", round, confirmed, got.Last, got.Term)
		}
	}
}

func writeForever(t *testing.T, path string) {
	s := mustOpen(t, path, false)
	for i := s.last.Load() + 1; ; i++ {
		if err := errors.Join(s.StoreLogs([]*hraft.Log{{Index: i, Term: i, Data: make([]byte, 300)}}),
			s.SetUint64([]byte("CurrentTerm"), i)); err != nil {
			t.Fatal(err)
		}
		if i%50 == 0 {
			if err := s.DeleteRange(1, i-20); err != nil {
				t.Fatal(err)
			}
		}
		fmt.Println(i)
	}
}
