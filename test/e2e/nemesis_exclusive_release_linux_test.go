//go:build release

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The run log must show when the process executed, omit a pause, and continue while the process ignores
// SIGTERM.
func TestExclusiveServiceWritesRunLog(t *testing.T) {
	bin, dir := t.TempDir(), t.TempDir()
	if out, err := exec.Command("go", "build", "-o", bin+"/",
		"hacluster/test/cmd/nemesis").CombinedOutput(); err != nil {
		t.Skipf("needs the go tool: %v: %s", err, out)
	}
	cmd := exec.Command(filepath.Join(bin, "nemesis"), "exclusive", dir)
	cmd.Env = append(os.Environ(), "HAD_NODE=n1", "HAD_EPOCH=4")
	started := monotonicNow()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill()
	until := func(what string, ok func(list []runInterval) bool) []runInterval {
		t.Helper()
		for end := time.Now().Add(20 * time.Second); ; time.Sleep(5 * time.Millisecond) {
			list, err := readRunIntervals(dir, started)
			if err != nil {
				t.Fatal(err)
			}
			if ok(list) {
				return list
			}
			if time.Now().After(end) {
				t.Fatalf("%s: %+v", what, list)
			}
		}
	}
	until("it begins", func(list []runInterval) bool { return len(list) > 0 })
	stop := monotonicNow()
	if err := cmd.Process.Signal(unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	time.Sleep(4 * pauseThreshold)
	if err := cmd.Process.Signal(unix.SIGCONT); err != nil {
		t.Fatal(err)
	}
	list := until("it goes on", func(list []runInterval) bool {
		return slices.ContainsFunc(list, func(s runInterval) bool { return s.from > stop+3*pauseThreshold })
	})
	if s := list[0]; s.node != "n1" || s.pid != cmd.Process.Pid {
		t.Errorf("%+v", s)
	}
	for _, s := range list {
		if s.from < stop+2*pauseThreshold && s.to > stop+3*pauseThreshold {
			t.Errorf("it says that it ran while it was stopped: %+v", list)
		}
	}
	refuse := filepath.Join(dir, "refuse-n1")
	if err := os.WriteFile(refuse, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Process.Signal(unix.SIGTERM); err != nil {
		t.Fatal(err)
	}
	last := monotonicNow()
	until("it refuses", func(list []runInterval) bool { return list[len(list)-1].to > last+10*runLogInterval })
	if err := os.Remove(refuse); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Process.Signal(unix.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}
