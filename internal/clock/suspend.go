package clock

import (
	"math"
	"sync"
	"time"
)

// leastJump is the least that counts as a suspend. The two clocks are read one after the other, so their distance is
// known to a microsecond or so; they are steered alike and part for nothing but a suspend, which takes far longer.
const leastJump = 5 * time.Millisecond

// asleepTries bounds how often the two clocks are read when this thread is stopped in between.
const asleepTries = 5

// Asleep is how long this machine was suspended since its boot, to within some microseconds: one clock counts it and
// the other does not. In a time namespace of Linux it is more by a constant.
func Asleep() time.Duration {
	var asleep time.Duration
	best := time.Duration(math.MaxInt64)
	for range asleepTries {
		before, boot, after := monotonic(), sinceBoot(), monotonic()
		if after-before < best {
			best, asleep = after-before, boot-before
		}
		if best < 100*time.Microsecond {
			break
		}
	}
	return asleep
}

// Suspend notices that this machine was suspended, by the time that only one of two clocks counted. What counts in
// ticks of the kernel (timeouts of nf_tables, lifetimes of addresses) was stopped meanwhile: it does not end when the
// lease does. Safe for concurrent use. A paused virtual machine whose clocks all stop is not noticed by
// anybody inside.
type Suspend struct {
	asleep func() time.Duration // spent in suspend since boot

	mu   sync.Mutex
	last time.Duration
}

// NewSuspend counts from now on. asleep tells how long this machine was suspended since its boot; nil: Asleep.
func NewSuspend(asleep func() time.Duration) *Suspend {
	if asleep == nil {
		asleep = Asleep
	}
	return &Suspend{asleep: asleep, last: asleep()}
}

// Counted is how long the machine had been suspended since its boot, as far as Noticed has told.
func (s *Suspend) Counted() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// Suspended says that this machine was suspended since it had been so for that long in all.
func Suspended(counted time.Duration) bool { return Asleep()-counted >= leastJump }

// Noticed is how long the machine was suspended since the last call, or since NewSuspend; 0: it was not. Each suspend
// is reported once.
func (s *Suspend) Noticed() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.asleep()
	jump := now - s.last
	if jump < 0 { // the reading before was taken by a thread that was stopped in between
		s.last = now
	}
	if jump < leastJump {
		return 0
	}
	s.last = now
	return jump
}
