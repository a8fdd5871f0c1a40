package e2e

import (
	"testing"
	"time"
)

func TestBreachOfS1(t *testing.T) {
	for name, tc := range map[string]struct {
		o    Outcome
		want bool
	}{
		"nothing":                          {Outcome{Layer: "address"}, false},
		"two answer":                       {Outcome{Layer: "gate", Double: 1}, true},
		"two have it, one behind its gate": {Outcome{Layer: "gate", Present: time.Second}, false},
		"two have it":                      {Outcome{Layer: "address", Present: 1}, true},
	} {
		if got := tc.o.Breach(); (got != "") != tc.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}
