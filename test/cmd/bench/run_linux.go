package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/test/e2e"
)

// constructors creates each system, given the directory of the binaries.
var constructors = map[string]func(bin string) System{
	HadFast:    newHad("fast"),
	HadLan:     newHad("lan"),
	BeforeFast: newBefore("fast"),
	BeforeLan:  newBefore("lan"),
	Manual:     newManual, SingleServer: newSingleServer, HadStandard: newHad("standard"),
	KeepalivedDefault: newKeepalived(KeepalivedDefault),
	KeepalivedFast:    newKeepalived(KeepalivedFast),
	KeepalivedExtreme: newKeepalived(KeepalivedExtreme),
	PacemakerDefault:  newPacemaker(PacemakerDefault),
	PacemakerFast:     newPacemaker(PacemakerFast),
}

// Plan is a benchmark to run.
type Plan struct {
	Rounds    int
	Systems   []string
	Scenarios []string
	Parallel  int    // how many labs run at the same time; 0 means 1
	Finished  Runs   // results of an interrupted benchmark, which are not measured again
	Bin       string // directory with had, hactl and testservice
	Logf      func(format string, args ...any)
	OnResult  func(Run) // called after each run, never concurrently
}

// Timing of one run.
const (
	readyTimeout      = 60 * time.Second       // for the first start, and for recovery after a repair
	recoveryTimeout   = 90 * time.Second       // a system that is unavailable for longer counts as not recovered
	splitBrainWindow  = time.Second            // how long to watch for split brain after the service is back
	noFaultDuration   = 5 * time.Second        // length of the scenario without a fault
	ongoingMargin     = 300 * time.Millisecond // a split brain this close to the end of the measurement counts as ongoing
	stallLimit        = 60 * time.Millisecond  // a shorter stall of the host never invalidates a run
	lateReactionDelay = 2 * time.Second        // extra time for a delayed reaction to a pause
	maxAttempts       = 3
)

// Run measures all rounds. In each round every system gets a new lab and goes through its scenarios, in an order that
// rotates from round to round. A system that fails does not stop the others.
func (p Plan) Run(ctx context.Context) error {
	if err := checkInstalled(p.Systems); err != nil {
		return err
	}
	slots := make(chan struct{}, max(p.Parallel, 1))
	// The instruments of all labs are threads of this process. They must not wait for the Go scheduler or the garbage
	// collector, because they would report that as a stall of the host.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU() + 3*cap(slots)))
	defer debug.SetGCPercent(debug.SetGCPercent(2000))

	var mu sync.Mutex // guards errs and the calls of OnResult
	var errs []error
	done := p.OnResult
	p.OnResult = func(r Run) {
		mu.Lock()
		defer mu.Unlock()
		done(r)
	}
	var labs sync.WaitGroup
	for round := 1; round <= p.Rounds; round++ {
		for _, system := range p.Systems {
			slots <- struct{}{}
			labs.Go(func() {
				defer func() { <-slots }()
				if ctx.Err() != nil {
					return
				}
				err := p.runSystem(ctx, round, system, p.pendingScenarios(system, round))
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, err)
			})
		}
	}
	labs.Wait()
	return errors.Join(append(errs, ctx.Err())...)
}

// pendingScenarios lists what is still to be measured for a system in a round.
func (p Plan) pendingScenarios(system string, round int) []string {
	return slices.DeleteFunc(rotate(p.Scenarios, round-1), func(scenario string) bool {
		finished := slices.ContainsFunc(p.Finished, func(r Run) bool {
			return r.System == system && r.Scenario == scenario && r.Round == round
		})
		return finished || !isMeasured(system, scenario)
	})
}

// isDistorted reports whether a stall of the host may explain a relevant part of the result. A stall never excuses a
// split brain or the reaction to a disturbance.
func (r Run) isDistorted() bool {
	if r.SplitBrain > 0 || r.Recovery.SplitBrain > 0 || isDisturbance(r.Scenario) {
		return false
	}
	return r.Stall >= max(stallLimit, r.Outage/10)
}

// rotate returns a copy of list, rotated to the left.
func rotate(list []string, by int) []string {
	by %= len(list)
	return slices.Concat(list[by:], list[:by])
}

// runSystem measures one system in each of the scenarios. It repeats a run that failed or that a stall of the
// host distorted. After a failure, the system starts again in a new lab.
func (p Plan) runSystem(ctx context.Context, round int, name string, scenarios []string) (err error) {
	s := constructors[name](p.Bin)
	defer func() { err = errors.Join(err, s.Close()) }()
	var bed *Testbed
	for _, scenario := range scenarios {
		r := Run{}
		var failedAttempts []string
		for attempt := 1; ; attempt++ {
			var err error
			if bed == nil {
				start := time.Now()
				if bed, err = s.Start(ctx); err == nil {
					p.Logf("%s formed in %s", name, time.Since(start).Round(100*time.Millisecond))
				}
			}
			if err == nil {
				r, err = runScenario(ctx, s, bed, scenario)
			}
			if ctx.Err() != nil {
				return nil
			}
			if err != nil {
				p.Logf("%s, %s: %v", name, scenario, err)
				failedAttempts = append(failedAttempts, err.Error())
			}
			if err != nil || r.NotRecovered {
				bed = nil
				if closeErr := s.Close(); closeErr != nil {
					return errors.Join(err, closeErr)
				}
			}
			if len(failedAttempts) == maxAttempts {
				return fmt.Errorf("%s, %s: %w", name, scenario, err)
			}
			if err != nil {
				continue
			}
			if !r.isDistorted() || attempt >= maxAttempts {
				break
			}
			p.Logf("%s, %s: outage %s, but the machine was paused for %s; once more", name, scenario,
				r.Outage.Round(time.Millisecond), r.Stall.Round(time.Millisecond))
		}
		r.System, r.Round, r.Errors = name, round, failedAttempts
		p.OnResult(r)
	}
	return nil
}

