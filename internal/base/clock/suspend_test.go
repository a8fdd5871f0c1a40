package clock

import (
	"testing"
	"time"
)

func TestSuspendIsDetectedOnce(t *testing.T) {
	asleep := 3 * time.Hour // This suspend precedes the detector.
	s := NewSuspendDetector(func() time.Duration { return asleep })
	if d := s.Detect(); d != 0 {
		t.Errorf("noticed %v of what was before", d)
	}
	asleep += 300 * time.Millisecond
	if d := s.Detect(); d != 300*time.Millisecond {
		t.Errorf("noticed %v, want 300ms", d)
	}
	if d := s.Detect(); d != 0 {
		t.Errorf("noticed %v a second time", d)
	}
	for range 100 { // Suspends below the threshold accumulate.
		asleep += minSuspend / 10
		if d := s.Detect(); d != 0 {
			asleep = 0
			break
		}
	}
	if asleep != 0 {
		t.Error("many short suspends were never noticed")
	}
}

func TestNoSuspendIsDetectedWhileRunning(t *testing.T) {
	s := NewSuspendDetector(nil)
	for end := time.Now().Add(100 * time.Millisecond); time.Now().Before(end); {
		if d := s.Detect(); d != 0 {
			t.Fatalf("noticed a suspend of %v while running", d)
		}
	}
}
