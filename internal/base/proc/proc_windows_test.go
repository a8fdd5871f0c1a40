package proc

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"

	"hacluster/internal/base/clock"
)

// After the wall clock is set back, a start time in the future would make the service count as starting until
// the clock catches up.
func TestStartTimeIsNeverInFuture(t *testing.T) {
	p := ID{PID: os.Getpid(), Start: uint64(time.Now().Add(time.Hour).UnixNano())}
	if since := p.StartTime(); since.After(clock.Now()) {
		t.Errorf("it begins in %v", since.Sub(clock.Now()))
	}
}

// A process that is listed during its creation must already have its final ID. Otherwise it would later count
// as gone.
func TestIDIsValidDuringProcessCreation(t *testing.T) {
	began := uint64(time.Now().Add(-time.Second).UnixNano())
	for range 2 {
		ended := make(chan error, 1)
		go func() { ended <- exec.Command(os.Args[0], "-test.run=^$").Run() }()
		for running := true; running; {
			select {
			case err := <-ended:
				if err != nil {
					t.Fatal(err)
				}
				running = false
			default:
			}
			for _, pid := range childrenOf(t, os.Getpid()) {
				if p, err := Identify(pid); !errors.Is(err, syscall.ESRCH) && (err != nil || p.Start-began > uint64(time.Hour)) {
					t.Fatalf("%+v, %v", p, err)
				}
			}
		}
	}
}

func childrenOf(t *testing.T, parent int) (pids []int) {
	t.Helper()
	list, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPPROCESS, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer windows.CloseHandle(list)
	p := windows.ProcessEntry32{Size: uint32(unsafe.Sizeof(windows.ProcessEntry32{}))}
	for err = windows.Process32First(list, &p); err == nil; err = windows.Process32Next(list, &p) {
		if int(p.ParentProcessID) == parent {
			pids = append(pids, int(p.ProcessID))
		}
	}
	return pids
}

func TestEnvironmentLacksOnlyOwnVariables(t *testing.T) {
	t.Setenv("JAVA_HOME", `C:\Java`)
	t.Setenv("HAD_SUPERVISOR_LINE", "7")
	env := Environment()
	if !slices.Contains(env, `JAVA_HOME=C:\Java`) || slices.Contains(env, "HAD_SUPERVISOR_LINE=7") {
		t.Errorf("the environment is %q", env)
	}
}

// The agent and the supervisor kill the same processes when a lease expires.
func TestKillingExitingProcessSucceeds(t *testing.T) {
	cmd := exec.Command(os.Args[0])
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_SUSPENDED}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = errors.Join(cmd.Process.Kill(), cmd.Wait()) }()
	p, err := Identify(cmd.Process.Pid)
	for alive := true; alive && err == nil; {
		if err = p.Signal(syscall.SIGKILL); err == nil {
			alive, err = p.Alive()
		}
	}
	if err != nil {
		t.Error(err)
	}
}
