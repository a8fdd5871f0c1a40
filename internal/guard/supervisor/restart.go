package supervisor

import (
	"context"
	"time"

	"hacluster/internal/base/clock"
)

const (
	restartPollInterval = 500 * time.Millisecond
	// restartSettleTime is how long a restart must have been harmless. The agent reports a new lease first, and then
	// thaws the services and adds the VIPs.
	restartSettleTime = 5 * time.Second
	// maxRestartPostponement is short because systemd cannot stop the unit in that time, which delays a shutdown.
	maxRestartPostponement = time.Minute
)

// WaitForHarmlessRestart returns true once had can restart without stopping a service, and false if ctx is canceled.
// For a limited time, and only while the lease is being enforced, it calls postponeKill to ask the service manager for
// patience. now reads the boot-time clock.
func (s *Supervisor) WaitForHarmlessRestart(ctx context.Context, now clock.Clock, postponeKill func()) bool {
	// The durations count polls, so that another pause of the machine does not add to them.
	var waited, harmlessFor time.Duration
	for harmlessFor < restartSettleTime {
		clock.Sleep(ctx, restartPollInterval)
		if ctx.Err() != nil {
			return false
		}
		waited += restartPollInterval

		//safeguard:stuck-supervisor-postpones-kill
		isEnforcing := s.watchdogResetReason(now()) == ""
		if isEnforcing && waited <= maxRestartPostponement {
			postponeKill()
		}

		s.mu.Lock()
		isHarmless := s.tracker.IsRestartHarmless(now())
		s.mu.Unlock()
		if isHarmless {
			harmlessFor += restartPollInterval
		} else {
			harmlessFor = 0
		}
	}
	return true
}
