package main

import (
	"context"
	"sync/atomic"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// autostartMonitor warns if the service is not enabled at boot. Without the warning, the cluster would
// unexpectedly lose this node at its next reboot.
type autostartMonitor struct {
	enableCommand atomic.Pointer[string] // the result of the latest call of autostartRemedy
}

const autostartCheckInterval = 10 * time.Second

// loop repeats the check until ctx is canceled.
func (m *autostartMonitor) loop(ctx context.Context) {
	for {
		command := autostartRemedy(ctx)
		m.enableCommand.Store(&command)
		if !clock.Sleep(ctx, autostartCheckInterval) {
			return
		}
	}
}

func (m *autostartMonitor) conditions() []incident.Condition {
	if command := m.enableCommand.Load(); command != nil && *command != "" {
		return []incident.Condition{incident.New(catalog.AgentNotEnabled, incident.Subject{}, "command", *command)}
	}
	return nil
}
