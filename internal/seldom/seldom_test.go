package seldom

import (
	"fmt"
	"testing"
	"time"
)

func TestEachKindPassesOnceInAWhile(t *testing.T) {
	var f Filter
	now := time.Unix(1000, 0)
	got := fmt.Sprint(f.Passes("a", now), f.Passes("b", now), f.Passes("a", now.Add(every-1)),
		f.Passes("a", now.Add(every)))
	if got != "true true false true" {
		t.Error(got)
	}
	for i := range 10 * kinds {
		f.Passes(fmt.Sprint(i), now)
	}
	if len(f.last) > kinds {
		t.Errorf("%d kinds are remembered", len(f.last))
	}
}
