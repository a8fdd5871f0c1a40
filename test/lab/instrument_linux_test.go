//go:build release

package lab

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The Go runtime calls sched_yield to wait for one of its normal threads, which may need the same CPU.
func TestYieldingInstrumentReleasesCPU(t *testing.T) {
	const span = 200 * time.Millisecond
	spun := make(chan time.Duration)
	onInstrumentThread(func() {
		if attr, err := unix.SchedGetAttr(0, 0); err != nil || attr.Policy == unix.SCHED_NORMAL {
			spun <- 0 // Without real-time priority, the thread cannot starve others.
			return
		}
		var before, after unix.Timespec
		_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before)
		for begun := time.Now(); time.Since(begun) < span; {
			_, _, _ = unix.Syscall(unix.SYS_SCHED_YIELD, 0, 0, 0)
		}
		_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after)
		spun <- time.Duration(after.Nano() - before.Nano())
	})
	if got := <-spun; got > span/2 {
		t.Errorf("the instrument kept ordinary threads from a processor for %s of %s", got, span)
	}
}
