package agent

import (
	"testing"
	"time"
)

func TestHeldUntil(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	for name, c := range map[string]struct {
		holding map[string]bool
		leased  map[string]time.Time
		until   time.Time
		held    bool
	}{
		"nothing":       {nil, map[string]time.Time{"a": at(1)}, time.Time{}, false},
		"what was held": {map[string]bool{"a": false}, map[string]time.Time{"a": at(1)}, time.Time{}, false},
		"the lease that ends first": {map[string]bool{"a": true, "b": true},
			map[string]time.Time{"a": at(2), "b": at(1)}, at(1), true},
		"one of them has no lease": {map[string]bool{"a": true, "b": true}, map[string]time.Time{"a": at(2)}, at(2),
			true},
		"what is held without a lease": {map[string]bool{"a": true}, nil, time.Time{}, true},
	} {
		if until, held := heldUntil(c.holding, c.leased); !until.Equal(c.until) || held != c.held {
			t.Errorf("%s: %v, %t", name, until, held)
		}
	}
}
