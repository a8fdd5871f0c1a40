package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

// readBootClock reads a clock that keeps running while macOS sleeps (clock_gettime(3)).
func readBootClock() time.Duration { return readClock(unix.CLOCK_MONOTONIC_RAW) }

func readMonotonicClock() time.Duration { return readClock(unix.CLOCK_UPTIME_RAW) }

func readClock(id int32) time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(id, &ts); err != nil {
		panic("reading a clock: " + err.Error())
	}
	return time.Duration(ts.Nano())
}

// BootID returns "", which means unavailable. Only the agent needs the ID, and it does not run on macOS.
func BootID() string { return "" }

// StartID returns "", like BootID.
func StartID() string { return "" }
