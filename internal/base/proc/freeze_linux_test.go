//go:build integration

package proc

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"hacluster/internal/base/clock"
)

// frozenShell freezes a shell that forks all the time.
func frozenShell(t *testing.T) (f Freezer, since time.Time) {
	t.Helper()
	dir, err := NewCgroup(fmt.Sprint("test-", time.Now().UnixNano()))
	if err != nil {
		t.Skip("needs cgroups that can be made: ", err)
	}
	cmd := exec.Command("sh", "-c", "read go; echo; while :; do sleep 0.001; done")
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		for left := 1; left > 0; time.Sleep(time.Millisecond) {
			left, _ = killCgroupProcesses(dir)
		}
		if err := RemoveCgroup(dir); err != nil {
			t.Error(err)
		}
	})
	if err := writeCgroupFile(dir, "cgroup.procs", strconv.Itoa(cmd.Process.Pid)); err != nil {
		t.Fatal(err)
	}
	in.Close()
	out.Read(make([]byte, 1))
	f, since = FreezerOf(dir), clock.Now()
	if err := f.Freeze(t.Context(), since); err != nil {
		t.Fatal(err)
	}
	return f, since
}

func TestThawFailsAfterDeadline(t *testing.T) {
	f, since := frozenShell(t)
	if err := f.Thaw(t.Context(), since); !errors.Is(err, ErrThawTooLate) {
		t.Errorf("thaw after the deadline: %v", err)
	}
	if err := f.Freeze(t.Context(), since.Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	if got, confirmed, err := f.State(); !got.Equal(since) || !confirmed {
		t.Fatalf("frozen since %v, want %v; confirmed %t, %v", got, since, confirmed, err)
	}
	if err := f.Thaw(t.Context(), since.Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	if got, _, err := f.State(); !got.IsZero() || err != nil {
		t.Errorf("after the thaw: frozen since %v, %v", got, err)
	}
}

// An agent may be paused after it has checked its lease for a thaw. The supervisor must then kill the service.
func TestFreezeFailsDuringThaw(t *testing.T) {
	f, since := frozenShell(t)
	unlock, err := f.lock(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if err := f.Freeze(ctx, since); err == nil {
		t.Error("the freeze was confirmed")
	}
}
