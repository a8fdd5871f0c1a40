// Package tomcat implements the driver for a Tomcat that runs as a systemd unit or a Windows service. It
// extends their drivers by reading Tomcat's logs: a start is complete only when the web applications are
// deployed, and failed deployments are reported with their cause.
package tomcat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/app/java"
	"hacluster/internal/base/backoff"
	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/resources"
)

// Unit is the driver of the underlying systemd unit or Windows service.
type Unit interface {
	resources.Driver
	resources.Watcher
	resources.Adopter
	resources.ConditionReporter
}

const (
	logPollInterval    = 25 * time.Millisecond // short, because clients are waiting for the startup
	statusPollInterval = 250 * time.Millisecond
	logIdleDelay       = time.Second // time without a log line after which the JVM is queried
	// firstLogTimeout is how long to wait for the first log line if the JVM cannot be queried. After that,
	// Tomcat is assumed to log elsewhere, and only the probes determine when it is ready.
	firstLogTimeout = time.Minute
	// jvmQueryInterval is how often the JVM is queried while lines keep arriving, since they may come from an
	// application that is already running.
	jvmQueryInterval = 10 * time.Second
	// maxTimeoutDoublings limits how often the idle timeout of a start is doubled.
	maxTimeoutDoublings = 3
)

// driver decorates the driver of a unit. Stop, Kill, Adopt and Disown are inherited unchanged.
type driver struct {
	Unit
	spec resources.Spec
	//lint:ignore U1000 A stopped Tomcat is checked only on Linux.
	unpacked installation.UnpackChecker
	//lint:ignore U1000 See above.
	java javaChecker

	limit atomic.Pointer[resources.StartLimit]

	mu             sync.Mutex
	wake           func() // callback of Watch, or nil
	starting       bool
	timedOutStarts int // number of consecutive starts that timed out
	logs           logReader
}

// Wrap turns the constructor of a unit's driver into the constructor of a Tomcat driver. The wrapped driver
// must implement Unit.
func Wrap(unit resources.NewDriver) resources.NewDriver {
	return func(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
		u, err := unit(s, log)
		if err != nil {
			return nil, err
		}
		name := strings.TrimSuffix(s.Unit, ".service")
		d := &driver{Unit: u.(Unit), spec: s, logs: logReader{unit: name, secrets: s.ProbeSecrets}}
		d.LimitStart(resources.StartLimit{Idle: s.PendingTimeout, Total: s.PendingTimeout})
		return d, nil
	}
}

// LimitStart implements resources.StartLimiter.
func (d *driver) LimitStart(limit resources.StartLimit) { d.limit.Store(&limit) }

// Start starts the unit and waits until all web applications are deployed. Each log line restarts the idle time of the
// limit, until ctx ends.
func (d *driver) Start(ctx context.Context, epoch uint64) error {
	d.mu.Lock()
	d.starting = true
	if d.logs.parser.sawStartup && !d.logs.parser.startupComplete {
		// The previous startup, possibly a manual one, did not complete.
		d.timedOutStarts = max(d.timedOutStarts, 1)
	}
	timedOutStarts := d.timedOutStarts
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.starting = false
	}()
	if err := d.Unit.Start(ctx, epoch); err != nil {
		return err
	}
	err := d.waitForStartup(ctx, timedOutStarts)
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case err == nil:
		d.timedOutStarts = 0
	case errors.Is(err, context.DeadlineExceeded):
		d.timedOutStarts++
	}
	return err
}

// waitForStartup waits until the log or the JVM shows that the startup is complete, or until it is clear that
// neither can. It fails if Tomcat exits or logs nothing for too long.
func (d *driver) waitForStartup(ctx context.Context, timedOutStarts int) error {
	var (
		began           = time.Now()
		lastLogLine     = began
		lastJVMQuery    = began
		lastStatusQuery time.Time
		jvmResponds     bool
		st              = resources.Status{Pending: true}
	)
	for {
		now := time.Now()
		queryInterval := jvmQueryInterval
		if now.Sub(lastLogLine) >= logIdleDelay {
			queryInterval = logIdleDelay
		}
		if now.Sub(lastJVMQuery) >= queryInterval {
			lastJVMQuery = now
			complete, err := isStartupComplete(ctx, st)
			if complete {
				return nil
			}
			jvmResponds = jvmResponds || err == nil
		}
		if now.Sub(lastStatusQuery) >= statusPollInterval {
			lastStatusQuery = now
			// An error means that systemd or its bus is restarting, which does not affect Tomcat.
			if current, err := d.Unit.Status(ctx); err == nil {
				st = current
			}
		}

		p := d.pollLogs(st)
		if p.newLines {
			lastLogLine = now
		}
		logsElsewhere := !p.sawStartup && now.Sub(began) >= firstLogTimeout

		// A Tomcat that is merely slow would be killed at every attempt unless the timeout grows.
		idleTimeout := backoff.WithMaxDoublings(d.limit.Load().Idle, maxTimeoutDoublings).Delay(timedOutStarts)
		switch {
		case !st.Running && !st.Pending:
			return fmt.Errorf("the Tomcat process exited while %s: %s", p.activity, st.Detail)
		case p.complete:
			return nil
		case !p.logsUsable, logsElsewhere && !jvmResponds: // Only the probes can determine readiness.
			return nil
		case now.Sub(lastLogLine) >= idleTimeout:
			return fmt.Errorf("%w: Tomcat is still %s and has logged nothing for %s",
				context.DeadlineExceeded, p.activity, idleTimeout)
		}
		if !clock.Sleep(ctx, logPollInterval) {
			return fmt.Errorf("the Tomcat process is still %s: %w", p.activity, ctx.Err())
		}
	}
}

