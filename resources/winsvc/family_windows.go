package winsvc

import (
	"context"
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/windows"

	"hacluster/internal/clock"
	"hacluster/internal/proc"
)

// family is a process and those that it has started. The handles keep Windows from using their ids again.
type family map[uint32]windows.Handle

// open returns the family of a process; it is empty when the process has ended.
func open(pid uint32) (family, error) {
	f := family{}
	if pid == 0 {
		return f, nil
	}
	if _, err := f.add(pid); err != nil {
		return nil, err
	}
	return f, nil
}

func (f family) add(pid uint32) (windows.Handle, error) {
	h, err := windows.OpenProcess(windows.PROCESS_TERMINATE|windows.PROCESS_QUERY_LIMITED_INFORMATION|windows.SYNCHRONIZE,
		false, pid)
	if errors.Is(err, windows.ERROR_INVALID_PARAMETER) { // it has ended
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("opening process %d: %w", pid, err)
	}
	f[pid] = h
	return h, nil
}

func (f family) close() {
	for _, h := range f {
		windows.CloseHandle(h)
	}
}

// kill ends all processes, and what they start meanwhile.
func (f family) kill() error {
	for next := f; len(next) > 0; {
		for pid, h := range next {
			if err := windows.TerminateProcess(h, 1); err != nil && !ended(h) {
				return fmt.Errorf("killing process %d: %w", pid, err)
			}
		}
		var err error
		if next, err = f.children(); err != nil {
			return err
		}
	}
	return nil
}

// children finds processes that members of the family have started, and adds them.
func (f family) children() (family, error) {
	list, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPPROCESS, 0)
	if err != nil {
		return nil, fmt.Errorf("listing processes: %w", err)
	}
	defer windows.CloseHandle(list)
	found := family{}
	p := windows.ProcessEntry32{Size: uint32(unsafe.Sizeof(windows.ProcessEntry32{}))}
	for err = windows.Process32First(list, &p); err == nil; err = windows.Process32Next(list, &p) {
		parent, ours := f[p.ParentProcessID]
		if _, known := f[p.ProcessID]; !ours || known {
			continue
		}
		h, err := f.child(p.ProcessID, parent)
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

// child adds a process that names this parent. An older one had another parent, whose id was used again: it may be one
// of the system, which nobody can end. It returns 0 for that one, and for one that has ended.
func (f family) child(pid uint32, parent windows.Handle) (windows.Handle, error) {
	h, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION, false, pid)
	if errors.Is(err, windows.ERROR_INVALID_PARAMETER) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("opening process %d: %w", pid, err)
	}
	defer windows.CloseHandle(h) // not before add: the id must stay that of this process
	if older, err := startedBefore(h, parent); err != nil || older {
		return 0, err
	}
	return f.add(pid)
}

// wait waits until all processes have ended.
func (f family) wait(ctx context.Context) error {
	for pid, h := range f {
		for !ended(h) {
			if !clock.Sleep(ctx, stateWait/4) {
				return fmt.Errorf("process %d: %w", pid, proc.ErrStillRunning)
			}
		}
	}
	return nil
}

func ended(h windows.Handle) bool {
	event, err := windows.WaitForSingleObject(h, 0)
	return err == nil && event == windows.WAIT_OBJECT_0
}

func startedBefore(a, b windows.Handle) (bool, error) {
	first, err := proc.CreationTime(a)
	second, err2 := proc.CreationTime(b)
	return first < second, errors.Join(err, err2)
}
