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

	"hacluster/internal/base/clock"
)

// resyncInterval is how often Watch reopens the service and calls wake without an event, in case one was
// lost.
const resyncInterval = 10 * time.Second

// waitIOCompletion is WAIT_IO_COMPLETION: a callback was called during the wait.
const waitIOCompletion = 0xC0

var (
	waitForMultipleObjectsEx = windows.NewLazySystemDLL("kernel32.dll").NewProc("WaitForMultipleObjectsEx")
	// notifyCallback does nothing. Its invocation interrupts the alertable wait.
	notifyCallback = windows.NewCallback(func(uintptr) uintptr { return 0 })
)

// notifyBits maps each service state to its SERVICE_NOTIFY_ bit.
var notifyBits = map[uint32]uint32{
	windows.SERVICE_STOPPED: windows.SERVICE_NOTIFY_STOPPED, windows.SERVICE_RUNNING: windows.SERVICE_NOTIFY_RUNNING,
	windows.SERVICE_START_PENDING: windows.SERVICE_NOTIFY_START_PENDING,
	windows.SERVICE_STOP_PENDING:  windows.SERVICE_NOTIFY_STOP_PENDING,
	windows.SERVICE_PAUSED:        windows.SERVICE_NOTIFY_PAUSED,
}

// Watch calls wake when the process of the service exits or the service changes its state. Windows also
// reports a crash as a state change, but later, and Wine does not report it at all.
func (d *driver) Watch(ctx context.Context, wake func()) error {
	for ctx.Err() == nil {
		err := withService(d.spec.Unit, func(s *mgr.Service) error { return d.watch(ctx, s, wake) })
		if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) || errors.Is(err, windows.ERROR_SERVICE_MARKED_FOR_DELETE) {
			clock.Sleep(ctx, resyncInterval) // The service may be installed later. Conditions reports that it is missing.
		} else if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// notifyMask selects all changes except the current state, which Windows would report immediately and
// repeatedly.
func notifyMask(current uint32) uint32 {
	mask := uint32(windows.SERVICE_NOTIFY_DELETE_PENDING)
	for state, bit := range notifyBits {
		if state != current {
			mask |= bit
		}
	}
	return mask
}

// watch returns after resyncInterval without an event, or when the service is deleted. Windows completes a
// deletion, and frees the name, only after all handles have been closed.
func (d *driver) watch(ctx context.Context, s *mgr.Service, wake func()) error {
	runtime.LockOSThread() // Windows queues the callback to the thread that registered it.
	defer runtime.UnlockOSThread()
	ctxDone, free, err := contextEvent(ctx)
	if err != nil {
		return err
	}
	defer free()
	n := &windows.SERVICE_NOTIFY{Version: windows.SERVICE_NOTIFY_STATUS_CHANGE, NotifyCallback: notifyCallback}
	var pin runtime.Pinner
	pin.Pin(n)
	defer pin.Unpin()
	// Windows may write to n until the handle is closed. SleepEx runs any queued callback before n is
	// unpinned.
	defer func() {
		s.Close()
		s.Handle = 0 // The caller closes it again.
		windows.SleepEx(0, true)
	}()
	var process windows.Handle // 0 while no process is running
	defer func() { windows.CloseHandle(process) }()
	var pid uint32
	for registered := false; ctx.Err() == nil; {
		st, err := queryStatus(s)
		if err != nil {
			return err
		}
		if st.ProcessId != pid {
			windows.CloseHandle(process)
			pid = st.ProcessId
			process, _ = windows.OpenProcess(windows.SYNCHRONIZE, false, pid) // The process may have exited already.
		}
		if !registered {
			if err := windows.NotifyServiceStatusChange(s.Handle, notifyMask(st.CurrentState), n); err != nil {
				return fmt.Errorf("subscribing to state changes of service %s: %w", s.Name, err)
			}
			registered = true
		}
		wake()
		handles := []windows.Handle{ctxDone, process}
		if process == 0 {
			handles = handles[:1]
		}
		event, _, err := waitForMultipleObjectsEx.Call(uintptr(len(handles)), uintptr(unsafe.Pointer(&handles[0])), 0,
			uintptr(resyncInterval.Milliseconds()), 1)
		switch event {
		case windows.WAIT_OBJECT_0 + 1: // The process has exited.
			windows.CloseHandle(process)
			process = 0
		case waitIOCompletion: // Each registration delivers one notification.
			registered = false
		case uintptr(windows.WAIT_TIMEOUT):
			return nil
		case windows.WAIT_FAILED:
			return errors.Join(errors.New("failed to wait for service events"), err)
		}
	}
	return nil
}

// contextEvent creates an event that is signaled when ctx is done. The caller must call free.
func contextEvent(ctx context.Context) (event windows.Handle, free func(), err error) {
	if event, err = windows.CreateEvent(nil, 1, 0, nil); err != nil {
		return 0, nil, err
	}
	set := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		windows.SetEvent(event)
		close(set)
	})
	return event, func() {
		if !stop() { // Do not close the event while SetEvent is using it.
			<-set
		}
		windows.CloseHandle(event)
	}, nil
}
