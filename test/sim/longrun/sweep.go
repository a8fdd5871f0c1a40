package longrun

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"hacluster/internal/core/cluster"
)

// Options configures a sweep.
type Options struct {
	Seed  uint64 // of the first run
	Weak  Weakening
	Trace io.Writer // may be nil; for a sweep of one run only
}

// MinRunsForAllRules is the size from which a sweep fails if some rule never fired.
const MinRunsForAllRules = 200

// Summary is the result of a sweep.
type Summary struct {
	runs          int
	simulated     time.Duration
	losses        map[cluster.Standby]*comparison
	fired         map[string]int // in how many runs
	interruptions map[string]int
	violations    map[uint64][]error // by seed

	longestDead, longestFailing time.Duration
}

type comparison struct{ pair, control Loss }

// Sweep simulates n consecutive seeds on all processors, or fewer if ctx ends.
func Sweep(ctx context.Context, o Options, n uint64) *Summary {
	s := &Summary{losses: map[cluster.Standby]*comparison{cluster.StandbyCold: {}, cluster.StandbyHot: {}},
		fired: map[string]int{}, interruptions: map[string]int{}, violations: map[uint64][]error{}}

	var mu sync.Mutex
	var workers sync.WaitGroup
	seeds := make(chan uint64)
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for seed := range seeds {
				sc := drawScenario(seed)
				p := newPair(sc, o)
				p.runUntil(warmUp + sc.lasts)
				control := runControl(sc)

				mu.Lock()
				s.add(seed, p, control)
				mu.Unlock()
			}
		})
	}

	for i := uint64(0); i < n && ctx.Err() == nil; i++ {
		seeds <- o.Seed + i
	}
	close(seeds)
	workers.Wait()
	return s
}

func (s *Summary) add(seed uint64, p *pair, control Loss) {
	s.runs++
	s.simulated += p.now - warmUp
	s.losses[p.setup.standby].pair.add(p.users.lost)
	s.losses[p.setup.standby].control.add(control)
	s.longestDead = max(s.longestDead, p.judge.longestDead)
	s.longestFailing = max(s.longestFailing, p.judge.longestFailing)
	for key := range p.fired {
		s.fired[key]++
	}
	for allowed, count := range p.judge.interruptions {
		s.interruptions[allowed] += count
	}
	if len(p.violations) > 0 {
		s.violations[seed] = p.violations
	}
}

// runsViolating returns the number of runs that have violated a guarantee, such as "L5".
func (s *Summary) runsViolating(guarantee string) (runs int) {
	for _, all := range s.violations {
		if slices.ContainsFunc(all, func(err error) bool { return strings.HasPrefix(err.Error(), guarantee) }) {
			runs++
		}
	}
	return runs
}

// Err returns the first violation of each of the first failed runs, and the rules that never fired.
func (s *Summary) Err() error {
	const maxReported = 40
	var all []error
	for _, seed := range slices.Sorted(maps.Keys(s.violations))[:min(len(s.violations), maxReported)] {
		all = append(all, fmt.Errorf("seed %d: %w", seed, s.violations[seed][0]))
	}
	if len(all) > 0 {
		all = append(all, errors.New("repeat a run with: scripts/sim -long -trace -seed SEED"))
	}

	for _, rule := range rules {
		if s.runs >= MinRunsForAllRules && s.fired[rule.key] == 0 {
			all = append(all, fmt.Errorf("this rule never fired in %d runs: %s", s.runs, rule.name))
		}
	}
	return errors.Join(all...)
}

// String returns the losses and the counters as tables.
func (s *Summary) String() string {
	var b strings.Builder
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintf(t, "%d long runs, %.0f simulated hours. %d runs violate L1, %d violate L5, and %d fail a check of planned work.\n",
		s.runs, s.simulated.Hours(), s.runsViolating("L1"), s.runsViolating("L5"), s.runsViolating("planned work"))
	fmt.Fprintf(t, "Longest outage with an intact member: %s, or %s if the service was dead.\n",
		s.longestFailing.Round(time.Second), s.longestDead.Round(time.Second))

	fmt.Fprintln(t, "\nSTANDBY\tSECONDS LOST\tBY A SINGLE SERVER\tSESSIONS LOST\tBY A SINGLE SERVER")
	for _, standby := range slices.Sorted(maps.Keys(s.losses)) {
		c := s.losses[standby]
		fmt.Fprintf(t, "%s\t%.0f\t%.0f\t%.0f\t%.0f\n", standby, c.pair.Seconds, c.control.Seconds, c.pair.Sessions, c.control.Sessions)
	}

	fmt.Fprintln(t, "\nTIMES\tA SERVICE THAT SERVED USERS WAS INTERRUPTED BECAUSE")
	for _, allowed := range slices.Sorted(maps.Keys(s.interruptions)) {
		fmt.Fprintf(t, "%d\t%s\n", s.interruptions[allowed], allowed)
	}

	fmt.Fprintln(t, "\nRUNS\tRULE")
	for _, rule := range rules {
		fmt.Fprintf(t, "%d\t%s\n", s.fired[rule.key], rule.name)
	}
	t.Flush()
	return b.String()
}
