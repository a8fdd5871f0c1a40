package clock

import (
	"os"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// readBootClock reads CLOCK_BOOTTIME (clock_gettime(2)). The call cannot fail on any kernel this program runs on (2.6.39).
func readBootClock() time.Duration { return readClock(unix.CLOCK_BOOTTIME) }

func readMonotonicClock() time.Duration { return readClock(unix.CLOCK_MONOTONIC) }

// readClock asks for a clock without telling the scheduler of Go: unix.ClockGettime announces a system call that may
// block, which wakes the runtime's monitor thread each time. A process at rest spent a tenth of its CPU time on that.
func readClock(clock uintptr) time.Duration {
	var ts unix.Timespec
	if _, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, clock, uintptr(unsafe.Pointer(&ts)), 0); errno != 0 {
		panic("reading a clock: " + errno.Error())
	}
	return time.Duration(ts.Nano())
}

// BootID names this boot of the machine; empty when it cannot be told (proc(5), sys/kernel/random/boot_id).
func BootID() string {
	text, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

// StartID identifies the newest start of this machine. In a container that is the start of its first process, because the
// boot id is the host's.
func StartID() string {
	text, err := os.ReadFile("/proc/1/stat")
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
	if err != nil || len(fields) < 20 {
		return BootID()
	}
	return BootID() + "/" + fields[19] // field 22: starttime
}
