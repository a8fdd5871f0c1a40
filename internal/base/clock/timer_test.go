package clock

import (
	"testing"
	"time"
)

// A Timer behaves the same with and without a kernel timer.
func TestTimer(t *testing.T) {
	without := NewTimer()
	if err := without.alarm.Close(); err != nil {
		t.Fatal(err)
	}
	without.alarm = nil
	for name, timer := range map[string]*Timer{"alarm": NewTimer(), "no alarm left": without} {
		t.Run(name, func(t *testing.T) {
			begin := time.Now()
			timer.Reset(30 * time.Millisecond)
			<-timer.C
			if took := time.Since(begin); took < 30*time.Millisecond {
				t.Errorf("rang after %v", took)
			}
			for _, past := range []time.Duration{0, -time.Hour} {
				timer.Reset(past)
				select {
				case <-timer.C:
				case <-time.After(10 * time.Second):
					t.Fatal("what is due already does not ring")
				}
			}
			timer.Reset(time.Millisecond)
			for len(timer.fired) == 0 {
				time.Sleep(time.Millisecond)
			}
			begin = time.Now()
			timer.Reset(20 * time.Millisecond) // Reset must discard the pending expiry.
			<-timer.C
			if took := time.Since(begin); took < 15*time.Millisecond {
				t.Errorf("rang after %v: that was the time before", took)
			}
			if err := timer.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestTimerResetReplacesDeadline(t *testing.T) {
	timer := NewTimer()
	defer timer.Close()
	begin := time.Now()
	timer.Reset(50 * time.Millisecond)
	timer.Reset(150 * time.Millisecond)
	<-timer.C
	if took := time.Since(begin); took < 150*time.Millisecond {
		t.Errorf("rang after %v", took)
	}
}
