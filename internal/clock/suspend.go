package clock

import (
	"math"
	"sync"
	"time"
)

// minSuspend is the least that counts as a suspend. The two clocks are read one after the other, so their distance is
// known to a microsecond or so; they are steered alike and part for nothing but a suspend, which takes far longer.
const minSuspend = 5 * time.Millisecond

// maxClockReads bounds how often the two clocks are read when this thread is stopped in between.
const maxClockReads = 5

// TotalSuspended is how long this machine was suspended since its boot, to within some microseconds: one clock counts it and
// the other does not. In a time namespace of Linux it is more by a constant.
func TotalSuspended() time.Duration {
	var suspended time.Duration
	best := time.Duration(math.MaxInt64)
	for range maxClockReads {
		before, boot, after := readMonotonicClock(), readBootClock(), readMonotonicClock()
		if after-before < best {
			best, suspended = after-before, boot-before
		}
		if best < 100*time.Microsecond {
			break
		}
	}
	return suspended
}

// SuspendDetector notices that this machine was suspended, by the time that only one of two clocks counted. What counts in
// ticks of the kernel (timeouts of nf_tables, lifetimes of addresses) was stopped meanwhile: it does not end when the
// lease does. Safe for concurrent use. A paused virtual machine whose clocks all stop is not noticed by
// anybody inside.
type SuspendDetector struct {
	totalSuspended func() time.Duration // spent in suspend since boot

	mu       sync.Mutex
	reported time.Duration
}

// NewSuspendDetector counts from now on. asleep tells how long this machine was suspended since its boot; nil: Asleep.
func NewSuspendDetector(totalSuspended func() time.Duration) *SuspendDetector {
	if totalSuspended == nil {
		totalSuspended = TotalSuspended
	}
	return &SuspendDetector{totalSuspended: totalSuspended, reported: totalSuspended()}
}

// Total is how long the machine had been suspended since its boot, as far as Noticed has told.
func (s *SuspendDetector) Total() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reported
}

// WasSuspendedSince says that this machine was suspended since it had been so for that long in all.
func WasSuspendedSince(previousTotal time.Duration) bool {
	return TotalSuspended()-previousTotal >= minSuspend
}

// Detect is how long the machine was suspended since the last call, or since NewSuspendDetector; 0: it was not. Each suspend
// is reported once.
func (s *SuspendDetector) Detect() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.totalSuspended()
	jump := now - s.reported
	if jump < 0 { // the reading before was taken by a thread that was stopped in between
		s.reported = now
	}
	if jump < minSuspend {
		return 0
	}
	s.reported = now
	return jump
}
