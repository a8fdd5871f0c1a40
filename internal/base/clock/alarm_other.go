//go:build !linux

package clock

import (
	"sync"
	"time"
)

// Alarm calls a function at an instant of the boot clock. Whether the wait includes suspend depends on the
// version of the operating system, so callers must check Now when the alarm expires.
type Alarm struct {
	mu       sync.Mutex
	onExpiry func()
	timer    *time.Timer
}

// NewAlarm returns an unset alarm that calls onExpiry each time it expires. onExpiry must not block.
func NewAlarm(onExpiry func()) (*Alarm, error) { return &Alarm{onExpiry: onExpiry}, nil }

// Set reschedules the alarm to an instant of the boot clock (see Now). An instant in the past expires
// immediately. Set does nothing on a nil Alarm.
func (a *Alarm) Set(at time.Time) error {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.timer != nil {
		a.timer.Stop()
	}
	a.timer = time.AfterFunc(at.Sub(Now()), a.onExpiry)
	return nil
}

// Close stops the alarm. It does nothing on a nil Alarm.
func (a *Alarm) Close() error {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.timer != nil {
		a.timer.Stop()
	}
	return nil
}
