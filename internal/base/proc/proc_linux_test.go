package proc

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/prometheus/procfs"
)

// checkStatWithName reads a fake /proc/5/stat. The process chooses its name, which must not affect the other fields.
func checkStatWithName(t *testing.T, name string) {
	t.Helper()
	dir := t.TempDir()
	line := "5 (" + name + ") S 1 6 7 0 -1 0 0 0 0 0 0 0 0 0 20 0 3 0 4242" + strings.Repeat(" 0", 30) + "\n"
	if err := os.CopyFS(dir, fstest.MapFS{"5/stat": {Data: []byte(line)}}); err != nil {
		t.Fatal(err)
	}
	fake, err := procfs.NewFS(dir)
	if err != nil {
		t.Fatal(err)
	}
	p, err := fake.Proc(5)
	if err != nil {
		t.Fatal(err)
	}
	want := Stat{PID: 5, Name: name, State: 'S', Parent: 1, Session: 7, Threads: 3, Start: 4242}
	if got, err := statOf(p); err != nil || got != want {
		t.Fatalf("got %+v, %v, want %+v", got, err, want)
	}
}

func FuzzStat(f *testing.F) {
	for _, name := range []string{"java", "a) b) R", ")(", "a\nb", ""} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) { checkStatWithName(t, name[:min(len(name), MaxNameLength)]) })
}

func TestStatWithHostileName(t *testing.T) { checkStatWithName(t, "a) Z 1 (b) R") }

// Any other error would make a successful kill look like a failed one.
func TestExitDuringReadStatIsErrNotExist(t *testing.T) {
	for range 50 {
		cmd := exec.Command("true")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		var reaper sync.WaitGroup
		reaper.Go(func() { _ = cmd.Wait() })
		var err error
		for err == nil {
			_, err = ReadStat(cmd.Process.Pid)
		}
		reaper.Wait()
		if !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("got %v, want fs.ErrNotExist", err)
		}
	}
}

func TestSlicePath(t *testing.T) {
	for in, want := range map[string]string{
		"system.slice": "/system.slice", "-.slice": "/", "a-b-c.slice": "/a.slice/a-b.slice/a-b-c.slice",
	} {
		if got := slicePath(in); got != want {
			t.Errorf("%s: got %s, want %s", in, got, want)
		}
	}
}
