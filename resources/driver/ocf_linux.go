package driver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/proc"
	"hacluster/internal/text"
	"hacluster/resources"
	"hacluster/resources/ocf"
	"hacluster/resources/systemd"
)

// agent runs a resource by an agent of the Open Cluster Framework, whose actions are the commands of a script. Systemd
// runs each of them. What start leaves running belongs to a unit, so that the kernel knows all of it, whatever the
// agent itself knows.
type agent struct {
	*script
	unit    *systemd.Driver
	changed chan struct{} // something was started or ended here

	starting  atomic.Bool  // Start of this object is under way
	killing   atomic.Bool  // Kill of this object is under way
	remainder atomic.Int64 // when monitor last said that it is stopped while processes of it were left, in Unix ms

	meta   sync.Mutex
	advice *ocf.Metadata // nil: not asked yet, or without an answer
}

// actions numbers the units of actions. It is not per driver: the supervisor makes a new one for each kill.
var actions atomic.Int64

func newOCF(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	path := ocf.Path(s.Agent.Name)
	s.Env = maps.Clone(s.Env)
	if s.Env == nil {
		s.Env = map[string]string{}
	}
	name := instance(s).String()
	maps.Copy(s.Env, ocf.Environment(s.Agent, name))
	s.Start, s.Stop, s.Status = []string{path, "start"}, []string{path, "stop"}, []string{path, "monitor"}
	commands, err := newScript(s, log)
	if err != nil {
		return nil, err
	}
	d := &agent{script: commands.(*script), changed: make(chan struct{}, 1)}
	d.unit = d.unitOf("had-" + name)
	d.judge = func(code int, said string) (resources.Status, bool) {
		return ocf.Status(code, said, d.mark.Set()), true
	}
	d.limit, d.run = d.advised, d.act
	return d, nil
}

func (d *agent) unitOf(name string) *systemd.Driver {
	return systemd.ForUnit(name+".service", d.spec, d.log)
}

// act runs an action other than start.
func (d *agent) act(ctx context.Context, argv []string, epoch uint64) error {
	o, err := d.outside(ctx, argv, epoch)
	if err != nil {
		return err
	}
	o.Unit = d.unitOf(fmt.Sprintf("%s-%s-%d-%d", strings.TrimSuffix(d.unit.Name(), ".service"), argv[1], os.Getpid(),
		actions.Add(1)))
	code, said, err := o.Run(ctx)
	switch unrun := errors.Is(err, systemd.ErrNoSystemd); {
	case unrun && ctx.Err() != nil: // that says nothing about the service
		return fmt.Errorf("%s of %s was not run in time: %w", argv[1], d.spec.Agent.Name, systemd.ErrNoSystemd)
	case unrun, errors.Is(err, systemd.ErrNoRoom): // a monitor works without it, and a stop may
		return d.command(ctx, argv, epoch)
	}
	return d.result(argv[1], code, said, err)
}

// result is nil only for exit code 0.
func (d *agent) result(action string, code int, said string, err error) error {
	said = MaskSecrets(said, d.spec)
	why := cmp.Or(ocf.ExitReason(said), text.OneLine(said))
	switch {
	case err == nil && code == 0:
		return nil
	case err == nil:
		return &exitError{code, strings.TrimSuffix(ocf.DescribeExitCode(code)+": "+why, ": "), said}
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled):
		return fmt.Errorf("%s of %s: not finished in time, killed (pending_timeout gives it longer): %s: %w", action,
			d.spec.Agent.Name, why, err)
	}
	return err
}

// outside prepares an action. Many agents keep to the time that they are told.
func (d *agent) outside(ctx context.Context, argv []string, epoch uint64) (o systemd.Command, err error) {
	cmd, err := command(ctx, d.spec, argv, epoch)
	if err == nil {
		_, err = os.Stat(cmd.Path)
	}
	if err != nil {
		return o, err
	}
	if end, limited := ctx.Deadline(); limited {
		cmd.Env = append(cmd.Env, fmt.Sprintf("%s=%d", ocf.ParamVariable("CRM_meta_timeout"), time.Until(end).Milliseconds()))
	}
	// Without an interval an agent takes a monitor for the first look at an unknown service, and checks less carefully.
	// With one it may wait seconds for a service that is gone, which the proof of a kill does not have.
	if argv[1] == "monitor" && d.mark.Set() && !d.hasEnded() && !d.killing.Load() {
		cmd.Env = append(cmd.Env, ocf.ParamVariable("CRM_meta_interval")+"=10000")
	}
	return systemd.Command{Args: cmd.Args, Env: cmd.Env, Folder: filepath.Join(cmp.Or(d.spec.RunDir, d.spec.StateDir),
		d.spec.Group)}, nil
}

