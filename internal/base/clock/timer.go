package clock

import "time"

// Timer is a reusable timer on the boot clock, for loops that wait repeatedly. On Linux it wakes an idle
// process once per wait. A time.Timer does so about four times: twice in the network poller, which waits in
// whole milliseconds, and about as often in the runtime's monitor thread.
type Timer struct {
	C <-chan struct{} // may deliver early if the previous deadline expires during Reset

	fired chan struct{}
	alarm *Alarm // nil if the kernel timer could not be created
}

// NewTimer returns an unset timer.
func NewTimer() *Timer {
	fired := make(chan struct{}, 1)
	t := &Timer{C: fired, fired: fired}
	if a, err := NewAlarm(t.fire); err == nil {
		t.alarm = a
	}
	return t
}

func (t *Timer) fire() { Wake(t.fired) }

// Reset replaces the deadline with one that is d from now. It is not safe for concurrent use.
func (t *Timer) Reset(d time.Duration) {
	select {
	case <-t.fired:
	default:
	}
	if t.alarm != nil {
		if err := t.alarm.Set(Now().Add(d)); err == nil {
			return
		}
	}
	time.AfterFunc(d, t.fire) // Fall back to a runtime timer.
}

// Close releases the kernel timer.
func (t *Timer) Close() error { return t.alarm.Close() }
