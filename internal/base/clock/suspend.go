package clock

import (
	"math"
	"sync"
	"time"
)

// minSuspend is the smallest gap between the boot clock and the monotonic clock that counts as a suspend.
// Reading the clocks one after the other causes an error of about a microsecond. Time synchronization adjusts
// both equally, so only a suspend makes them diverge, and a suspend takes far longer than this.
const minSuspend = 5 * time.Millisecond

// maxClockReads limits the attempts to read both clocks without being preempted in between.
const maxClockReads = 5

// TotalSuspended returns how long this machine has been suspended since boot, accurate to a few microseconds.
// It is the difference between the boot clock and the monotonic clock. A Linux time namespace adds a constant
// offset.
func TotalSuspended() time.Duration {
	var suspended time.Duration
	uncertainty := time.Duration(math.MaxInt64)
	for range maxClockReads {
		before := readMonotonicClock()
		boot := readBootClock()
		after := readMonotonicClock()
		if after-before < uncertainty {
			uncertainty = after - before
			suspended = boot - before
		}
		if uncertainty < 100*time.Microsecond {
			break
		}
	}
	return suspended
}

// SuspendDetector detects that this machine was suspended. Kernel timers that count ticks, such as nftables
// timeouts and address lifetimes, stop during suspend and then no longer expire with the lease.
//
// It cannot detect a pause of a virtual machine that stops all clocks. It is safe for concurrent use.
type SuspendDetector struct {
	totalSuspended func() time.Duration

	mu       sync.Mutex
	reported time.Duration
}

// NewSuspendDetector returns a detector that ignores earlier suspends. If totalSuspended is nil, it uses
// TotalSuspended.
func NewSuspendDetector(totalSuspended func() time.Duration) *SuspendDetector {
	if totalSuspended == nil {
		totalSuspended = TotalSuspended
	}
	return &SuspendDetector{totalSuspended: totalSuspended, reported: totalSuspended()}
}

// Total returns the total suspend time since boot that the detector has accounted for.
func (s *SuspendDetector) Total() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reported
}

// WasSuspendedSince reports whether this machine was suspended after TotalSuspended returned previousTotal.
func WasSuspendedSince(previousTotal time.Duration) bool {
	return TotalSuspended()-previousTotal >= minSuspend
}

// Detect returns how long the machine was suspended since the previous call, or 0 if it was not. It reports
// each suspend once.
func (s *SuspendDetector) Detect() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.totalSuspended()
	jump := now - s.reported
	if jump < 0 { // The previous reading was too high because its thread was preempted.
		s.reported = now
	}
	if jump < minSuspend {
		return 0
	}
	s.reported = now
	return jump
}