// advised is how long an action may take: what the agent advises, else fallback. pending_timeout goes before that.
func (d *agent) advised(ctx context.Context, action string, fallback time.Duration) time.Duration {
	if end, limited := ctx.Deadline(); limited && time.Until(end) < fallback { // a lease ends: there is no time to ask
		return fallback
	}
	d.meta.Lock()
	defer d.meta.Unlock()
	if d.advice == nil {
		m, err := ocf.Load(context.Background(), d.spec.Agent.Name) // has a limit of its own
		if err != nil {
			return fallback
		}
		d.advice = &m
	}
	if action == "start" { // agents advise the least, and one that is killed too early never starts
		return max(d.advice.Timeout(action), fallback)
	}
	return cmp.Or(d.advice.Timeout(action), fallback)
}

// Start runs the action start. That ends well only when the service runs, and the node asks monitor afterwards.
func (d *agent) Start(ctx context.Context, epoch uint64) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.spec.PendingTimeout, d.limit(ctx, "start", defaultPending)))
	defer cancel()
	left, err := d.unit.Left(ctx)
	if err != nil {
		return fmt.Errorf("running start: %w", err)
	}
	if !left.None() {
		if st, err := d.status(ctx, epoch); err == nil && st.Running {
			return nil
		}
		if err := d.sweep(ctx); err != nil {
			return fmt.Errorf("clearing what an earlier start left: %w", err)
		}
	}
	d.starting.Store(true)
	defer d.starting.Store(false)
	if err := d.begin(ctx, epoch); err != nil {
		return fmt.Errorf("running start: %w", err)
	}
	d.setEnded(false)
	return nil
}

// begin runs the action start, whose service goes on to print to the log.
func (d *agent) begin(ctx context.Context, epoch uint64) error {
	o, err := d.outside(ctx, d.spec.Start, epoch)
	if err != nil {
		return err
	}
	log, err := proc.OpenLog(d.logFile(), d.log)
	if err != nil {
		return err
	}
	log.Close()
	said := &proc.TailBuffer{Limit: proc.TailLimit}
	read, err := proc.FollowLog(log.Name(), said)
	if err != nil {
		return err
	}
	if os.Mkdir(ocf.StateDir, 0o755) == nil { // the agent names it if it misses it
		_ = os.Chmod(ocf.StateDir, 0o755) // the umask would keep out services of other users
	}
	d.mayRun(true)
	defer clock.Wake(d.changed)
	o.Unit, o.Log, o.Stays = d.unit, log.Name(), true
	code, _, err := o.Run(ctx)
	read()
	return d.result("start", code, said.Text(), err)
}

// Stop runs the action stop. That ends well only when the service is stopped, and the node asks monitor afterwards.
// What start had begun and stop has left is ended then.
func (d *agent) Stop(ctx context.Context, epoch uint64) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.spec.PendingTimeout, d.limit(ctx, "stop", defaultPending)))
	defer cancel()
	if err := d.run(ctx, d.spec.Stop, epoch); err != nil && !d.never(err) {
		return fmt.Errorf("running stop: %w", err)
	}
	d.setEnded(true)
	return d.sweep(ctx)
}

// sweep kills what start has left running. The long limits of the agent's actions are not meant for that.
func (d *agent) sweep(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, d.spec.StopBudget)
	defer cancel()
	return d.unit.Kill(ctx)
}

// remainderFresh is how long monitor is believed that there is nothing to stop.
const remainderFresh = 5 * time.Second

// Kill runs the action stop, and kills all that start has left running. While there are such processes, stop has no
// longer than the stop budget. A mount or a container has as long as ctx allows, and only the agent knows whether it
// is gone.
func (d *agent) Kill(ctx context.Context) error {
	ctx, cancel := d.spec.KillContext(ctx)
	defer cancel()
	d.killing.Store(true)
	defer d.killing.Store(false)
	end, _ := ctx.Deadline()
	end = end.Add(-min(killReserve, time.Until(end)/2))
	first := end
	if time.Since(time.UnixMilli(d.remainder.Swap(0))) < remainderFresh { // nothing else is left
		return d.sweep(ctx)
	}
	unit, err := d.unit.State(ctx)
	if unit.Starting() { // start would go on beside the stop
		_ = d.sweep(ctx) // what that leaves is killed below
	}
	left, findErr := unit.Processes()
	err = errors.Join(err, findErr)
	if budget := max(d.spec.StopBudget, defaultStopBudget); (err != nil || len(left) > 0) &&
		time.Until(end) > budget {
		first = time.Now().Add(budget)
	}
	stopErr := d.stopBy(ctx, first)
	err = d.sweep(context.WithoutCancel(ctx))
	if stopErr != nil && first.Before(end) && ctx.Err() == nil { // with its processes gone it may remove the rest
		stopErr = d.stopBy(ctx, end)
	}
	if err != nil {
		return err
	}
	if stopErr == nil {
		d.mayRun(false) // the next agent must not ask as for a service that should run
		return nil
	}
	wait := proofLimit // the time may be used up: monitor must be asked all the same
	if ctx.Err() == nil {
		wait = max(wait, time.Until(end))
	}
	again, cancel := context.WithTimeout(context.WithoutCancel(ctx), wait)
	defer cancel()
	st, err := d.settled(again, true)
	return d.killed(st, err, stopErr)
}

