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

func (m *autostartMonitor) loop(ctx context.Context) {
	for ok := true; ok; ok = clock.Sleep(ctx, autostartCheckInterval) {
		text := autostartWarning(ctx)
		m.warning.Store(&text)
	}
}

func (m *autostartMonitor) warnings() []string {
	if text := m.warning.Load(); text != nil && *text != "" {
		return []string{*text}
	}
	return nil
}
