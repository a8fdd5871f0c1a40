package supervisor

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/resources"
	"hacluster/resources/driver"
)

// KillAll kills resources in parallel, and returns which of them cannot be proven gone, and why. late is how long ago
// their lease has ended.
func KillAll(specs []resources.Spec, late time.Duration, log *slog.Logger) (failures []Action) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, s := range specs {
		wg.Go(func() {
			if err := killOne(s, late, log); err != nil {
				log.Error("killing an exclusive resource", "group", s.Group, "resource", s.Name, "err", err)
				mu.Lock()
				failures = append(failures, Action{Group: s.Group, Resource: s.Name, Reason: err.Error(), At: time.Now()})
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	slices.SortFunc(failures, func(a, b Action) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Resource, b.Resource))
	})
	return failures
}

// freezeAll freezes resources in parallel, and kills each one that cannot be frozen. It returns the resources that are
// confirmed frozen, and those that are neither frozen nor proven gone.
func freezeAll(specs []resources.Spec, leaseEnd time.Time, log *slog.Logger) (frozen []resources.Spec, failures []Action) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, s := range specs {
		wg.Go(func() {
			drv, err := driver.New(s, log)
			if err == nil {
				err = resources.Freeze(context.Background(), drv, leaseEnd, s.StopBudget)
			}
			var unproven []Action
			if err != nil {
				log.Info("service cannot be frozen; killing its processes, if any", "group", s.Group, "resource", s.Name, "reason", err)
				unproven = KillAll([]resources.Spec{s}, clock.Now().Sub(leaseEnd), log)
			}
			mu.Lock()
			defer mu.Unlock()
			failures = append(failures, unproven...)
			if err == nil {
				frozen = append(frozen, s)
			}
		})
	}
	wg.Wait()
	return frozen, failures
}

// killOne gives a kill its stop budget, or a second. The next owner counts the budget from the end of the lease. Where
// that leaves less, a second kill keeps to it beside the first: it ends the processes in time if the stop command
// hangs, and the first lets that command finish if only it can end the service.
func killOne(s resources.Spec, late time.Duration, log *slog.Logger) error {
	timeouts := []time.Duration{max(s.StopBudget, time.Second)}
	//safeguard:budget-counted-anew
	if left := s.StopBudget - late; s.Scripted() && left < timeouts[0]-killTolerance {
		timeouts = append(timeouts, max(left, killTolerance))
	}
	attempts, cancelAttempts := context.WithCancel(context.Background())
	defer cancelAttempts()
	errs := make([]error, len(timeouts))
	var wg sync.WaitGroup
	for i, timeout := range timeouts {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(attempts, timeout)
			defer cancel()
			drv, err := driver.New(s, log)
			if err == nil {
				err = drv.Kill(ctx)
			}
			if errs[i] = err; err == nil {
				cancelAttempts()
			}
		})
	}
	if wg.Wait(); attempts.Err() != nil {
		return nil
	}
	return errs[0]
}

// killTolerance is how late a kill may begin and still count as punctual. A script's kill ends the processes 500 ms before its
// time has expired, which covers that.
const killTolerance = 200 * time.Millisecond
