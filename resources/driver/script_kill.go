package driver

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/proc"
	"hacluster/resources"
)

// killReserve is what a kill keeps of its time for what the stop command does not end.
const killReserve = 500 * time.Millisecond

// proofLimit is the least time for the status that proves a kill. The processes are gone by then, and a slow answer
// must not call a human. With the default stop budget it ends before a watchdog starves (deadline.Proof).
const proofLimit = 3 * time.Second

// Kill runs the stop command, for as long as ctx allows or else for the stop limit. What is left then of the processes
// that the start command started is killed. Only status is trusted. If the service still runs then, the stop command
// goes on after the return; see linger.
func (d *script) Kill(ctx context.Context) error {
	ctx, cancel := d.spec.KillContext(ctx)
	defer cancel()
	end, _ := ctx.Deadline()
	orderly, stop := context.WithDeadline(ctx, end.Add(-min(killReserve, time.Until(end)/2)))
	defer stop()
	command := d.beginStop(max(d.spec.PendingTimeout, time.Until(end)))
	stopErr := command.wait(orderly)
	st, err := d.settled(orderly, stopErr == nil)
	//safeguard:script-outlives-stop
	if err != nil || st.Running || st == stillStopping {
		for _, p := range proc.FindMarked(home(d.spec).String()) {
			_ = p.Signal(syscall.SIGKILL) // status tells what is left
		}
		// The time may be used up: status must be asked all the same.
		again, stop := context.WithTimeout(context.WithoutCancel(ctx), proofLimit)
		defer stop()
		st, err = d.settled(again, true)
	}
	//safeguard:stop-cut-short
	if err = d.killed(st, err, stopErr); err != nil && d.linger(command) {
		return err
	}
	command.end()
	return err
}

// stopCommand is one run of the stop command.
type stopCommand struct {
	ctx    context.Context // ends with it
	cancel func()
	done   chan struct{}
	err    error // set when done is closed
}

func (d *script) beginStop(limit time.Duration) *stopCommand {
	c := &stopCommand{done: make(chan struct{})}
	c.ctx, c.cancel = context.WithTimeout(context.Background(), limit)
	go func() {
		defer c.cancel()
		defer close(c.done)
		if c.err = d.run(c.ctx, d.spec.Stop, 0); c.err == nil {
			d.setEnded(true)
		}
	}()
	return c
}

// wait returns the result of the command, or an error when ctx ends first.
func (c *stopCommand) wait(ctx context.Context) error {
	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return fmt.Errorf("its stop command has not finished in time: %w", ctx.Err())
	}
}

// end kills the command if it still runs.
func (c *stopCommand) end() {
	c.cancel()
	<-c.done
}

// linger lets a stop command go on until its time is up, or the service is gone; false: another one does already. No
// kill finds what runs in a container or behind `su -`. If each try killed its stop command, that would run for ever.
func (d *script) linger(c *stopCommand) bool {
	if !d.stopping().Take() {
		return false
	}
	go func() {
		defer d.stopping().Release()
		defer c.end()
		for clock.Sleep(c.ctx, 500*time.Millisecond) {
			if st, err := d.ask(c.ctx, 0); err == nil && !st.Running && !st.Leftovers {
				return
			}
		}
	}()
	return true
}

// stopping is held by the agent or the supervisor while a stop command lingers there.
func (d *script) stopping() Claim {
	return StopOf(d.spec.RunDir, d.spec.Group, d.spec.Name)
}

var stillStopping = resources.Status{Failed: true, Leftovers: true, Detail: "the stop command of a kill still runs"}

// status is ask, unless a stop command lingers: that would end a service that is adopted or started meanwhile.
func (d *script) status(ctx context.Context, epoch uint64) (resources.Status, error) {
	//safeguard:lingering-stop-unseen
	if d.stopping().Held() {
		return stillStopping, nil
	}
	return d.ask(ctx, epoch)
}

// killed returns nil if status says, after a kill, that nothing runs.
func (d *script) killed(st resources.Status, err, stopErr error) error {
	switch {
	case err != nil:
		return fmt.Errorf("killing %s: %w", d.spec.Name, errors.Join(stopErr, err))
	case st.Running && stopErr == nil:
		return fmt.Errorf("killing %s: %w", d.spec.Name, d.stopIgnored())
	case st.Running || st.Leftovers:
		return fmt.Errorf("killing %s: status says: %s: %w", d.spec.Name, st.Detail, errors.Join(ErrStillRunning, stopErr))
	}
	return nil
}

// settled asks status, and again while the service runs and may still be ending, until ctx ends.
func (d *script) settled(ctx context.Context, ending bool) (resources.Status, error) {
	st, err := d.status(ctx, 0)
	for err == nil && (st.Running || st == stillStopping) && ending && clock.Sleep(ctx, 20*time.Millisecond) {
		if again, e := d.status(ctx, 0); ctx.Err() == nil {
			st, err = again, e
		}
	}
	return st, err
}
