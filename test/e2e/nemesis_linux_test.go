//go:build nemesis

package e2e

import (
	"context"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"hacluster/test/lab"
)

var (
	nemesisRounds = flag.Int("nemesis.rounds", 4, "rounds of each nemesis test; scripts/test does 15")
	nemesisSeed   = flag.Uint64("nemesis.seed", 20260, "seed of the nemesis tests")
)

// TestNemesis checks S1, S2, M1 and M2 under random faults, and that the cluster recovers after each round (L1, M3).
func TestNemesis(t *testing.T) { runNemesis(t, false) }

// TestNemesisWithWitnessStore does the same for two members whose witness store has faults, too.
func TestNemesisWithWitnessStore(t *testing.T) { runNemesis(t, true) }

func runNemesis(t *testing.T, witnessStore bool) {
	n := Nemesis{Seed: *nemesisSeed, Parallel: 2, Bin: t.TempDir(), DiagnosticsDir: filepath.Join(os.TempDir(), "had-nemesis"),
		WitnessStore: witnessStore, OnRound: func(o Round) { t.Log(o) }, Log: func(s string) { t.Log(s) }}
	for r := range *nemesisRounds {
		n.Rounds = append(n.Rounds, r+1)
	}
	t.Logf("seed %d; one round again: scripts/nemesis -seed %d -witness-store=%t -round N", n.Seed, n.Seed, witnessStore)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	if err := BuildNemesis(ctx, n.Bin); err != nil {
		t.Fatal(err)
	}
	results, err := n.Run(ctx)
	if errors.Is(err, lab.ErrNotPermitted) {
		t.Skip("needs root or user namespaces: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range results {
		if r.Stuck != "" {
			t.Errorf("round %d does not converge (L1): %s", r.Round, r.Stuck)
		}
		if r.s1Violation() > 0 {
			t.Errorf("round %d: two nodes answered for %s (S1)", r.Round, r.s1Violation())
		}
		if r.Files.Violation != "" {
			t.Errorf("round %d: %s", r.Round, r.Files.Violation)
		}
		if r.violatesS2() {
			t.Errorf("round %d: the exclusive service ran twice for %s (S2)", r.Round, r.ServiceOverlap)
		}
	}
	if got := len(results); got != *nemesisRounds {
		t.Errorf("%d of %d rounds", got, *nemesisRounds)
	}
	t.Logf("\n%s", results)
}
