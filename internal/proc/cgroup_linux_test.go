package proc

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// A FIFO without a reader stands for a cgroup.kill that waits for the kernel's cgroup lock.
func TestKillDoesNotWaitForCgroupLock(t *testing.T) {
	dir := t.TempDir()
	killFile := filepath.Join(dir, "cgroup.kill")
	if err := unix.Mkfifo(killFile, 0o600); err != nil {
		t.Fatal(err)
	}
	service := exec.CommandContext(t.Context(), "sleep", "20")
	if err := service.Start(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(service.Process.Pid)), 0o600); err != nil {
		t.Fatal(err)
	}

	result := make(chan error, 1)
	go func() {
		_, err := killCgroupProcesses(dir)
		result <- err
	}()
	if service.Wait() == nil {
		t.Error("the service kept running while cgroup.kill was blocked")
	}

	if written, err := os.ReadFile(killFile); string(written) != "1" {
		t.Errorf("cgroup.kill got %q, %v, want 1", written, err)
	}
	if err := <-result; err != nil {
		t.Error(err)
	}
}
