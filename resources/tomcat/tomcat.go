// Package tomcat is the driver of a Tomcat that runs as a systemd unit or as a service of Windows. It adds to their
// drivers what the log of Tomcat says: a start is complete when the web applications are deployed, and those that could
// not be deployed are named with the cause.
package tomcat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"hacluster/internal/backoff"
	"hacluster/internal/clock"
	"hacluster/internal/java"
	"hacluster/resources"
)

// Unit is the driver of the unit or service.
type Unit interface {
	resources.Driver
	resources.Watcher
	resources.Adopter
	resources.Warner
}

const (
	lookEvery = 25 * time.Millisecond // at the log, while it starts: clients wait
	askEvery  = 250 * time.Millisecond
	quiet     = time.Second // without a line in the log, after which the JVM is asked
	// mute is how long a JVM that does not answer may log nothing. Then it logs elsewhere, and only the probes tell when
	// it is ready.
	mute = time.Minute
	// chatty is how often the JVM is asked although lines keep coming: they may be of an application that serves already.
	chatty = 10 * time.Second
	// mostDoubled bounds how often the time doubles for which a start may log nothing.
	mostDoubled = 3
)

type driver struct {
	Unit
	name    string        // of the unit
	pending time.Duration // pending_timeout

	mu       sync.Mutex
	wake     func() // of Watch; nil: nobody watches
	starting bool
	silent   int // starts in a row that were ended because they logged nothing
	logs     logs
}

// Wrap makes the driver of a Tomcat from that of its unit, which must be a Unit.
func Wrap(unit resources.NewDriver) resources.NewDriver {
	return func(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
		u, err := unit(s, log)
		if err != nil {
			return nil, err
		}
		name := strings.TrimSuffix(s.Unit, ".service")
		return &driver{Unit: u.(Unit), name: name, pending: s.PendingTimeout, logs: logs{unit: name}}, nil
	}
}

// Start waits until all web applications are deployed. pending_timeout begins again with each line in the logs, for
// ProgressFactor times as long at most.
func (d *driver) Start(ctx context.Context, epoch uint64) error {
	ctx, cancel := context.WithTimeout(ctx, d.pending*resources.ProgressFactor)
	defer cancel()
	d.mu.Lock()
	d.starting = true
	if d.logs.begun && !d.logs.started { // the last start did not end, though it may have been one by hand
		d.silent = max(d.silent, 1)
	}
	patience := backoff.WithMaxDoublings(d.pending, mostDoubled).Delay(d.silent) // it may only be slow, and would be killed for ever
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.starting = false
	}()
	if err := d.Unit.Start(ctx, epoch); err != nil {
		return err
	}
	err := d.deployed(ctx, patience)
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case err == nil:
		d.silent = 0
	case errors.Is(err, context.DeadlineExceeded):
		d.silent++
	}
	return err
}

// deployed waits for the end of a start, which may log nothing for patience.
func (d *driver) deployed(ctx context.Context, patience time.Duration) error {
	begun := time.Now()
	moved, spoken, asked := begun, begun, time.Time{}
	st, answers := resources.Status{Pending: true}, false
	for {
		now := time.Now()
		if since := now.Sub(spoken); since >= chatty || since >= quiet && now.Sub(moved) >= quiet {
			spoken = now
			up, err := isUp(ctx, st.PID)
			if up {
				return nil
			}
			answers = answers || err == nil
		}
		if now.Sub(asked) >= askEvery {
			if seen, err := d.Unit.Status(ctx); err == nil { // else systemd or its bus is being restarted, and Tomcat is not
				st = seen
			}
			asked = now
		}
		d.mu.Lock()
		before := d.logs.doing()
		moves, known := d.logs.look(st)
		doing, started, begins := d.logs.doing(), d.logs.started, d.logs.begun
		wake := d.wake
		d.mu.Unlock()
		if moves {
			moved = now
		}
		if doing != before && wake != nil {
			wake()
		}
		switch {
		case !st.Running && !st.Pending:
			return fmt.Errorf("it ended while it was %s: %s", doing, st.Detail)
		case started, !known, !answers && !begins && now.Sub(begun) >= mute:
			return nil
		case now.Sub(moved) >= patience:
			return fmt.Errorf("%w: it is %s, and has logged nothing for %s", context.DeadlineExceeded, doing, patience)
		}
		if !clock.Sleep(ctx, lookEvery) {
			return fmt.Errorf("it is still %s: %w", doing, ctx.Err())
		}
	}
}

// ofWaiting is where the main thread is when nothing is left to start: it waits for the order to stop.
const ofWaiting = "org.apache.catalina.core.StandardServer.await("

// isUp asks the JVM of a process whether it has finished its start.
func isUp(ctx context.Context, pid int) (bool, error) {
	dump, err := java.FindJVM(family(pid)).Execute(ctx, "threaddump")
	return strings.Contains(dump, ofWaiting), err
}

// Status is that of the unit. While a start waits for the applications, nobody is served yet.
func (d *driver) Status(ctx context.Context) (resources.Status, error) {
	st, err := d.Unit.Status(ctx)
	if err != nil || st.Freeze.Active() { // a frozen JVM logs nothing and cannot be queried
		return st, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if !st.Running {
		d.logs.failed = nil // nobody would see that they were corrected
		return st, nil
	}
	d.logs.look(st)
	if !d.starting && d.logs.starts(st, d.pending) {
		d.logs.confirm(st, func() (bool, error) { return isUp(ctx, st.PID) })
	}
	if d.starting || d.logs.starts(st, d.pending) {
		st.Running, st.Pending, st.Detail, st.Progress = false, true, d.logs.doing(), d.logs.moved
		return st, nil
	}
	for _, f := range d.logs.failed {
		st.Detail += "; " + f.String()
	}
	return st, nil
}

// Freeze implements resources.Freezer where the driver of the unit does.
func (d *driver) Freeze(ctx context.Context, leaseEnd time.Time) error {
	if f, ok := d.Unit.(resources.Freezer); ok {
		return f.Freeze(ctx, leaseEnd)
	}
	return errors.ErrUnsupported
}

// Thaw implements resources.Freezer where the driver of the unit does.
func (d *driver) Thaw(ctx context.Context, leaseEnd time.Time) error {
	if f, ok := d.Unit.(resources.Freezer); ok {
		return f.Thaw(ctx, leaseEnd)
	}
	return errors.ErrUnsupported
}

// Watch is that of the unit, and also reports how a start goes on.
func (d *driver) Watch(ctx context.Context, wake func()) error {
	d.mu.Lock()
	d.wake = wake
	d.mu.Unlock()
	return d.Unit.Watch(ctx, wake)
}

// Warnings also names the applications that were not deployed.
func (d *driver) Warnings(ctx context.Context) []string {
	all := d.Unit.Warnings(ctx)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range d.logs.failed {
		all = append(all, fmt.Sprintf("%s: %s; correct it, and deploy it again", d.name, f))
	}
	return all
}

// String is one fault for people.
func (f failure) String() string {
	return "web application " + f.app + " was not deployed: " + cmp.Or(f.why, "its log has the cause")
}
