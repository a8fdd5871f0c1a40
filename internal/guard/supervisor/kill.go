package supervisor

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/resources"
	"hacluster/resources/driver"
)

// KillAll kills resources in parallel and returns an Action for each one that is not confirmed stopped,
// sorted by group and name. late is the time since their lease expired.
func KillAll(specs []resources.Spec, late time.Duration, log *slog.Logger) (failures []Action) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, s := range specs {
		wg.Go(func() {
			if err := killOne(s, late, log); err != nil {
				log.Error("failed to kill an exclusive resource", "group", s.Group, "resource", s.Name, "err", err)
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

// freezeAll freezes resources in parallel and kills those that cannot be frozen. It returns the resources
// that are confirmed frozen, and a failure for each one that is neither frozen nor confirmed stopped.
func freezeAll(specs []resources.Spec, leaseEnd time.Time, log *slog.Logger) (frozen []resources.Spec, failures []Action) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, s := range specs {
		wg.Go(func() {
			drv, err := driver.New(s, log)
			if err == nil {
				err = resources.Freeze(context.Background(), drv, leaseEnd, s.KillTimeout)
			}
			var killFailures []Action
			if err != nil {
				log.Info("failed to freeze the service; killing "+
					"its processes, if any", "group", s.Group, "resource", s.Name, "reason", err)
				killFailures = KillAll([]resources.Spec{s}, clock.Now().Sub(leaseEnd), log)
			}
			mu.Lock()
			defer mu.Unlock()
			failures = append(failures, killFailures...)
			if err == nil {
				frozen = append(frozen, s)
			}
		})
	}
	wg.Wait()
	return frozen, failures
}

// killOne kills a resource within its kill timeout, allowing at least one second.
//
// The next owner counts the budget from the expiry of the lease. If less than that remains for a scripted
// resource, two attempts run in parallel. The short one kills the processes in time if the stop command
// hangs. The long one lets the stop command finish in case nothing else can stop the service.
func killOne(s resources.Spec, late time.Duration, log *slog.Logger) error {
	timeouts := []time.Duration{max(s.KillTimeout, time.Second)}
	//safeguard:budget-counted-anew
	remaining := s.KillTimeout - late
	if s.IsScripted() && remaining < timeouts[0]-killTolerance {
		timeouts = append(timeouts, max(remaining, killTolerance))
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
			errs[i] = err
			if err == nil {
				cancelAttempts()
			}
		})
	}
	wg.Wait()
	if slices.Contains(errs, nil) { // One successful attempt is enough.
		return nil
	}
	return errs[0]
}

// killTolerance is how late a kill may start and still count as on time. The script driver kills the
// processes 500 ms before its timeout, which covers this delay.
const killTolerance = 200 * time.Millisecond
