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

// loop refreshes the warning until ctx is canceled.
func (m *autostartMonitor) loop(ctx context.Context) {
	for {
		warning := autostartWarning(ctx)
		m.warning.Store(&warning)
		if !clock.Sleep(ctx, autostartCheckInterval) {
			return
		}
	}
}

func (m *autostartMonitor) warnings() []string {
	if text := m.warning.Load(); text != nil && *text != "" {
		return []string{*text}
	}
	return nil
}
