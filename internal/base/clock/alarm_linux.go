package clock

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Alarm calls a function at an instant of the boot clock, which keeps running during suspend
// (timerfd_create(2), CLOCK_BOOTTIME). Go's own timers stop during suspend: a timer with 100 ms left still
// waits 100 ms after resume.
type Alarm struct {
	fd   int
	file *os.File
	done sync.WaitGroup
}

// NewAlarm returns an unset alarm that calls onExpiry each time it expires. onExpiry must not block.
func NewAlarm(onExpiry func()) (*Alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("creating a boot-time timer: %w", err)
	}
	a := &Alarm{fd: fd, file: os.NewFile(uintptr(fd), "timerfd")}
	c, err := a.file.SyscallConn()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("preparing a boot-time timer: %w", err), a.file.Close())
	}
	a.done.Go(func() {
		for c.Read(consumeExpirations) == nil { // Read fails once the alarm is closed.
			onExpiry()
		}
	})
	return a, nil
}

// consumeExpirations resets the expiration counter of a timerfd and reports whether the timer had expired. It
// uses a raw system call to avoid waking the Go runtime's monitor thread.
func consumeExpirations(fd uintptr) bool {
	var expirations [8]byte
	_, _, errno := unix.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(&expirations)), uintptr(len(expirations)))
	return errno != unix.EAGAIN
}

// Set reschedules the alarm to an instant of the boot clock (see Now). An instant in the past expires
// immediately. Set must not be called after Close. It does nothing on a nil Alarm.
func (a *Alarm) Set(at time.Time) error {
	if a == nil {
		return nil
	}
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(max(at.Sub(Now()), time.Nanosecond).Nanoseconds())}
	if err := unix.TimerfdSettime(a.fd, 0, &spec, nil); err != nil {
		return fmt.Errorf("setting a boot-time timer: %w", err)
	}
	return nil
}

// Close stops the alarm. The callback does not run after Close returns. Close does nothing on a nil Alarm.
func (a *Alarm) Close() error {
	if a == nil {
		return nil
	}
	err := a.file.Close()
	a.done.Wait()
	return err
}
