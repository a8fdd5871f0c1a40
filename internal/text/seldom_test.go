package text

import (
	"fmt"
	"testing"
	"time"
)

func TestEachKindPassesOnceInAWhile(t *testing.T) {
	var f Filter
	now := time.Unix(1000, 0)
	pass := func(kind string, after time.Duration) string { return fmt.Sprint(f.Passes(kind, now.Add(after))) }
	got := fmt.Sprint([]string{pass("a", 0), pass("b", 0), pass("a", every-1), pass("a", every), pass("a", 2*every)})
	if got != "[0 true 0 true 0 false 1 true 0 true]" {
		t.Error(got)
	}
	for i := range 10 * kinds {
		f.Passes(fmt.Sprint(i), now)
	}
	if len(f.last) > kinds {
		t.Errorf("%d kinds are remembered", len(f.last))
	}
}
