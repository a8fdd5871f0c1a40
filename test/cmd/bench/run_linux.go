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

	"hacluster/internal/clock"
	"hacluster/test/e2e"
)

// makers of the systems by name.
var makers = map[string]func(bin string) System{
	HadFast: newHad("fast"), HadLan: newHad("lan"), BeforeFast: newBefore("fast"), BeforeLan: newBefore("lan"),
	ByHand: newHand, SingleServer: newSingleServer, HadStandard: newHad("standard"),
	KeepDefault: newKeepalived(KeepDefault), KeepFast: newKeepalived(KeepFast), KeepExtreme: newKeepalived(KeepExtreme),
	PacemakerStock: newPacemaker(PacemakerStock), PacemakerFast: newPacemaker(PacemakerFast),
}

// Plan is a benchmark to run.
type Plan struct {
	N         int      // rounds
	Systems   []string // names
	Scenarios []string // names
	Parallel  int      // how many labs run at the same time; 0 means 1
	Finished  Runs     // results of an interrupted benchmark, which are not measured again
	Bin       string   // folder with had, hactl and testservice
	Say       func(format string, args ...any)
	Done      func(Run) // called after each run, for one at a time
}

// limits of one run.
const (
	readyLimit = 60 * time.Second       // forming, and coming back after a fault
	serveLimit = 90 * time.Second       // a system that does not serve again by then is lost
	watch      = time.Second            // two owners are looked for so long after all is calm
	nothing    = 5 * time.Second        // how long no fault lasts
	stillThere = 300 * time.Millisecond // an overlap that lasted until so long before the end had no end
	stallLimit = 60 * time.Millisecond  // how long the machine may be paused during a run that counts
	aftermath  = 2 * time.Second        // how long a delayed reaction to a pause is waited for, besides quiet and watch
	tries      = 3
)

