package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"hacluster/internal/drill"
	"hacluster/internal/sleep"
)

// makers of the systems by name.
var makers = map[string]func(bin string) System{
	HadFast: newHad("fast"), HadLan: newHad("lan"), BeforeFast: newBefore("fast"), BeforeLan: newBefore("lan"),
	ByHand:      newHand,
	KeepDefault: newKeepalived(KeepDefault), KeepFast: newKeepalived(KeepFast), KeepExtreme: newKeepalived(KeepExtreme),
	PacemakerStock: newPacemaker(PacemakerStock), PacemakerFast: newPacemaker(PacemakerFast),
}

// Plan is a benchmark to run.
type Plan struct {
	N         int      // rounds
	Systems   []string // names
	Scenarios []string // names
	Together  bool     // the systems run at the same time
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
	tries      = 3
)

// Run goes through all rounds. In each round every system is formed, and goes through all scenarios; both orders are
// turned by one from round to round. It returns when ctx ends.
func (p Plan) Run(ctx context.Context) error {
	if err := missing(p.Systems); err != nil {
		return err
	}
	if p.Together {
		return p.together(ctx)
	}
	for round := range p.N {
		for i, name := range turned(p.Systems, round) {
			if err := p.session(ctx, round+1, name, turned(p.Scenarios, round+i)); err != nil || ctx.Err() != nil {
				return errors.Join(err, ctx.Err())
			}
		}
	}
	return nil
}

// together gives each system a network of its own and runs them all at once. They wait most of the time, so many rounds
// take a fraction of the time. They share the processors, which makes the shortest outages longer.
func (p Plan) together(ctx context.Context) error {
	// The instruments of all systems are threads of this process. Each must find a processor of the Go runtime free,
	// and seldom wait for the collector: else it waits for ordinary threads, and takes that for a pause of the machine.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU() + 3*len(p.Systems)))
	defer debug.SetGCPercent(debug.SetGCPercent(2000))
	var one sync.Mutex // calls Done
	done := p.Done
	p.Done = func(r Run) {
		one.Lock()
		defer one.Unlock()
		done(r)
	}
	errs := make([]error, len(p.Systems))
	var all sync.WaitGroup
	for i, name := range p.Systems {
		all.Go(func() {
			for round := 0; round < p.N && errs[i] == nil && ctx.Err() == nil; round++ {
				errs[i] = p.session(ctx, round+1, name, turned(p.Scenarios, round+i))
			}
		})
	}
	all.Wait()
	return errors.Join(append(errs, ctx.Err())...)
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
		if name == ByHand && scenario != PlannedMove && scenario != NoFault {
			continue
		}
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
			twice := r.Double > 0 || r.Back.Double > 0 // no pause excuses that
			if err == nil && (r.Stall < stallLimit || twice || try >= tries) {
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
		r.Lost = true
	}
	r.To = a.answering()
	if err := a.judge(&r, r.At); err != nil || r.Lost {
		return r, err
	}
	return r, back(ctx, s, a, &r)
}

// over returns when a fault has had its effect.
func over(ctx context.Context, s System, a *Arena, r Run) error {
	span := time.Duration(0)
	switch {
	case r.Scenario == PlannedMove: // it has ended only when the other one answers
		if err := poll(ctx, serveLimit, func() bool { return a.Client.AnsweredBy(drill.Other(r.From), r.At) }); err != nil {
			return fmt.Errorf("%w by %s: %w", errNotServed, drill.Other(r.From), err)
		}
	case r.Scenario == NoFault: // the same for all: the longer one waits, the longer the longest gap
		span = nothing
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
	sleep.For(ctx, d)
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
	r.Outage, r.Failed, r.Double = client.Gap, client.Failed, answered.Double
	for _, o := range answered.Overlaps {
		r.Endless = r.Endless || answered.To.Sub(o.To) < stillThere
	}
	r.Stall = answered.Blind // its thread goes before almost all others: when it got no processor, hardly anybody did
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
