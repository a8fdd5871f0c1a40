package health

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/testutil"
)

// startSleeper starts a process with a unique name.
func startSleeper(t *testing.T) (cmd *exec.Cmd, name string) {
	t.Helper()
	sleep, err := exec.LookPath("sleep")
	if err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(sleep)
	if err != nil {
		t.Fatal(err)
	}
	name = fmt.Sprintf("hp%d", os.Getpid()) + strconv.Itoa(int(time.Now().UnixNano()%10000))
	path := filepath.Join(t.TempDir(), "sleep-"+name)
	if err := os.WriteFile(path, b, 0o700); err != nil {
		t.Fatal(err)
	}
	cmd = exec.Command(path, "600")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	return cmd, filepath.Base(path) // The name is long enough to be truncated by the kernel.
}

func TestProcess(t *testing.T) {
	cmd, name := startSleeper(t)
	pid := cmd.Process.Pid
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "pid")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	pidFile := file(fmt.Sprintf("%d\n", pid))
	byFile, byName := Spec{Kind: KindProcess, PIDFile: pidFile}, Spec{Kind: KindProcess, Process: name}
	testutil.Eventually(t, "the exec of the child", func() bool { return runCheck(t, byName).Outcome == Pass })

	expect(t, runCheck(t, byFile), Pass, fmt.Sprintf("process %d", pid))
	expect(t, runCheck(t, byName), Pass, fmt.Sprintf("process %d", pid))
	expect(t, runCheck(t, Spec{Kind: KindProcess, PIDFile: pidFile, Process: name}), Pass, "")
	expect(t, runCheck(t, Spec{Kind: KindProcess, PIDFile: pidFile, Process: "java"}), Fail, "expected")
	expect(t, runCheck(t, Spec{Kind: KindProcess, PIDFile: pidFile + ".none"}), Fail, "does not exist")
	expect(t, runCheck(t, Spec{Kind: KindProcess, PIDFile: file("")}), Fail, "not a process ID")
	if r := runCheck(t, Spec{Kind: KindProcess, PIDFile: file("hunter2")}); strings.Contains(r.Detail, "hunter2") {
		t.Errorf("a pid file may be a link to a secret: %s", r.Detail)
	}
	expect(t, runCheck(t, Spec{Kind: KindProcess, PIDFile: file("-1")}), Fail, "not a process ID")
	expect(t, runCheck(t, Spec{Kind: KindProcess, PIDFile: t.TempDir()}), Skip, "failed to read the PID file")
	expect(t, runCheck(t, Spec{Kind: KindProcess, Process: "no-such-process"}), Fail, "no process")
	// A scan that times out, as on a busy machine, must not report the process as gone.
	expect(t, runCheck(t, Spec{Kind: KindProcess, Process: "no-such-process", Timeout: 1}), Skip, "timed out")

	if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the stop", func() bool { return runCheck(t, byFile).Outcome == Warn })
	expect(t, runCheck(t, byName), Warn, "stopped")

	if err := cmd.Process.Kill(); err != nil { // The process is not reaped yet and becomes a zombie.
		t.Fatal(err)
	}
	testutil.Eventually(t, "the zombie", func() bool { return runCheck(t, byFile).Outcome == Fail })
	expect(t, runCheck(t, byFile), Fail, "zombie")
	expect(t, runCheck(t, byName), Fail, "zombie")
	cmd.Wait()
	expect(t, runCheck(t, byFile), Fail, "does not exist")
	expect(t, runCheck(t, byName), Fail, "no process")
}

// The kernel shows a process as a zombie when its main thread has exited, even if other threads are running.
func TestZombieWithRunningThreadPasses(t *testing.T) {
	if a := classifyProcessState(7, proc.Stat{State: 'Z', Threads: 2}); a.Outcome != Pass {
		t.Errorf("%+v", a)
	}
}
