//go:build pseudowatchdog

package watchdog

import (
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
)

func init() { kernel = &pseudoDevice{timeoutSeconds: 60} }

// pseudoDevice lets a regular file act as the watchdog in tests of the whole program. As with a real device,
// only one process can have it open. Each call appends a line that starts with the boot time in milliseconds.
type pseudoDevice struct {
	timeoutSeconds int32
}

func recordCall(fd int, call string) error {
	_, err := unix.Write(fd, fmt.Appendf(nil, "%d %s\n", clock.Now().UnixMilli(), call))
	return err
}

func (*pseudoDevice) open(path string) (int, error) {
	fd, err := unix.Open(path, unix.O_WRONLY|unix.O_APPEND|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	if err := unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return -1, errors.Join(unix.EBUSY, unix.Close(fd))
	}
	return fd, recordCall(fd, "open")
}

func (d *pseudoDevice) ioctl(fd int, request uint, arg unsafe.Pointer) error {
	switch request {
	case unix.WDIOC_GETSUPPORT:
		info := (*watchdogInfo)(arg)
		info.options = wdiofSetTimeout | wdiofMagicClose
		copy(info.identity[:], "pseudo")
	case unix.WDIOC_SETTIMEOUT:
		d.timeoutSeconds = *(*int32)(arg)
	case unix.WDIOC_GETTIMEOUT:
		*(*int32)(arg) = d.timeoutSeconds
	case unix.WDIOC_KEEPALIVE:
		return recordCall(fd, "feed")
	}
	return nil
}

func (*pseudoDevice) write(fd int, p []byte) error { return recordCall(fd, "write "+string(p)) }

func (*pseudoDevice) close(fd int) error { return errors.Join(recordCall(fd, "close"), unix.Close(fd)) }

func (*pseudoDevice) hasNoWayOut(int) bool { return false }
