package e2e

import (
	"testing"
	"time"
)

func TestOutcomeViolation(t *testing.T) {
	for name, tc := range map[string]struct {
		o    Outcome
		want bool
	}{
		"nothing":                            {Outcome{Layer: "address"}, false},
		"two answer":                         {Outcome{Layer: "gate", SplitBrain: 1}, true},
		"two have it, one behind its filter": {Outcome{Layer: "gate", DuplicateVIP: time.Second}, false},
		"two have it":                        {Outcome{Layer: "address", DuplicateVIP: 1}, true},
	} {
		if got := tc.o.Violation(); (got != "") != tc.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}
