package text

import (
	"fmt"
	"testing"
	"time"
)

func TestLogLimiterAllowsEachKindOncePerInterval(t *testing.T) {
	var f LogLimiter
	now := time.Unix(1000, 0)
	pass := func(kind string, after time.Duration) string { return fmt.Sprint(f.Allow(kind, now.Add(after))) }
	got := fmt.Sprint([]string{pass("a", 0), pass("b", 0), pass("a", logInterval-1), pass("a", logInterval),
		pass("a", 2*logInterval)})
	if got != "[0 true 0 true 0 false 1 true 0 true]" {
		t.Error(got)
	}
	for i := range 10 * maxLogKinds {
		f.Allow(fmt.Sprint(i), now)
	}
	if len(f.last) > maxLogKinds {
		t.Errorf("%d kinds are remembered", len(f.last))
	}
}