// runScenario injects one fault, measures its effect, repairs it and measures the recovery.
func runScenario(ctx context.Context, s System, bed *Testbed, scenario string) (r Run, err error) {
	r.Scenario = scenario
	if err := s.WaitReady(ctx); err != nil {
		return r, err
	}
	if err := bed.waitSteady(ctx); err != nil {
		return r, err
	}
	users := bed.startUsers()
	defer users.Close()
	if err := waitForUsers(ctx, users); err != nil {
		return r, err
	}
	// Without a random delay, every failure would hit the same phase of the system's heartbeats and probes.
	if err := sleep(ctx, rand.N(time.Second)); err != nil {
		return r, err
	}
	if r.From, err = s.Owner(ctx); err != nil {
		return r, err
	}
	r.At = bed.Client.Mark()
	if err := s.Inject(ctx, scenario, r.From); err != nil {
		return r, fmt.Errorf("%s: %w", scenario, err)
	}
	switch err := waitForReaction(ctx, s, bed, r); {
	case errors.Is(err, errNotServed):
		r.NotRecovered, r.LostSessions = true, userCount
	case err != nil:
		return r, err
	}
	r.To = bed.lastResponder()
	if err := bed.readInstruments(&r, r.At); err != nil || r.NotRecovered {
		return r, err
	}
	if err := measureRecovery(ctx, s, bed, &r); err != nil {
		return r, err
	}
	err = waitForUsers(ctx, users)
	r.LostSessions = users.Report().Lost
	return r, err
}

// waitForReaction waits until the system has reacted to the fault and the service is available. The error
// wraps errNotServed if the service does not come back.
func waitForReaction(ctx context.Context, s System, bed *Testbed, r Run) error {
	span := time.Duration(0)
	switch {
	case r.Scenario == Switchover: // A switchover is complete only when the other member responds.
		target := e2e.OtherMember(r.From)
		if err := poll(ctx, recoveryTimeout, func() bool { return bed.Client.AnsweredBy(target, r.At) }); err != nil {
			return fmt.Errorf("%w by %s: %w", errNotServed, target, err)
		}
	case r.Scenario == NoFault: // All systems wait equally long, because the longest gap grows with the time observed.
		span = noFaultDuration
	case r.Scenario == LossyNetwork:
		span = lossDuration
	case isDisturbance(r.Scenario):
		span = lateReactionDelay
	case slices.Contains(invisibleFaults, r.Scenario):
		span = s.MaxReactionTime()
	}
	if err := sleep(ctx, span); err != nil {
		return err
	}
	if err := bed.waitSteady(ctx); err != nil {
		return err
	}
	return sleep(ctx, splitBrainWindow)
}

func sleep(ctx context.Context, d time.Duration) error {
	clock.Sleep(ctx, d)
	return ctx.Err()
}

// readInstruments stores in r what the client and the prober have observed since the given time.
func (bed *Testbed) readInstruments(r *Run, since time.Time) error {
	client, err := bed.Client.Report(since)
	if err != nil {
		return err
	}
	probes, err := bed.Prober.Report(since)
	if err != nil {
		return err
	}
	r.Outage, r.Failed, r.SplitBrain = client.Gap, client.Failed, probes.TotalOverlap
	r.Requests = client.OK + client.Failed
	for _, o := range probes.Overlaps {
		r.SplitBrainOngoing = r.SplitBrainOngoing || probes.To.Sub(o.To) < ongoingMargin
	}
	r.Stall = probes.LongestGap // The prober has a high priority, so a gap in its probes means that the host stalled.
	return nil
}

// measureRecovery repairs the fault and records the impact of the repair on clients.
func measureRecovery(ctx context.Context, s System, bed *Testbed, r *Run) error {
	since := time.Now()
	if err := s.Repair(ctx, r.Scenario, r.From); err != nil {
		return fmt.Errorf("repairing %s: %w", r.Scenario, err)
	}
	if err := s.WaitReady(ctx); err != nil {
		return err
	}
	if err := bed.waitSteady(ctx); err != nil {
		return err
	}
	measured := Run{}
	err := bed.readInstruments(&measured, since)
	r.Recovery = Recovery{Outage: measured.Outage, Failed: measured.Failed, SplitBrain: measured.SplitBrain}
	return err
}