// startupProgress is the state of a startup according to the logs.
type startupProgress struct {
	logsUsable bool // false if the log files cannot be located
	newLines   bool
	sawStartup bool
	complete   bool
	activity   string
}

// pollLogs reads new log lines, and wakes the watcher if the activity has changed.
func (d *driver) pollLogs(st resources.Status) (p startupProgress) {
	d.mu.Lock()
	previous := d.logs.activity()
	p.newLines, p.logsUsable = d.logs.poll(st)
	p.sawStartup = d.logs.parser.sawStartup
	p.complete = d.logs.parser.startupComplete
	p.activity = d.logs.activity()
	wake := d.wake
	d.mu.Unlock()
	if p.activity != previous && wake != nil {
		wake()
	}
	return p
}

// awaitFrame appears in a thread dump once the startup is complete and the main thread waits for the shutdown
// command.
const awaitFrame = "org.apache.catalina.core.StandardServer.await("

// isStartupComplete takes a thread dump to check whether the Tomcat of a unit has completed its
// startup.
func isStartupComplete(ctx context.Context, st resources.Status) (bool, error) {
	dump, err := java.FindJVM(processTree(st.PID), st.User).Execute(ctx, "threaddump")
	return strings.Contains(dump, awaitFrame), err
}

// Status returns the status of the unit, but reports Pending until the web applications are deployed.
func (d *driver) Status(ctx context.Context) (resources.Status, error) {
	st, err := d.Unit.Status(ctx)
	if err != nil || st.Freeze.Active() { // A frozen JVM logs nothing and cannot be queried.
		return st, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if !st.Running {
		if !st.Pending {
			d.logs.finish(st)
		}
		d.logs.parser.failed = nil // A stopped Tomcat would never log that they were fixed.
		d.logs.failedConnectors = nil
		return st, nil
	}
	d.logs.poll(st)
	st.IsOutOfMemory = d.logs.parser.isOutOfMemory
	limit := d.limit.Load()
	isStarting := func() bool { return d.logs.isStarting(st, limit.Idle, limit.Total) }
	if !d.starting && isStarting() {
		d.logs.confirmWithJVM(st, func() (bool, error) { return isStartupComplete(ctx, st) })
	}
	if !d.logs.parser.isCauseOfFailure(d.logs.exception.Text) {
		st.Exception = d.logs.exception
	}
	if d.starting || isStarting() {
		st.Running = false
		st.Pending = true
		st.Deploying = true
		st.Detail = d.logs.activity()
		st.Progress = d.logs.lastActivity
		return st, nil
	}
	st.SessionError = cmp.Or(d.logs.parser.sessions.load.why, d.logs.parser.sessions.replicate.why)
	st.FailsToDecrypt = d.logs.parser.sessions.failsToDecrypt(clock.Now())
	st.StartupTook, st.Deployed = d.logs.parser.startupTook, d.logs.parser.listDeployed()
	if r, found := d.logs.parser.findRedeployment(clock.Now(), limit.Idle); found {
		st.Redeploying = r.app
		st.ApplicationMissing = r.phase == phaseUndeployed && d.logs.isMissing(r.app)
		st.Deploying = r.phase != phaseFinished && !st.ApplicationMissing
	}
	for _, f := range d.logs.parser.failed {
		failed := resources.FailedDeployment{Application: f.app, Cause: f.why}
		st.FailedDeployments = append(st.FailedDeployments, failed)
		st.Detail += "; " + failed.String()
	}
	for _, c := range d.logs.failedConnectors {
		if port, err := strconv.Atoi(c.name[strings.LastIndex(c.name, "-")+1:]); err == nil {
			st.FailedConnectors = append(st.FailedConnectors, resources.FailedConnector{Port: port, Cause: c.why})
		}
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

// Watch watches the unit, and also calls wake when a start moves on to another application.
func (d *driver) Watch(ctx context.Context, wake func()) error {
	d.mu.Lock()
	d.wake = wake
	d.mu.Unlock()
	return d.Unit.Watch(ctx, wake)
}

// Conditions returns the conditions of the unit and one for each failed deployment, connector or session operation.
func (d *driver) Conditions(ctx context.Context) []incident.Condition {
	all := d.Unit.Conditions(ctx)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range d.logs.parser.failed {
		all = append(all, incident.New(catalog.DeploymentFailed, incident.Subject{Name: f.app}, "error", f.why))
	}
	for _, c := range d.logs.failedConnectors {
		all = append(all, incident.New(catalog.ConnectorFailed, incident.Subject{Name: c.name}, "error",
			strings.TrimRight(c.why, ".")))
	}
	return append(all, d.logs.sessionConditions(clock.Now())...)
}
