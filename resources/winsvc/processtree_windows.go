package winsvc

import (
	"context"
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/windows"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
)

// processTree holds handles to a process and its descendants, by PID. The handles keep Windows from reusing
// the PIDs.
type processTree map[uint32]windows.Handle

// openProcessTree returns a tree that contains only the given process. The tree is empty if the process is
// gone.
func openProcessTree(pid uint32) (processTree, error) {
	f := processTree{}
	if pid == 0 {
		return f, nil
	}
	if _, err := f.add(pid); err != nil {
		return nil, err
	}
	return f, nil
}

func (t processTree) add(pid uint32) (windows.Handle, error) {
	h, err := windows.OpenProcess(windows.PROCESS_TERMINATE|windows.PROCESS_QUERY_LIMITED_INFORMATION|windows.SYNCHRONIZE,
		false, pid)
	if errors.Is(err, windows.ERROR_INVALID_PARAMETER) { // The process is gone.
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("opening process %d: %w", pid, err)
	}
	t[pid] = h
	return h, nil
}

func (t processTree) close() {
	for _, h := range t {
		windows.CloseHandle(h)
	}
}

// kill terminates the processes in the tree and all their descendants, including those that start meanwhile.
func (t processTree) kill() error {
	for next := t; len(next) > 0; {
		for pid, h := range next {
			if err := proc.Terminate(h); err != nil {
				return fmt.Errorf("killing process %d: %w", pid, err)
			}
		}
		var err error
		if next, err = t.addChildren(); err != nil {
			return err
		}
	}
	return nil
}

// addChildren adds the children of the processes in the tree, and returns the new entries.
func (t processTree) addChildren() (processTree, error) {
	list, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPPROCESS, 0)
	if err != nil {
		return nil, fmt.Errorf("listing processes: %w", err)
	}
	defer windows.CloseHandle(list)
	found := processTree{}
	p := windows.ProcessEntry32{Size: uint32(unsafe.Sizeof(windows.ProcessEntry32{}))}
	for err = windows.Process32First(list, &p); err == nil; err = windows.Process32Next(list, &p) {
		parent, ours := t[p.ParentProcessID]
		if _, known := t[p.ProcessID]; !ours || known {
			continue
		}
		h, err := t.addChild(p.ProcessID, parent)
		if err != nil {
			return nil, err
		}
		if h != 0 {
			found[p.ProcessID] = h
		}
	}
	if !errors.Is(err, windows.ERROR_NO_MORE_FILES) {
		return nil, fmt.Errorf("listing processes: %w", err)
	}
	return found, nil
}

// addChild adds a process whose parent PID matches parent. It returns 0 if the process is gone or is older
// than parent. An older process had another parent whose PID was reused, and may be a protected system
// process.
func (t processTree) addChild(pid uint32, parent windows.Handle) (windows.Handle, error) {
	h, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION, false, pid)
	if errors.Is(err, windows.ERROR_INVALID_PARAMETER) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("opening process %d: %w", pid, err)
	}
	defer windows.CloseHandle(h) // The handle prevents reuse of the PID until add has opened its own.
	if older, err := startedBefore(h, parent); err != nil || older {
		return 0, err
	}
	return t.add(pid)
}

// wait waits until all processes in the tree have exited.
func (t processTree) wait(ctx context.Context) error {
	for pid, h := range t {
		for !proc.HasExited(h) {
			if !clock.Sleep(ctx, pollInterval/4) {
				return fmt.Errorf("process %d: %w", pid, proc.ErrStillRunning)
			}
		}
	}
	return nil
}

func startedBefore(a, b windows.Handle) (bool, error) {
	first, err := proc.CreationTime(a)
	second, err2 := proc.CreationTime(b)
	return first < second, errors.Join(err, err2)
}
