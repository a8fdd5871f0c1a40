package runner

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/clock"
	"hacluster/resources"
)

// guardEvery is how often a driver is asked again: an administrator may have changed or fixed a setting.
const guardEvery = 10 * time.Second

// guard stops others from deciding about the resource too, such as systemd with its Restart=, and learns what prevents
// that. It begins before the resource is started, so it also takes over one that is already running.
func (r *Runner) guard() {
	adopter, adopts := r.Driver.(resources.Adopter)
	warner, warns := r.Driver.(resources.Warner)
	if !adopts && !warns {
		return
	}
	told := ""
	for {
		var err error
		if adopts {
			err = bounded(r.ctx, statusTimeout, adopter.Adopt)
		}
		var found []string
		if warns {
			said := make(chan []string, 1) // a call that was abandoned may still end
			if bounded(r.ctx, statusTimeout, func(ctx context.Context) error {
				said <- warner.Warnings(ctx)
				return nil
			}) == nil {
				found = <-said
			}
		}
		if r.ctx.Err() != nil {
			return
		}
		if err != nil {
			if told != err.Error() {
				r.Log.Warn("taking the resource over", "err", err)
				told = err.Error()
			}
			if len(found) == 0 {
				found = []string{err.Error()}
			}
		}
		r.mu.Lock()
		news := !slices.Equal(found, r.warnings)
		r.warnings = found
		r.mu.Unlock()
		if news {
			r.Wake()
		}
		if !clock.Sleep(r.ctx, guardEvery) {
			return
		}
	}
}

// complaints are the warnings about this resource, each with its remedy.
func (r *Runner) complaints() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Concat(r.warnings, r.machine.Warnings())
}
