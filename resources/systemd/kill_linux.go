package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"hacluster/internal/backoff"

	sdbus "github.com/coreos/go-systemd/v22/dbus"
	"golang.org/x/sys/unix"

	"hacluster/internal/clock"
	"hacluster/internal/proc"
	"hacluster/resources"
)

// bootedBySystemd exists where systemd is the service manager (sd_booted(3)).
var bootedBySystemd = "/run/systemd/system"

// Booted reports that systemd is the service manager of this machine, whether it responds or not.
func Booted() bool {
	_, err := os.Stat(bootedBySystemd)
	return err == nil
}

// busConnect is bus.Connect; a test replaces it by a systemd that does not respond.
var busConnect = Connect

// Kill ends every process of the unit. It uses systemd while that responds, because a queued stop job keeps systemd
// from restarting the unit. If systemd does not respond for a quarter of the stop budget, Kill uses the kernel
// directly, and checks that the unit's cgroup is empty. That proof is as good, with one exception: a systemd that is
// alive but not responding may still run the unit's ExecStopPost= commands.
func (d *Driver) Kill(ctx context.Context) error {
	ctx, cancel := d.spec.KillContext(ctx)
	defer cancel()
	end, _ := ctx.Deadline()
	budget := min(d.spec.StopBudget, time.Until(end))
	answered, done := make(chan struct{}, 1), make(chan error, 1)
	go func() { done <- d.killByBus(ctx, answered) }() // it may block longer than its context: nothing waits for it
	silence := time.NewTimer(budget / 4)
	defer silence.Stop()
	var err error
	for waiting := true; waiting; {
		select {
		case err = <-done:
			if err == nil {
				return nil
			}
			waiting = false
		case <-answered:
			silence.Reset(budget / 4)
		case <-silence.C:
			err, waiting = fmt.Errorf("killing unit %s: systemd does not answer", d.unit), false
		}
	}
	// where systemd never ran, an empty cgroup proves nothing
	if ctx.Err() != nil || !Booted() {
		return err
	}
	d.log.Warn("systemd does not kill the unit, killing what is in its cgroup", "err", err)
	for _, name := range append(resources.UnitNames(cmp.Or(d.spec.Unit, d.unit)), d.unit) {
		if direct := proc.KillService(ctx, name); direct != nil {
			return errors.Join(err, direct)
		}
	}
	return nil
}

// killByBus sends SIGKILL to all processes of the unit's cgroup until none is left. Processes that its ExecStop
// commands start are killed in the next round. It reports each answer of systemd to answered.
func (d *Driver) killByBus(ctx context.Context, answered chan<- struct{}) error {
	s, err := busConnect(ctx)
	if err != nil {
		return fmt.Errorf("killing unit %s: %w", d.unit, err)
	}
	clock.Wake(answered)
	_, p, err := d.show(ctx)
	if err == nil {
		clock.Wake(answered)
		defer d.runs.stopping(ctx, p)()
		d.killFrozen(p)
	}
	if _, err := s.StopUnitContext(ctx, d.unit, stopMode(ctx, s, p), nil); err != nil && !IsNoSuchUnit(err) {
		d.log.Warn("stop job was refused, killing without it", "err", err)
	}
	delays := backoff.Policy{Initial: 2 * time.Millisecond, Max: 50 * time.Millisecond}
	for wait := delays.Initial; ; wait = delays.Next(wait) {
		killErr := s.KillUnitWithTarget(ctx, d.unit, sdbus.All, int32(unix.SIGKILL))
		if IsNothingToKill(killErr) {
			killErr = nil
		}
		left, err := d.Left(ctx)
		if err == nil {
			clock.Wake(answered)
		}
		if err == nil && left.None() {
			return nil
		}
		if left.state == "" { // systemd has finished with the unit and no longer kills the remaining processes
			for _, p := range left.Procs {
				err = errors.Join(err, p.Signal(unix.SIGKILL))
			}
		}
		if !clock.Sleep(ctx, wait) {
			return fmt.Errorf("killing unit %s: %w", d.unit, errors.Join(killErr, err, left.err(), ctx.Err()))
		}
		if again, err := busConnect(ctx); err == nil {
			s = again
		}
	}
}
