package proc

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/windows"

	"hacluster/internal/base/clock"
)

// ID identifies one process, even after Windows has reused its PID.
type ID struct {
	PID   int
	Start uint64 // in Unix nanoseconds, by the wall clock
}

// openProcess opens a process with the given access rights, plus the rights to query it and wait for it. The
// error is syscall.ESRCH if no process has the PID.
func openProcess(pid int, access uint32) (windows.Handle, ID, error) {
	h, err := windows.OpenProcess(access|windows.PROCESS_QUERY_LIMITED_INFORMATION|windows.SYNCHRONIZE, false, uint32(pid))
	if errors.Is(err, windows.ERROR_INVALID_PARAMETER) {
		return 0, ID{}, syscall.ESRCH
	}
	if err != nil {
		return 0, ID{}, fmt.Errorf("opening process %d: %w", pid, err)
	}
	start, err := CreationTime(h)
	if err != nil {
		windows.CloseHandle(h)
		return 0, ID{}, fmt.Errorf("process %d: %w", pid, err)
	}
	return h, ID{pid, start}, nil
}

// creationTimeout is far longer than Windows needs to create a process.
const creationTimeout = time.Second

// CreationTime returns the start time of a process in Unix nanoseconds. It waits for a plausible value,
// because a process that is still being created can report an arbitrary one (seen under Wine). With that
// value the process would later look like a different process, or older than its parent.
func CreationTime(h windows.Handle) (uint64, error) {
	for end := time.Now().Add(creationTimeout); ; time.Sleep(time.Millisecond) {
		var created, exited, kernel, user windows.Filetime
		if err := windows.GetProcessTimes(h, &created, &exited, &kernel, &user); err != nil {
			return 0, fmt.Errorf("reading the start time of a process: %w", err)
		}
		const in1970, in2339 = 11_644_473_600, 2 * 11_644_473_600 // seconds since 1601
		seconds := (uint64(created.HighDateTime)<<32 | uint64(created.LowDateTime)) / 1e7
		plausible := in1970 < seconds && seconds < in2339
		if plausible || time.Now().After(end) {
			return uint64(created.Nanoseconds()), nil
		}
	}
}

// Identify returns the ID of the process that currently has the PID.
func Identify(pid int) (ID, error) {
	h, id, err := openProcess(pid, 0)
	if err == nil {
		windows.CloseHandle(h)
	}
	return id, err
}

// open returns a handle to the process. The error is syscall.ESRCH if the process has exited.
func (p ID) open(access uint32) (windows.Handle, error) {
	h, id, err := openProcess(p.PID, access)
	if err == nil && (id != p || HasExited(h)) {
		windows.CloseHandle(h)
		return 0, syscall.ESRCH
	}
	return h, err
}

// HasExited polls a process handle without blocking. Windows keeps an exited process until its last handle is
// closed.
func HasExited(h windows.Handle) bool {
	event, err := windows.WaitForSingleObject(h, 0)
	return err == nil && event == windows.WAIT_OBJECT_0
}

// isExiting reports whether a process has an exit code. Windows sets the code before it signals the handle.
func isExiting(h windows.Handle) bool {
	const stillActive = 259 // STILL_ACTIVE
	var code uint32
	err := windows.GetExitCodeProcess(h, &code)
	return err == nil && code != stillActive || HasExited(h)
}

// Alive reports whether the process is still running.
func (p ID) Alive() (bool, error) {
	h, err := p.open(0)
	if errors.Is(err, syscall.ESRCH) {
		return false, nil
	}
	if err == nil {
		windows.CloseHandle(h)
	}
	return err == nil, err
}

// Signal terminates the process if sig is syscall.SIGKILL, and ignores other signals. It returns nil if the
// process is gone.
func (p ID) Signal(sig syscall.Signal) error {
	if sig != syscall.SIGKILL {
		return nil
	}
	h, err := p.open(windows.PROCESS_TERMINATE)
	if errors.Is(err, syscall.ESRCH) {
		return nil
	}
	if err != nil {
		return err
	}
	defer windows.CloseHandle(h)
	if err := Terminate(h); err != nil {
		return fmt.Errorf("killing process %d: %w", p.PID, err)
	}
	return nil
}

// Terminate starts to terminate a process. The handle must have the right PROCESS_TERMINATE. Only a wait for the process
// proves that it has exited.
//
// Windows returns ERROR_ACCESS_DENIED for a process that is already exiting, even before its handle is signaled, so
// that error is no failure.
func Terminate(h windows.Handle) error {
	err := windows.TerminateProcess(h, 1)
	if errors.Is(err, windows.ERROR_ACCESS_DENIED) {
		return nil
	}
	return err
}

// Reap does nothing, because Windows has no zombie processes.
func (p ID) Reap() {}

// startTimes caches start times by the boot-time clock. Each is converted only once, so that it stays the
// same when the wall clock is set.
var startTimes = struct {
	sync.Mutex
	at map[ID]time.Time
}{at: map[ID]time.Time{}}

// StartTime returns when the process was started, by the boot-time clock.
func (p ID) StartTime() time.Time {
	startTimes.Lock()
	defer startTimes.Unlock()
	if at, ok := startTimes.at[p]; ok {
		return at
	}
	for old := range startTimes.at {
		if alive, err := old.Alive(); err == nil && !alive {
			delete(startTimes.at, old)
		}
	}
	// The wall clock may have been set back since the start, but the result must not be in the future.
	at := clock.Now().Add(min(0, -time.Since(time.Unix(0, int64(p.Start)))))
	startTimes.at[p] = at
	return at
}

// Environment returns the variables of this process, except those of had itself. Windows programs depend on many
// variables: without LOCALAPPDATA, for example, PowerShell has no module cache.
func Environment() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(strings.ToUpper(v), "HAD_") })
}

// ExitWatcher waits for one process to exit.
type ExitWatcher struct {
	done          chan struct{} // closed when the process has exited
	process, stop windows.Handle
	wg            sync.WaitGroup
}

// WatchExit starts watching p. The error is syscall.ESRCH if p has already exited. The caller must call Stop.
func WatchExit(p ID) (*ExitWatcher, error) {
	h, err := p.open(0)
	if err != nil {
		return nil, err
	}
	stop, err := windows.CreateEvent(nil, 1, 0, nil)
	if err != nil {
		return nil, errors.Join(err, windows.CloseHandle(h))
	}
	d := &ExitWatcher{done: make(chan struct{}), process: h, stop: stop}
	d.wg.Go(func() {
		event, err := windows.WaitForMultipleObjects([]windows.Handle{h, stop}, false, windows.INFINITE)
		if err == nil && event == windows.WAIT_OBJECT_0 {
			close(d.done)
		}
	})
	return d, nil
}

// Done returns a channel that is closed when the process has exited. For a nil watcher it returns a nil
// channel, which blocks forever.
func (w *ExitWatcher) Done() <-chan struct{} {
	if w == nil {
		return nil
	}
	return w.done
}

// Stop releases the watcher and waits for its goroutine. It does nothing for a nil watcher.
func (w *ExitWatcher) Stop() {
	if w == nil {
		return
	}
	_ = windows.SetEvent(w.stop)
	w.wg.Wait()
	windows.CloseHandle(w.process)
	windows.CloseHandle(w.stop)
}

// FindMarked returns nil, because Windows does not expose the environment of other processes.
func FindMarked(string) []MarkedProcess { return nil }

// CheckFreezer returns why services cannot be frozen.
func CheckFreezer() error { return errors.New("freezing is not available on Windows") }
