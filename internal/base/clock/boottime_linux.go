package clock

import (
	"os"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// readBootClock reads CLOCK_BOOTTIME (clock_gettime(2)), which exists since Linux 2.6.39.
func readBootClock() time.Duration { return readClock(unix.CLOCK_BOOTTIME) }

func readMonotonicClock() time.Duration { return readClock(unix.CLOCK_MONOTONIC) }

// readClock reads a kernel clock with a raw system call. unix.ClockGettime announces a potentially blocking
// call to the Go scheduler, which wakes the runtime's monitor thread. That accounted for a tenth of an idle
// agent's CPU time.
func readClock(clock uintptr) time.Duration {
	var ts unix.Timespec
	if _, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, clock, uintptr(unsafe.Pointer(&ts)), 0); errno != 0 {
		panic("reading a clock: " + errno.Error())
	}
	return time.Duration(ts.Nano())
}

// BootID returns an ID that changes with each boot, or "" if it is unavailable (proc(5),
// sys/kernel/random/boot_id).
func BootID() string {
	text, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

// StartID returns an ID that changes each time this machine or container starts. A container shares the boot
// ID of its host, so the ID includes the start time of process 1.
func StartID() string {
	first, err := procfs.NewProc(1)
	if err != nil {
		return BootID()
	}
	stat, err := first.Stat()
	if err != nil {
		return BootID()
	}
	return BootID() + "/" + strconv.FormatUint(stat.Starttime, 10)
}
