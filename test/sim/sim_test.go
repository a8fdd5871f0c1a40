package sim

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/lease"
)

var (
	seeds       = flag.Int("sim.n", 40, "number of seeds to run")
	firstSeed   = flag.Uint64("sim.seed", 0, "first seed")
	profileFlag = flag.String("sim.profile", "",
		"force a fault profile: moves, mute, edge, pause, timing, freeze, kill, suspend, late, unlucky, power, fence, "+
			"drain, life, lease, busy, replace")
	traceLen = flag.Int("sim.trace", 120, "number of trace lines to print for a failing seed")
	weakFlag = flag.String("sim.weak", "", "disable the named safeguard")
)

// findViolation runs up to n seeds and returns the lowest one with a violation whose message starts with
// prefix.
func findViolation(o Options, first uint64, n int, prefix string) (total Stats, bad uint64, err error) {
	Sweep(o, first, uint64(n), func(seed uint64, s Stats, e error) bool {
		total.Add(s)
		matches := e != nil && strings.HasPrefix(e.Error(), prefix)
		if matches && (err == nil || seed < bad) {
			bad = seed
			err = e
		}
		return err == nil
	})
	return total, bad, err
}

func failWithTrace(t *testing.T, seed uint64, err error) {
	t.Helper()
	o := Options{Seed: seed, Weak: Weakening(*weakFlag), Profile: Profile(*profileFlag), TraceLines: *traceLen}
	_, trace, again := Run(o)
	t.Fatalf("seed %d: %v\n%s\nsecond run: %v\nrepeat with: scripts/sim -trace -seed %d -profile %q -weak %q",
		seed, err, trace, again, seed, o.Profile, o.Weak)
}

// TestSeeds checks S1, S2, S3, the invariants and L1 to L4 over many random clusters.
func TestSeeds(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	start := time.Now()
	total, bad, err := findViolation(Options{Weak: Weakening(*weakFlag), Profile: Profile(*profileFlag)}, *firstSeed,
		*seeds, "")
	if err != nil {
		failWithTrace(t, bad, err)
	}
	t.Logf("%d seeds, %.0f s of cluster time in %s: %s", *seeds, total.Simulated.Seconds(),
		time.Since(start).Round(time.Millisecond), total)
	if *seeds < 100 || *profileFlag != "" {
		return
	}
	// The guarantees hold trivially if the runs never reach the interesting situations.
	if total.Takeovers < *seeds/2 || total.Switchovers < *seeds/2 {
		t.Errorf("too few takeovers or switchovers: %s", total)
	}
	for name, count := range map[string]int{
		"FencedTakeovers":   total.FencedTakeovers,
		"AgentRestarts":     total.AgentRestarts,
		"ToleratedPauses":   total.ToleratedPauses,
		"Replaced":          total.Replaced,
		"IdleNodeLosses":    total.IdleNodeLosses,
		"Drains":            total.Drains,
		"OverlappingDrains": total.OverlappingDrains,
		"FinishedConns":     total.FinishedConns,
		"Thawed":            total.Thawed,
	} {
		if count == 0 {
			t.Errorf("Stats.%s is zero after %d seeds", name, *seeds)
		}
	}
	for _, f := range total.Injected() {
		if f.N == 0 && *seeds >= 1000 {
			t.Errorf("no fault %q in %d seeds", f.Name, *seeds)
		}
	}
}

// TestMemberWithoutFilter checks the safety guarantees when one member has no filter and needs longer leases.
func TestMemberWithoutFilter(t *testing.T) {
	for _, late := range []time.Duration{linuxRemovalDelay, lease.AssumedRemovalDelay} {
		total, bad, err := findViolation(Options{VIPRemovalDelay: late}, *firstSeed, *seeds/4, "S")
		if err != nil {
			t.Errorf("%v late, seed %d: %v", late, bad, err)
		} else if *seeds >= 400 && (total.Takeovers < *seeds/8 || total.Switchovers < *seeds/8) {
			t.Errorf("%v late: too few takeovers or switchovers: %s", late, total)
		}
		t.Logf("%v late: %s", late, total)
	}
}

// TestKnownSeeds runs the seeds that have found a bug in the past.
func TestKnownSeeds(t *testing.T) {
	f, err := os.Open("testdata/seeds.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		text, _, _ := strings.Cut(lines.Text(), "#")
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := Run(Options{Seed: seed}); err != nil {
			failWithTrace(t, seed, err)
		}
	}
}

func TestRunIsDeterministic(t *testing.T) {
	for seed := range uint64(5) {
		a, traceA, errA := Run(Options{Seed: seed, TraceLines: 1000})
		b, traceB, errB := Run(Options{Seed: seed, TraceLines: 1000})
		if a != b || traceA != traceB || fmt.Sprint(errA) != fmt.Sprint(errB) {
			t.Errorf("seed %d ran differently the second time:\n%+v %v\n%+v %v", seed, a, errA, b, errB)
		}
	}
}