// Run measures all rounds. In each round every system gets a new lab and goes through its scenarios, in an order that
// rotates from round to round. A system that fails does not stop the others.
func (p Plan) Run(ctx context.Context) error {
	if err := missing(p.Systems); err != nil {
		return err
	}
	slots := make(chan struct{}, max(p.Parallel, 1))
	// The instruments of all labs are threads of this process. They must not wait for the Go scheduler or the garbage
	// collector, because they would report that as a stall of the host.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU() + 3*cap(slots)))
	defer debug.SetGCPercent(debug.SetGCPercent(2000))

	var mu sync.Mutex // guards errs and the calls of Done
	var errs []error
	done := p.Done
	p.Done = func(r Run) {
		mu.Lock()
		defer mu.Unlock()
		done(r)
	}
	var labs sync.WaitGroup
	for round := 1; round <= p.N; round++ {
		for _, system := range p.Systems {
			slots <- struct{}{}
			labs.Go(func() {
				defer func() { <-slots }()
				if ctx.Err() != nil {
					return
				}
				err := p.session(ctx, round, system, p.pendingScenarios(system, round))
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
	return slices.DeleteFunc(turned(p.Scenarios, round-1), func(scenario string) bool {
		finished := slices.ContainsFunc(p.Finished, func(r Run) bool {
			return r.System == system && r.Scenario == scenario && r.Round == round
		})
		return finished || !isMeasured(system, scenario)
	})
}

// isDistorted reports whether a stall of the host may explain a relevant part of the result. A stall never excuses a
// split brain or the reaction to a disturbance.
func (r Run) isDistorted() bool {
	if r.Double > 0 || r.Back.Double > 0 || isDisturbance(r.Scenario) {
		return false
	}
	return r.Stall >= max(stallLimit, r.Outage/10)
}

// turned is a list that begins at another place.
func turned(list []string, by int) []string {
	by %= len(list)
	return slices.Concat(list[by:], list[:by])
}

// session takes one system through a list of scenarios. A system that got stuck is formed anew.
func (p Plan) session(ctx context.Context, round int, name string, scenarios []string) (err error) {
	s := makers[name](p.Bin)
	defer func() { err = errors.Join(err, s.Close()) }()
	var a *Arena
	for _, scenario := range scenarios {
		r := Run{}
		var trouble []string
		for try := 1; ; try++ {
			var err error
			if a == nil {
				begun := time.Now()
				if a, err = s.Form(ctx); err == nil {
					p.Say("%s formed in %s", name, time.Since(begun).Round(100*time.Millisecond))
				}
			}
			if err == nil {
				r, err = one(ctx, s, a, scenario)
			}
			if ctx.Err() != nil {
				return nil
			}
			if err != nil || r.Lost {
				if a = nil; err != nil {
					p.Say("%s, %s: %v", name, scenario, err)
					trouble = append(trouble, err.Error())
				}
				if e := s.Close(); e != nil {
					return errors.Join(err, e)
				}
			}
			if err == nil && (!r.isDistorted() || try >= tries) {
				break
			}
			if len(trouble) == tries {
				return fmt.Errorf("%s, %s: %w", name, scenario, err)
			}
			if err == nil {
				p.Say("%s, %s: outage %s, but the machine was paused for %s; once more", name, scenario,
					r.Outage.Round(time.Millisecond), r.Stall.Round(time.Millisecond))
			}
		}
		r.System, r.Round, r.Trouble = name, round, trouble
		p.Done(r)
	}
	return nil
}

// one is one scenario once.
func one(ctx context.Context, s System, a *Arena, scenario string) (r Run, err error) {
	r.Scenario = scenario
	if err := s.Ready(ctx); err != nil {
		return r, err
	}
	if err := a.steady(ctx); err != nil {
		return r, err
	}
	users := a.startUsers()
	defer users.Close()
	if err := waitForUsers(ctx, users); err != nil {
		return r, err
	}
	// Without a random delay, every failure would hit the same phase of the system's heartbeats and probes.
	if err := wait(ctx, rand.N(time.Second)); err != nil {
		return r, err
	}
	if r.From, err = s.Owner(ctx); err != nil {
		return r, err
	}
	r.At = a.Client.Mark()
	if err := s.Fault(ctx, scenario, r.From); err != nil {
		return r, fmt.Errorf("%s: %w", scenario, err)
	}
	if err := over(ctx, s, a, r); err != nil && !errors.Is(err, errNotServed) {
		return r, err
	} else if err != nil {
		r.Lost, r.LostSessions = true, userCount
	}
	r.To = a.answering()
	if err := a.judge(&r, r.At); err != nil || r.Lost {
		return r, err
	}
	if err := back(ctx, s, a, &r); err != nil {
		return r, err
	}
	err = waitForUsers(ctx, users)
	r.LostSessions = users.Report().Lost
	return r, err
}

// over returns when a fault has had its effect.
func over(ctx context.Context, s System, a *Arena, r Run) error {
	span := time.Duration(0)
	switch {
	case r.Scenario == PlannedMove: // it has ended only when the other one answers
		if err := poll(ctx, serveLimit, func() bool { return a.Client.AnsweredBy(e2e.OtherMember(r.From), r.At) }); err != nil {
			return fmt.Errorf("%w by %s: %w", errNotServed, e2e.OtherMember(r.From), err)
		}
	case r.Scenario == NoFault: // the same for all: the longer one waits, the longer the longest gap
		span = nothing
	case r.Scenario == LossyNetwork:
		span = lossDuration
	case isDisturbance(r.Scenario):
		span = aftermath
	case slices.Contains(lasting, r.Scenario):
		span = s.Patience()
	}
	if err := wait(ctx, span); err != nil {
		return err
	}
	if err := a.steady(ctx); err != nil {
		return err
	}
	return wait(ctx, watch)
}

func wait(ctx context.Context, d time.Duration) error {
	clock.Sleep(ctx, d)
	return ctx.Err()
}

// judge reads the instruments.
func (a *Arena) judge(r *Run, since time.Time) error {
	client, err := a.Client.Report(since)
	if err != nil {
		return err
	}
	answered, err := a.Prober.Report(since)
	if err != nil {
		return err
	}
	r.Outage, r.Failed, r.Double = client.Gap, client.Failed, answered.TotalOverlap
	r.Requests = client.OK + client.Failed
	for _, o := range answered.Overlaps {
		r.Endless = r.Endless || answered.To.Sub(o.To) < stillThere
	}
	r.Stall = answered.LongestGap // its thread goes before almost all others: when it got no processor, hardly anybody did
	return nil
}

// back undoes the fault and looks at what that costs.
func back(ctx context.Context, s System, a *Arena, r *Run) error {
	since := time.Now()
	if err := s.Repair(ctx, r.Scenario, r.From); err != nil {
		return fmt.Errorf("repairing %s: %w", r.Scenario, err)
	}
	if err := s.Ready(ctx); err != nil {
		return err
	}
	if err := a.steady(ctx); err != nil {
		return err
	}
	way := Run{}
	err := a.judge(&way, since)
	r.Back = Back{Outage: way.Outage, Failed: way.Failed, Double: way.Double}
	return err
}
