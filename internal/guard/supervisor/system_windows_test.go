package supervisor

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/windows"
)

// testLease is the lease duration of the fake agent. Processes start slowly under Wine.
const testLease = 2500 * time.Millisecond

// isolate gives the process no output. Wine may leave a frozen process behind, and go test waits for every
// process that has its output open.
func isolate(*testing.T, *exec.Cmd) {}

// passConn makes cmd inherit the connection.
func passConn(cmd *exec.Cmd, line messageConn) {
	h := line.(*pipe).handle
	_ = windows.SetHandleInformation(h, windows.HANDLE_FLAG_INHERIT, windows.HANDLE_FLAG_INHERIT)
	cmd.SysProcAttr = &syscall.SysProcAttr{AdditionalInheritedHandles: []syscall.Handle{syscall.Handle(h)}}
}

var ntdll = windows.NewLazySystemDLL("ntdll.dll")

func freeze(pid int) error { return call(ntdll.NewProc("NtSuspendProcess"), pid) }
func thaw(pid int) error   { return call(ntdll.NewProc("NtResumeProcess"), pid) }

func call(f *windows.LazyProc, pid int) error {
	h, err := windows.OpenProcess(windows.PROCESS_SUSPEND_RESUME, false, uint32(pid))
	if err != nil {
		return err
	}
	defer windows.CloseHandle(h)
	if status, _, _ := f.Call(uintptr(h)); status != 0 {
		return windows.NTStatus(status)
	}
	return nil
}

// kill waits until the process has exited and closed its files.
func kill(pid int) error {
	h, err := windows.OpenProcess(windows.PROCESS_TERMINATE|windows.SYNCHRONIZE, false, uint32(pid))
	if err != nil {
		return err
	}
	defer windows.CloseHandle(h)
	err = windows.TerminateProcess(h, 1)
	_ = thaw(pid) // Wine may not terminate a frozen process.
	_, _ = windows.WaitForSingleObject(h, 10_000)
	return err
}

func runsTestBinary(pid int) bool {
	h, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION, false, uint32(pid))
	if err != nil {
		return false
	}
	defer windows.CloseHandle(h)
	var path [1024]uint16
	n := uint32(len(path))
	err = windows.QueryFullProcessImageName(h, 0, &path[0], &n)
	self, err2 := os.Executable()
	return err == nil && err2 == nil && windows.UTF16ToString(path[:n]) == self
}

// connPair returns both ends of a new connection.
func connPair(t *testing.T) (local, remote messageConn) {
	t.Helper()
	n, h, err := newPipePair()
	if err != nil {
		t.Fatal(err)
	}
	f, err := newPipe(h)
	if err != nil {
		t.Fatal(err)
	}
	return n, f
}

// An ordinary user who could open the pipe would take the agent's end, and no agent could start.
func TestPipeDeniesOrdinaryUsers(t *testing.T) {
	local, remote := connPair(t)
	defer local.close()
	defer remote.close()
	sd, err := windows.GetSecurityInfo(local.(*pipe).handle, windows.SE_KERNEL_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		t.Fatal(err)
	}
	text := sd.String()
	if !strings.HasPrefix(text, "D:") || strings.Contains(text, ";WD)") || strings.Contains(text, ";AN)") {
		t.Errorf("the rights are %q", text)
	}
}
