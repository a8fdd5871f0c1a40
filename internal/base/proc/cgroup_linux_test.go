package proc

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// startInLockedCgroup starts a process and creates a fake cgroup that lists it. A FIFO without a reader stands for a
// cgroup.kill that waits for the kernel's cgroup lock.
func startInLockedCgroup(t *testing.T, dir string) (service *exec.Cmd, killFile string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	killFile = filepath.Join(dir, "cgroup.kill")
	if err := unix.Mkfifo(killFile, 0o600); err != nil {
		t.Fatal(err)
	}
	service = exec.CommandContext(t.Context(), "sleep", "20")
	if err := service.Start(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(service.Process.Pid)), 0o600); err != nil {
		t.Fatal(err)
	}
	return service, killFile
}

func TestKillDoesNotWaitForCgroupLock(t *testing.T) {
	dir := t.TempDir()
	service, killFile := startInLockedCgroup(t, dir)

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

func TestContainerKillDoesNotWaitForCgroupLock(t *testing.T) {
	defer func(mounts []string) { ServiceMounts = mounts }(ServiceMounts)
	ServiceMounts = []string{t.TempDir()}
	const slice = Slice("hadtest.slice")
	dir := filepath.Join(ServiceMounts[0], SystemdCgroup(), string(slice))
	first, firstKillFile := startInLockedCgroup(t, filepath.Join(dir, "docker-1.scope"))
	second, secondKillFile := startInLockedCgroup(t, filepath.Join(dir, "docker-2.scope"))

	// The scope of this process must survive. It also keeps Close from freezing a real slice.
	own := filepath.Join(dir, "own.scope")
	if err := os.Mkdir(own, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(own, "cgroup.procs"), []byte(strconv.Itoa(os.Getpid())), 0o600); err != nil {
		t.Fatal(err)
	}

	result := make(chan error, 1)
	go func() { result <- slice.Close() }()
	for _, container := range []*exec.Cmd{first, second} {
		if container.Wait() == nil {
			t.Error("a container kept running while cgroup.kill was blocked")
		}
	}

	for _, killFile := range []string{firstKillFile, secondKillFile} {
		reader, err := os.OpenFile(killFile, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
	}
	if err := <-result; err != nil {
		t.Error(err)
	}
}
