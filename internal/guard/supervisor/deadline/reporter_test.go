package deadline

import (
	"testing"
	"time"
)

func TestReporterChoosesDeadline(t *testing.T) {
	second := func(s int) time.Time { return time.Unix(int64(s), 0) }
	var a Reporter
	for _, step := range []struct {
		name  string
		h     Holding
		until time.Time
		send  bool
	}{
		{"the previous agent may have held something", Holding{Inherited: second(11)}, time.Time{}, false},
		{"its lease has expired", Holding{Inherited: second(10)}, time.Time{}, true},
		{"no news", Holding{}, time.Time{}, false},
		{"an address", Holding{Held: true, Lease: second(12)}, second(12), true},
		{"behind the filter", Holding{Held: true, Lease: second(12), BackupDelay: 2 * time.Second}, second(14), true},
		{"an exclusive service", Holding{Held: true, Lease: second(12), BackupDelay: time.Second, Exclusive: true}, second(12),
			true},
		{"the lease is lost", Holding{Held: true}, second(12), false},
		{"all is released", Holding{}, time.Time{}, true},
	} {
		if until, send := a.Step(step.h, second(10)); !until.Equal(step.until) || send != step.send {
			t.Errorf("%s: %v, %t", step.name, until, send)
		}
	}
}
