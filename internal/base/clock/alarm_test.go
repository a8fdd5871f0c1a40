package clock

import (
	"testing"
	"time"
)

func TestAlarm(t *testing.T) {
	fired := make(chan time.Time, 10)
	a, err := NewAlarm(func() { fired <- Now() })
	if err != nil {
		t.Fatal(err)
	}
	set := func(at time.Time) {
		t.Helper()
		if err := a.Set(at); err != nil {
			t.Fatal(err)
		}
	}
	begin := Now()
	set(begin.Add(time.Hour))
	set(begin.Add(20 * time.Millisecond)) // This replaces the previous deadline.
	if at := <-fired; at.Sub(begin) < 20*time.Millisecond {
		t.Errorf("fired after %v, want 20ms", at.Sub(begin))
	}
	set(begin) // This instant is in the past.
	select {
	case <-fired:
	case <-time.After(10 * time.Second):
		t.Fatal("an instant that has passed does not ring")
	}
	set(Now().Add(time.Hour))
	if err := a.Close(); err != nil {
		t.Error(err)
	}
	if n := len(fired); n != 0 {
		t.Errorf("fired %d times more", n)
	}
	var none *Alarm
	if none.Set(begin) != nil || none.Close() != nil {
		t.Error("no alarm is no fault")
	}
}
