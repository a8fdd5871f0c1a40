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
func KillAll(specs []resources.Spec, late time.Duration, log *slog.Logger) (left []Action) {
	var all sync.WaitGroup
	var mu sync.Mutex
	for _, s := range specs {
		all.Go(func() {
			if err := killOne(s, late, log); err != nil {
				log.Error("killing an exclusive resource", "group", s.Group, "resource", s.Name, "err", err)
				mu.Lock()
				left = append(left, Action{Group: s.Group, Resource: s.Name, Why: err.Error(), At: time.Now()})
				mu.Unlock()
			}
		})
	}
	all.Wait()
	slices.SortFunc(left, func(a, b Action) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Resource, b.Resource))
	})
	return left
}

// freezeAll freezes resources in parallel, and kills each one that cannot be frozen. It returns the resources that are
// confirmed frozen, and those that are neither frozen nor proven gone.
func freezeAll(specs []resources.Spec, leaseEnd time.Time, log *slog.Logger) (frozen []resources.Spec, left []Action) {
	var all sync.WaitGroup
	var mu sync.Mutex
	for _, s := range specs {
		all.Go(func() {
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
			left = append(left, unproven...)
			if err == nil {
				frozen = append(frozen, s)
			}
		})
	}
	all.Wait()
	return frozen, left
}

// killOne gives a kill its stop budget, or a second. The next owner counts the budget from the end of the lease. Where
// that leaves less, a second kill keeps to it beside the first: it ends the processes in time if the stop command
// hangs, and the first lets that command finish if only it can end the service.
func killOne(s resources.Spec, late time.Duration, log *slog.Logger) error {
	limits := []time.Duration{max(s.StopBudget, time.Second)}
	//safeguard:budget-counted-anew
	if left := s.StopBudget - late; s.Scripted() && left < limits[0]-onTime {
		limits = append(limits, max(left, onTime))
	}
	unproven, proven := context.WithCancel(context.Background())
	defer proven()
	errs := make([]error, len(limits))
	var all sync.WaitGroup
	for i, limit := range limits {
		all.Go(func() {
			ctx, cancel := context.WithTimeout(unproven, limit)
			defer cancel()
			drv, err := driver.New(s, log)
			if err == nil {
				err = drv.Kill(ctx)
			}
			if errs[i] = err; err == nil {
				proven()
			}
		})
	}
	if all.Wait(); unproven.Err() != nil {
		return nil
	}
	return errs[0]
}

// onTime is how late a kill may begin and still count as punctual. A script's kill ends the processes 500 ms before its
// time has expired, which covers that.
const onTime = 200 * time.Millisecond
