package longrun

import (
	"flag"
	"runtime/debug"
	"strings"
	"testing"
	"time"
)

var (
	runs      = flag.Uint64("long.n", 10, "number of long runs")
	firstSeed = flag.Uint64("long.seed", 0, "first seed")
)

func TestLongRuns(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(1000))
	summary := Sweep(t.Context(), Options{Seed: *firstSeed}, *runs)
	t.Log(summary)
	if err := summary.Err(); err != nil {
		t.Error(err)
	}
}

func TestRunIsDeterministic(t *testing.T) {
	var a, b strings.Builder
	Sweep(t.Context(), Options{Seed: 5, Trace: &a}, 1)
	Sweep(t.Context(), Options{Seed: 5, Trace: &b}, 1)
	if a.String() != b.String() {
		t.Errorf("the traces differ:\n%s\n%s", &a, &b)
	}
}

func TestSweepFailsIfRuleNeverFired(t *testing.T) {
	if err := (&Summary{runs: MinRunsForAllRules}).Err(); err == nil {
		t.Error("a sweep in which nothing happened has passed")
	}
}

func TestWeakenedPolicyIsCaught(t *testing.T) {
	for _, c := range []struct {
		weak   Weakening
		want   string
		faults []fault
	}{
		{weakEagerGuess, "L5: the cluster interrupts", []fault{{probeBroken, both, 0, 3 * minute}}},
		{weakNoBackoff, "L5: the cluster interrupts", []fault{{probeBroken, both, 0, hour}}},
		{weakNoDependency, "L5: the sessions", []fault{{databaseDown, both, 0, 7 * minute}}},
		{weakNoGuess, "L1: the service has been failing", []fault{{poolExhausted, first, 0, 0}}},
		{weakNoRetry, "L1: the service has been dead", []fault{{badEdit, both, 0, 5 * minute}, {crash, first, 0, 0}}},
	} {
		run := func(weak Weakening) []error {
			p := newPair(scenario{setup: setup{standby: cold, namesDatabase: true}, faults: c.faults}, Options{Weak: weak})
			p.runUntil(warmUp + 20*minute)
			return p.violations
		}
		if got := run(c.weak); len(got) == 0 || !strings.HasPrefix(got[0].Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.weak, got, c.want)
		}
		if got := run(""); len(got) > 0 {
			t.Errorf("without %s: %v", c.weak, got)
		}
	}
}

// The time in which the new owner responds ends the trial of a planned move, and the time in which it waits does not.
func TestJudgeLimitsUndo(t *testing.T) {
	for name, c := range map[string]struct {
		waits     time.Duration // for the database, from the start on the new owner
		isAllowed bool
	}{
		"after a long wait": {110 * time.Second, true},
		"too late":          {time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			// The probe fails on both members, so the cluster itself undoes nothing.
			p := newPair(scenario{setup: setup{standby: cold, waitsForDatabase: true, fillsThreads: true},
				faults: []fault{{probeBroken, both, 0, hour}, {switchover, first, 30 * time.Second, 0},
					{databaseDown, both, 40 * time.Second, c.waits}}}, Options{})
			p.runUntil(warmUp + 280*time.Second)
			owner := p.members[1]
			if !owner.hasVIP || owner.servedShare() == 0 || len(p.violations) > 0 {
				t.Fatalf("the move has failed: %v", p.violations)
			}

			p.judge.checkInterruption(owner)
			if isAllowed := len(p.violations) == 0; isAllowed != c.isAllowed {
				t.Errorf("got %v, %v", p.judge.interruptions, p.violations)
			}
		})
	}
}
