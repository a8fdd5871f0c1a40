package main

import (
	"context"
	"sync/atomic"
	"time"

	"hacluster/internal/clock"
)

// autostartMonitor warns if the service is not enabled at boot. Without the warning, the cluster would
// unexpectedly lose this node at its next reboot.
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
