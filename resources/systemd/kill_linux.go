package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	sdbus "github.com/coreos/go-systemd/v22/dbus"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/backoff"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/resources"
)

// bootedMarkerDir exists where systemd is the service manager (sd_booted(3)).
var bootedMarkerDir = "/run/systemd/system"

// Booted reports whether systemd is the service manager of this machine, even if it does not respond.
func Booted() bool {
	_, err := os.Stat(bootedMarkerDir)
	return err == nil
}

// busConnect is replaced by tests to simulate an unresponsive systemd.
var busConnect = Connect

// Kill kills every process of the unit and of its containers. It does not use the container runtime.
func (d *Driver) Kill(ctx context.Context) error {
	ctx, cancel := d.spec.KillContext(ctx)
	defer cancel()

	// The containers must not run while systemd is slow to respond, and the unit must not run while Close waits for the
	// kernel's cgroup lock. After an error, the last step tries again.
	var closing sync.WaitGroup
	closing.Go(func() { _ = d.slice().Close() })
	unitErr := d.killUnit(ctx)
	closing.Wait()

	return errors.Join(unitErr, d.slice().Kill(ctx), d.stopTriggered(ctx, (*Driver).Kill))
}

// killUnit kills every process of the unit. It prefers systemd, because a queued stop job keeps systemd from
// restarting the unit. If systemd fails, or does not respond for a quarter of the kill timeout, killUnit empties
// the unit's cgroup through the kernel. That is equally safe, except that systemd may still run the unit's
// ExecStopPost= commands. ctx must have a deadline.
func (d *Driver) killUnit(ctx context.Context) error {
	deadline, _ := ctx.Deadline()
	budget := min(d.spec.KillTimeout, time.Until(deadline))
	err := d.tryKillViaSystemd(ctx, budget/4)
	if err == nil {
		return nil
	}
	// On a machine without systemd, a missing cgroup proves nothing.
	if ctx.Err() != nil || !Booted() {
		return err
	}
	d.log.Warn("failed to kill the unit through systemd; killing the processes in its cgroup directly", "err", err)
	for _, name := range append(resources.UnitNames(cmp.Or(d.spec.Unit, d.unit)), d.unit) {
		if kernelErr := proc.KillService(ctx, name); kernelErr != nil {
			return errors.Join(err, kernelErr)
		}
	}
	return nil
}

// tryKillViaSystemd runs killViaSystemd, but stops waiting for it when systemd has not replied for replyTimeout.
func (d *Driver) tryKillViaSystemd(ctx context.Context, replyTimeout time.Duration) error {
	replied := make(chan struct{}, 1)
	done := make(chan error, 1)
	go func() { done <- d.killViaSystemd(ctx, replied) }() // The call may block beyond its context.
	timeout := time.NewTimer(replyTimeout)
	defer timeout.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-replied:
			timeout.Reset(replyTimeout)
		case <-timeout.C:
			return fmt.Errorf("killing unit %s: systemd is not responding", d.unit)
		}
	}
}

// killViaSystemd queues a stop job and sends SIGKILL to the unit until no process is left. It takes several
// rounds, because ExecStop= commands start new processes. Each reply of systemd is signaled on replied.
func (d *Driver) killViaSystemd(ctx context.Context, replied chan<- struct{}) error {
	conn, err := busConnect(ctx)
	if err != nil {
		return fmt.Errorf("killing unit %s: %w", d.unit, err)
	}
	clock.Wake(replied)
	_, p, err := d.show(ctx)
	if err == nil {
		clock.Wake(replied)
		done := d.runs.beginClusterStop(ctx, p)
		defer done()
		d.killFrozen(p)
	}
	if _, err := conn.StopUnitContext(ctx, d.unit, stopMode(ctx, conn, p), nil); err != nil && !isNoSuchUnit(err) {
		d.log.Warn("systemd refused the stop job; killing the unit anyway", "err", err)
	}
	delays := backoff.Policy{Initial: 2 * time.Millisecond, Max: 50 * time.Millisecond}
	for wait := delays.Initial; ; wait = delays.Next(wait) {
		killErr := conn.KillUnitWithTarget(ctx, d.unit, sdbus.All, int32(unix.SIGKILL))
		if isNothingToKill(killErr) {
			killErr = nil
		}
		left, err := d.Leftovers(ctx)
		if err == nil {
			clock.Wake(replied)
		}
		if err == nil && left.None() {
			return nil
		}
		if left.state == "" { // systemd considers the unit stopped and no longer kills its processes.
			for _, p := range left.Procs {
				err = errors.Join(err, p.Signal(unix.SIGKILL))
			}
		}
		if !clock.Sleep(ctx, wait) {
			return fmt.Errorf("killing unit %s: %w", d.unit, errors.Join(killErr, err, left.err(), ctx.Err()))
		}
		if current, err := busConnect(ctx); err == nil {
			conn = current
		}
	}
}
