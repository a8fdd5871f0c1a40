package main

import (
	"context"
	"sync/atomic"
	"time"

	"hacluster/internal/clock"
)

// autostartMonitor warns when this agent does not start with its machine: nobody would notice before the next reboot, and then one
// node less is left for the next fault.
type autostartMonitor struct{ warning atomic.Pointer[string] }

const autostartCheckInterval = 10 * time.Second

func (b *autostartMonitor) loop(ctx context.Context) {
	for ok := true; ok; ok = clock.Sleep(ctx, autostartCheckInterval) {
		text := autostartWarning(ctx)
		b.warning.Store(&text)
	}
}

func (b *autostartMonitor) warnings() []string {
	if text := b.warning.Load(); text != nil && *text != "" {
		return []string{*text}
	}
	return nil
}
