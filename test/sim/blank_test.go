package sim

import (
	"testing"

	"hacluster/internal/core/cluster"
)

func TestDecisionsIgnoreHistoryAndExplanations(t *testing.T) {
	var total Stats
	for _, o := range []Options{{}, {Pair: cluster.StandbyCold, OutsideChecks: true}, {Pair: cluster.StandbyCold, UndeclaredData: true}} {
		o.CompareBlanked = true
		stats, seed, err := findViolation(o, *firstSeed, *seeds/4, "")
		if err != nil {
			t.Errorf("seed %d of %+v: %v", seed, o, err)
		}
		total.Add(stats)
	}
	if total.Takeovers == 0 || total.Switchovers == 0 {
		t.Errorf("too few takeovers or switchovers: %s", total)
	}
}
