package main

import (
	"context"
	"sync/atomic"
	"time"

	"hacluster/internal/clock"
)

// boots warns when this agent does not start with its machine: nobody would notice before the next reboot, and then one
// node less is left for the next fault.
type boots struct{ warning atomic.Pointer[string] }

const bootsEvery = 10 * time.Second

func (b *boots) loop(ctx context.Context) {
	for ok := true; ok; ok = clock.Sleep(ctx, bootsEvery) {
		text := notAtBoot(ctx)
		b.warning.Store(&text)
	}
}

func (b *boots) warnings() []string {
	if text := b.warning.Load(); text != nil && *text != "" {
		return []string{*text}
	}
	return nil
}
