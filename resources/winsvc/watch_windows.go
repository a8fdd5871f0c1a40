package winsvc

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc/mgr"

	"hacluster/internal/clock"
)

// lookAnyway is how often Watch wakes its caller without an event, in case one was lost, and opens the service again.
const lookAnyway = 10 * time.Second

// waitIOCompletion is WAIT_IO_COMPLETION: a callback was called during the wait.
const waitIOCompletion = 0xC0

var (
	waitForMultipleObjectsEx = windows.NewLazySystemDLL("kernel32.dll").NewProc("WaitForMultipleObjectsEx")
	// notified does nothing: that it was called ends the wait.
	notified = windows.NewCallback(func(uintptr) uintptr { return 0 })
)

// notice is SERVICE_NOTIFY_ bits by state.
var notice = map[uint32]uint32{
	windows.SERVICE_STOPPED: windows.SERVICE_NOTIFY_STOPPED, windows.SERVICE_RUNNING: windows.SERVICE_NOTIFY_RUNNING,
	windows.SERVICE_START_PENDING: windows.SERVICE_NOTIFY_START_PENDING,
	windows.SERVICE_STOP_PENDING:  windows.SERVICE_NOTIFY_STOP_PENDING,
	windows.SERVICE_PAUSED:        windows.SERVICE_NOTIFY_PAUSED,
}

// Watch calls wake when the process of the service ends, and when the service reports another state. Windows reports a
// crash as a change of state too, but later, and wine does not.
func (d *driver) Watch(ctx context.Context, wake func()) error {
	for ctx.Err() == nil {
		err := withService(d.spec.Unit, func(s *mgr.Service) error { return d.watch(ctx, s, wake) })
		if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) || errors.Is(err, windows.ERROR_SERVICE_MARKED_FOR_DELETE) {
			clock.Sleep(ctx, lookAnyway) // it may be installed later; Warnings says that it is missing
		} else if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// changesFrom is the mask of all news but the present state: that would be reported at once, again and again.
func changesFrom(present uint32) uint32 {
	mask := uint32(windows.SERVICE_NOTIFY_DELETE_PENDING)
	for state, bit := range notice {
		if state != present {
			mask |= bit
		}
	}
	return mask
}

// watch ends after lookAnyway without an event, or when the service is deleted: Windows removes a service, and lets a
// new one take its name, only when nobody has it open.
func (d *driver) watch(ctx context.Context, s *mgr.Service, wake func()) error {
	runtime.LockOSThread() // Windows calls back the thread that has asked for it
	defer runtime.UnlockOSThread()
	end, free, err := endEvent(ctx)
	if err != nil {
		return err
	}
	defer free()
	n := &windows.SERVICE_NOTIFY{Version: windows.SERVICE_NOTIFY_STATUS_CHANGE, NotifyCallback: notified}
	var pin runtime.Pinner
	pin.Pin(n)
	defer pin.Unpin()
	// Windows writes to n until the handle is closed. A callback that is under way is taken before n goes.
	defer func() {
		s.Close()
		s.Handle = 0 // the caller closes it too
		windows.SleepEx(0, true)
	}()
	var process windows.Handle // 0: there is none, or it has ended
	defer func() { windows.CloseHandle(process) }()
	var pid uint32
	for registered := false; ctx.Err() == nil; {
		st, err := ask(s)
		if err != nil {
			return err
		}
		if st.ProcessId != pid {
			windows.CloseHandle(process)
			pid = st.ProcessId
			process, _ = windows.OpenProcess(windows.SYNCHRONIZE, false, pid) // it may have ended already
		}
		if !registered {
			if err := windows.NotifyServiceStatusChange(s.Handle, changesFrom(st.CurrentState), n); err != nil {
				return fmt.Errorf("asking for the changes of the service %s: %w", s.Name, err)
			}
			registered = true
		}
		wake()
		handles := []windows.Handle{end, process}
		if process == 0 {
			handles = handles[:1]
		}
		event, _, err := waitForMultipleObjectsEx.Call(uintptr(len(handles)), uintptr(unsafe.Pointer(&handles[0])), 0,
			uintptr(lookAnyway.Milliseconds()), 1)
		switch event {
		case windows.WAIT_OBJECT_0 + 1:
			windows.CloseHandle(process)
			process = 0
		case waitIOCompletion:
			registered = false
		case uintptr(windows.WAIT_TIMEOUT):
			return nil
		case windows.WAIT_FAILED:
			return errors.Join(errors.New("waiting for events of a service"), err)
		}
	}
	return nil
}

// endEvent makes an event that is set when ctx ends.
func endEvent(ctx context.Context) (end windows.Handle, free func(), err error) {
	if end, err = windows.CreateEvent(nil, 1, 0, nil); err != nil {
		return 0, nil, err
	}
	set := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		windows.SetEvent(end)
		close(set)
	})
	return end, func() {
		if !stop() { // the event must not be closed before its last use
			<-set
		}
		windows.CloseHandle(end)
	}, nil
}
