package health

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"unsafe"

	"golang.org/x/sys/windows"
)

// newProcessCheck returns a check that passes if the process exists.
func newProcessCheck(s Spec, _ UnitStateFunc) CheckFunc {
	if s.PIDFile == "" {
		return func(context.Context) Observation { return checkProgramName(s.Process) }
	}
	return func(context.Context) Observation { return checkPIDFile(s.PIDFile, s.Process) }
}

// checkPIDFile checks the process in the PID file at path. If want is set, the program must have that name,
// which protects against a reused PID.
func checkPIDFile(path, want string) Observation {
	pid, failure := readPID(path)
	if pid == 0 {
		return failure
	}
	p, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION|windows.SYNCHRONIZE, false, uint32(pid))
	if errors.Is(err, windows.ERROR_INVALID_PARAMETER) {
		return observef(Fail, "process %d does not exist", pid)
	}
	if err != nil {
		return observef(Skip, "failed to inspect process %d: %v", pid, err)
	}
	defer windows.CloseHandle(p)
	// A process that has exited can still be opened while any handle to it exists.
	if ended, err := windows.WaitForSingleObject(p, 0); err != nil || ended == windows.WAIT_OBJECT_0 {
		return observef(Fail, "process %d has exited", pid)
	}
	var path16 [1024]uint16
	n := uint32(len(path16))
	if err := windows.QueryFullProcessImageName(p, 0, &path16[0], &n); err != nil {
		return observef(Skip, "failed to inspect process %d: %v", pid, err)
	}
	name := filepath.Base(windows.UTF16ToString(path16[:n]))
	if want != "" && !matchesProgramName(name, want) {
		return observef(Fail, "process %d is named %q, expected %q", pid, name, want)
	}
	return observef(Pass, "process %d (%s) is running", pid, name)
}

// checkProgramName passes if any process runs the given program.
func checkProgramName(want string) Observation {
	list, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPPROCESS, 0)
	if err != nil {
		return observef(Skip, "failed to list processes: %v", err)
	}
	defer windows.CloseHandle(list)
	p := windows.ProcessEntry32{Size: uint32(unsafe.Sizeof(windows.ProcessEntry32{}))}
	for err = windows.Process32First(list, &p); err == nil; err = windows.Process32Next(list, &p) {
		if name := windows.UTF16ToString(p.ExeFile[:]); matchesProgramName(name, want) {
			return observef(Pass, "process %d (%s) is running", p.ProcessID, name)
		}
	}
	if !errors.Is(err, windows.ERROR_NO_MORE_FILES) {
		return observef(Skip, "failed to list processes: %v", err)
	}
	return observef(Fail, "no process named %q is running", want)
}

// matchesProgramName compares program names as Windows does: case is ignored and ".exe" is optional.
func matchesProgramName(actual, want string) bool {
	return strings.EqualFold(actual, want) || strings.EqualFold(actual, want+".exe")
}
