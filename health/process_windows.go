package health

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"unsafe"

	"golang.org/x/sys/windows"
)

// newProcessCheck builds a probe that asks Windows whether a process exists.
func newProcessCheck(s Spec, _ UnitStateFunc) CheckFunc {
	if s.PIDFile == "" {
		return func(context.Context) Observation { return checkProgramName(s.Process) }
	}
	return func(context.Context) Observation { return checkPIDFile(s.PIDFile, s.Process) }
}

// checkPIDFile checks the process that the file names. If a name is configured, another process with a reused id does not
// pass.
func checkPIDFile(path, want string) Observation {
	pid, failure := readPID(path)
	if pid == 0 {
		return failure
	}
	p, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION|windows.SYNCHRONIZE, false, uint32(pid))
	if errors.Is(err, windows.ERROR_INVALID_PARAMETER) {
		return observef(Fail, "process %d is gone", pid)
	}
	if err != nil {
		return observef(Skip, "looking at process %d: %v", pid, err)
	}
	defer windows.CloseHandle(p)
	// A process that has ended stays there for as long as somebody has a handle.
	if ended, err := windows.WaitForSingleObject(p, 0); err != nil || ended == windows.WAIT_OBJECT_0 {
		return observef(Fail, "process %d has ended", pid)
	}
	var path16 [1024]uint16
	n := uint32(len(path16))
	if err := windows.QueryFullProcessImageName(p, 0, &path16[0], &n); err != nil {
		return observef(Skip, "looking at process %d: %v", pid, err)
	}
	name := filepath.Base(windows.UTF16ToString(path16[:n]))
	if want != "" && !matchesProgramName(name, want) {
		return observef(Fail, "process %d is %q and not %q", pid, name, want)
	}
	return observef(Pass, "process %d (%s) lives", pid, name)
}

// checkProgramName looks for any process of that program.
func checkProgramName(want string) Observation {
	list, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPPROCESS, 0)
	if err != nil {
		return observef(Skip, "listing processes: %v", err)
	}
	defer windows.CloseHandle(list)
	p := windows.ProcessEntry32{Size: uint32(unsafe.Sizeof(windows.ProcessEntry32{}))}
	for err = windows.Process32First(list, &p); err == nil; err = windows.Process32Next(list, &p) {
		if name := windows.UTF16ToString(p.ExeFile[:]); matchesProgramName(name, want) {
			return observef(Pass, "process %d (%s) lives", p.ProcessID, name)
		}
	}
	if !errors.Is(err, windows.ERROR_NO_MORE_FILES) {
		return observef(Skip, "listing processes: %v", err)
	}
	return observef(Fail, "no process %q", want)
}

// matchesProgramName compares names of programs as Windows does: without regard to case, and ".exe" may be left out.
func matchesProgramName(actual, want string) bool {
	return strings.EqualFold(actual, want) || strings.EqualFold(actual, want+".exe")
}
