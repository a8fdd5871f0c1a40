package runner

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/resources"
)

// adoptInterval is how often the adoption is repeated, because an administrator may have changed a setting.
const adoptInterval = 10 * time.Second

// adoptPeriodically keeps other managers, such as systemd with Restart=, from controlling the resource, and collects
// the driver's conditions. It does not wait for a start, so it also covers a resource that is already running.
func (r *Runner) adoptPeriodically() {
	adopter, isAdopter := r.cfg.Driver.(resources.Adopter)
	reporter, isReporter := r.cfg.Driver.(resources.ConditionReporter)
	if !isAdopter && !isReporter {
		return
	}
	var loggedError string
	for isFirst := true; r.ctx.Err() == nil; isFirst = false {
		var err error
		if isAdopter {
			err = callWithTimeout(r.ctx, statusTimeout, adopter.Adopt)
		}
		var conditions []incident.Condition
		if isReporter {
			conditions = queryConditions(r.ctx, reporter)
		}
		if isFirst { // `hactl protect` disables the unit just after it has added the resource, so this warning may be premature.
			conditions = slices.DeleteFunc(conditions, func(c incident.Condition) bool { return c.Code == catalog.ServiceStartsAtBoot })
		}
		if r.ctx.Err() != nil {
			return
		}
		if err != nil && err.Error() != loggedError {
			r.cfg.Log.Warn("failed to take control of the service's startup and restart settings", "err", err)
			loggedError = err.Error()
		}
		if err != nil && len(conditions) == 0 {
			conditions = []incident.Condition{resources.SettingsUnchecked(err)}
		}
		r.setDriverConditions(conditions)
		clock.Sleep(r.ctx, adoptInterval)
	}
}

// queryConditions returns nil if the driver does not return in time.
func queryConditions(ctx context.Context, reporter resources.ConditionReporter) []incident.Condition {
	result := make(chan []incident.Condition, 1) // An abandoned call may still send its result.
	err := abandonAtClose(ctx, func() error {
		return callWithTimeout(ctx, statusTimeout, func(ctx context.Context) error {
			result <- reporter.Conditions(ctx)
			return nil
		})
	})
	if err != nil {
		return nil
	}
	return <-result
}

func (r *Runner) setDriverConditions(conditions []incident.Condition) {
	r.mu.Lock()
	changed := !slices.EqualFunc(conditions, r.driverConditions, incident.Condition.Equal)
	r.driverConditions = conditions
	r.mu.Unlock()
	if changed {
		r.cfg.Wake()
	}
}

// conditions returns the current problems that the driver and the probes have found.
func (r *Runner) conditions() []incident.Condition {
	var cached []incident.Condition
	if driver, ok := r.cfg.Driver.(cachedConditionReporter); ok {
		cached = driver.Conditions()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	all := slices.Concat(cached, r.driverConditions, r.machine.Conditions(),
		r.probes.certificates.conditions(r.cfg.Resource.Probes, time.Now()))
	for i := range all {
		all[i].Subject.Group, all[i].Subject.Resource = r.cfg.Group, r.cfg.Resource.Name
	}
	return all
}
