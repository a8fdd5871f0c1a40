package proc

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/windows"

	"hacluster/internal/clock"
)

// ID names one process for good: an id alone is used again by Windows.
type ID struct {
	PID   int
	Start uint64 // by the wall clock, in ns since 1970
}

// open opens the process with the given access besides that to its times. The error is syscall.ESRCH when there is none
// with this id.
func open(pid int, access uint32) (windows.Handle, ID, error) {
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

// birth is far longer than the system needs to start a process.
const birth = time.Second

// CreationTime is when a process was started, as in ID. One that is being started has no time yet, but any value (seen under
// wine). It would count as another process later, or as older than its parent. So this waits for a time that can be.
func CreationTime(h windows.Handle) (uint64, error) {
	for end := time.Now().Add(birth); ; time.Sleep(time.Millisecond) {
		var created, exited, kernel, user windows.Filetime
		if err := windows.GetProcessTimes(h, &created, &exited, &kernel, &user); err != nil {
			return 0, fmt.Errorf("asking when a process was started: %w", err)
		}
		const in1970, in2339 = 11_644_473_600, 2 * 11_644_473_600 // seconds since 1601
		seconds := (uint64(created.HighDateTime)<<32 | uint64(created.LowDateTime)) / 1e7
		if in1970 < seconds && seconds < in2339 || time.Now().After(end) {
			return uint64(created.Nanoseconds()), nil
		}
	}
}

// Identify names the process that has an id now.
func Identify(pid int) (ID, error) {
	h, id, err := open(pid, 0)
	if err == nil {
		windows.CloseHandle(h)
	}
	return id, err
}

// open opens exactly this process. The error is syscall.ESRCH when it has ended.
func (p ID) open(access uint32) (windows.Handle, error) {
	h, id, err := open(p.PID, access)
	if err == nil && (id != p || ended(h)) {
		windows.CloseHandle(h)
		return 0, syscall.ESRCH
	}
	return h, err
}

// ended asks a process handle without blocking. A process that has ended exists for as long as somebody has a handle.
func ended(h windows.Handle) bool {
	event, err := windows.WaitForSingleObject(h, 0)
	return err == nil && event == windows.WAIT_OBJECT_0
}

// Alive asks whether exactly this process still runs.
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

// Signal kills exactly this process with syscall.SIGKILL. Windows has no other signals. A process that is gone is no
// error.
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
	if err := windows.TerminateProcess(h, 1); err != nil && !ended(h) {
		return fmt.Errorf("killing process %d: %w", p.PID, err)
	}
	return nil
}

// Reap does nothing: Windows keeps no process for its parent.
func (p ID) Reap() {}

// begun has the starts of processes by our clock. They are converted once, because the wall clock may be set later.
var begun = struct {
	sync.Mutex
	at map[ID]time.Time
}{at: map[ID]time.Time{}}

// StartTime is when the process was started.
func (p ID) StartTime() time.Time {
	begun.Lock()
	defer begun.Unlock()
	if at, ok := begun.at[p]; ok {
		return at
	}
	for old := range begun.at {
		if alive, err := old.Alive(); err == nil && !alive {
			delete(begun.at, old)
		}
	}
	// Not in the future: the clock may have been set back since.
	at := clock.Now().Add(min(0, -time.Since(time.Unix(0, int64(p.Start)))))
	begun.at[p] = at
	return at
}

// Environment is the part of our environment without which programs for Windows do not start.
func Environment() []string {
	var env []string
	for _, k := range []string{"SystemRoot", "SystemDrive", "ComSpec", "PATH", "PATHEXT", "TEMP", "TMP", "ProgramData",
		"ProgramFiles"} {
		env = append(env, k+"="+os.Getenv(k))
	}
	return env
}

// ExitWatcher waits for the end of one process.
type ExitWatcher struct {
	ch            chan struct{} // closed when the process has ended
	process, stop windows.Handle
	wg            sync.WaitGroup
}

// WatchExit begins to wait for p. The error is syscall.ESRCH when p has ended already. The caller must call Stop.
func WatchExit(p ID) (*ExitWatcher, error) {
	h, err := p.open(0)
	if err != nil {
		return nil, err
	}
	stop, err := windows.CreateEvent(nil, 1, 0, nil)
	if err != nil {
		return nil, errors.Join(err, windows.CloseHandle(h))
	}
	d := &ExitWatcher{ch: make(chan struct{}), process: h, stop: stop}
	d.wg.Go(func() {
		event, err := windows.WaitForMultipleObjects([]windows.Handle{h, stop}, false, windows.INFINITE)
		if err == nil && event == windows.WAIT_OBJECT_0 {
			close(d.ch)
		}
	})
	return d, nil
}

// Done is closed when the process has ended; nil for a nil Death, which never ends.
func (d *ExitWatcher) Done() <-chan struct{} {
	if d == nil {
		return nil
	}
	return d.ch
}

// Stop gives up waiting and joins the goroutine.
func (d *ExitWatcher) Stop() {
	if d == nil {
		return
	}
	_ = windows.SetEvent(d.stop)
	d.wg.Wait()
	_, _ = windows.CloseHandle(d.process), windows.CloseHandle(d.stop)
}
