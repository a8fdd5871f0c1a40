package runner

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/clock"
	"hacluster/resources"
)

// adoptInterval is how often the adoption is repeated, because an administrator may have changed a setting.
const adoptInterval = 10 * time.Second

// adoptPeriodically keeps other managers, such as systemd with Restart=, from controlling the resource, and collects
// the driver's warnings. It does not wait for a start, so it also covers a resource that is already running.
func (r *Runner) adoptPeriodically() {
	adopter, isAdopter := r.cfg.Driver.(resources.Adopter)
	warner, isWarner := r.cfg.Driver.(resources.Warner)
	if !isAdopter && !isWarner {
		return
	}
	var loggedError string
	for r.ctx.Err() == nil {
		var err error
		if isAdopter {
			err = callWithTimeout(r.ctx, statusTimeout, adopter.Adopt)
		}
		var warnings []string
		if isWarner {
			warnings = queryWarnings(r.ctx, warner)
		}
		if r.ctx.Err() != nil {
			return
		}
		if err != nil && err.Error() != loggedError {
			r.cfg.Log.Warn("taking the resource over", "err", err)
			loggedError = err.Error()
		}
		if err != nil && len(warnings) == 0 {
			warnings = []string{err.Error()}
		}
		r.setDriverWarnings(warnings)
		clock.Sleep(r.ctx, adoptInterval)
	}
}

// queryWarnings returns nil if the driver does not return in time.
func queryWarnings(ctx context.Context, warner resources.Warner) []string {
	result := make(chan []string, 1) // An abandoned call may still send its result.
	err := callWithTimeout(ctx, statusTimeout, func(ctx context.Context) error {
		result <- warner.Warnings(ctx)
		return nil
	})
	if err != nil {
		return nil
	}
	return <-result
}

func (r *Runner) setDriverWarnings(warnings []string) {
	r.mu.Lock()
	changed := !slices.Equal(warnings, r.driverWarnings)
	r.driverWarnings = warnings
	r.mu.Unlock()
	if changed {
		r.cfg.Wake()
	}
}

// warnings returns the current warnings of the driver and about the probes.
func (r *Runner) warnings() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Concat(r.driverWarnings, r.machine.Warnings())
}