func (d *agent) stopBy(ctx context.Context, end time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	err := d.run(ctx, d.spec.Stop, 0)
	if err == nil {
		d.setEnded(true)
	}
	return err
}

// Status runs the action monitor. One that does not end in time means a failure, as for Pacemaker.
func (d *agent) Status(ctx context.Context) (resources.Status, error) {
	starts := resources.Status{Pending: true, Detail: "its agent starts it"}
	if d.starting.Load() { // a monitor would only take its time
		return starts, nil
	}
	st, err := d.script.Status(ctx)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		if left, err := d.unit.Left(ctx); err == nil && left.None() && d.hasEnded() { // stop says so, and the kernel
			return resources.Status{Detail: "stopped, though the monitor of its agent does not end"}, nil
		}
		return resources.Status{Failed: true, Leftovers: true, Detail: "the monitor of its agent does not end"}, nil
	}
	if err != nil {
		return st, err
	}
	unit, err := d.unit.State(ctx)
	var left []proc.ID
	if err == nil {
		left, err = unit.Processes()
	}
	switch {
	case err != nil && !st.Running && d.mark.Set():
		return resources.Status{Detail: text.OneLine(err.Error())}, err
	case err != nil || len(left) == 0:
	case st.Running:
		st.PID, st.Since = oldest(left).PID, d.unit.Since(unit)
	case unit.Starting(): // also for a former agent of had
		return starts, nil
	default:
		if !st.Leftovers {
			d.remainder.Store(time.Now().UnixMilli())
		}
		st.Failed, st.Leftovers = true, true
		st.Detail += fmt.Sprintf("; %d processes of it are left, and will be killed", len(left))
	}
	return st, nil
}

// Watch learns at once of the death of the oldest process that start has left: the one on which the others depend. It
// runs monitor only at an interval that is set, because the node asks every ten seconds anyway.
func (d *agent) Watch(ctx context.Context, wake func()) error {
	ctx, cancel := context.WithCancel(ctx)
	var deaths sync.WaitGroup
	defer deaths.Wait()
	defer cancel()
	deaths.Go(func() { d.watchDeaths(ctx, wake) })
	if d.spec.StatusInterval > 0 {
		return d.script.Watch(ctx, wake)
	}
	for wake(); clock.Sleep(ctx, logCheck); {
		proc.LimitLogSize(d.logFile(), d.log)
	}
	return nil
}

func (d *agent) watchDeaths(ctx context.Context, wake func()) {
	for ctx.Err() == nil {
		left, err := d.unit.Left(ctx)
		if err != nil {
			clock.Sleep(ctx, logCheck)
			continue
		}
		var end *proc.ExitWatcher
		if len(left.Procs) > 0 {
			if end, err = proc.WatchExit(oldest(left.Procs)); errors.Is(err, errors.ErrUnsupported) {
				return // the interval has to be enough
			} else if err != nil { // it has ended meanwhile
				clock.Sleep(ctx, 10*time.Millisecond)
				continue
			}
		}
		select {
		case <-ctx.Done():
		case <-d.changed:
		case <-end.Done():
			wake()
		}
		end.Stop()
	}
}

// ValidateOCFParams lets the agent of a resource validate its parameters on this node, and returns what it objects to; empty:
// nothing.
func ValidateOCFParams(ctx context.Context, s resources.Spec, log *slog.Logger) string {
	d, err := New(s, log)
	a, is := d.(*agent)
	if err != nil || !is {
		return ""
	}
	err = a.run(ctx, []string{a.spec.Start[0], "validate-all"}, 0)
	if exit := (*exitError)(nil); errors.As(err, &exit) && exit.code == ocf.ExitUnimplemented || err == nil {
		return ""
	}
	return text.OneLine(err.Error())
}
