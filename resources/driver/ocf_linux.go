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

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/text"
	"hacluster/resources"
	"hacluster/resources/ocf"
	"hacluster/resources/systemd"
)

// ocfDriver runs a resource through an Open Cluster Framework agent. It treats the agent as a script whose
// commands run as transient systemd units. The unit of the start action stays active, so its cgroup contains
// all processes of the service, including those that the OCF agent has lost track of.
type ocfDriver struct {
	script  *scriptDriver
	unit    *systemd.Driver
	changed chan struct{} // signals to watchExits that the start action has run

	starting        atomic.Bool  // whether Start is in progress
	killing         atomic.Bool  // whether Kill is in progress
	onlyLeftoversAt atomic.Int64 // when monitor last reported "stopped" although processes remained, in Unix ms

	metadataMu sync.Mutex
	metadata   *ocf.Metadata // nil until it has been loaded successfully
}

// actionCounter makes the unit names of actions unique. It is global because the supervisor creates a new
// driver for each kill.
var actionCounter atomic.Int64

func newOCFDriver(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	path := ocf.Path(s.Agent.Name)
	s.Env = maps.Clone(s.Env)
	if s.Env == nil {
		s.Env = map[string]string{}
	}
	name := ocfInstanceName(s).String()
	maps.Copy(s.Env, ocf.Environment(s.Agent, name))
	s.Start, s.Stop, s.Status = []string{path, "start"}, []string{path, "stop"}, []string{path, "monitor"}
	commands, err := newScriptDriver(s, log)
	if err != nil {
		return nil, err
	}
	d := &ocfDriver{script: commands.(*scriptDriver), changed: make(chan struct{}, 1)}
	d.unit = d.newUnitDriver("had-" + name)
	d.script.backend = d
	return d, nil
}

// interpretStatus implements scriptBackend. OCF gives every exit code a meaning.
func (d *ocfDriver) interpretStatus(code int, output string) (st resources.Status, known bool) {
	return ocf.Status(code, output, d.script.marker.IsSet()), true
}

func (d *ocfDriver) newUnitDriver(name string) *systemd.Driver {
	return systemd.ForUnit(name+".service", d.script.spec, d.script.log)
}

// run runs an action other than start in its own transient unit. argv is the agent's path and the action.
func (d *ocfDriver) run(ctx context.Context, argv []string, epoch uint64) error {
	action, err := d.prepareAction(ctx, argv, epoch)
	if err != nil {
		return err
	}
	prefix := strings.TrimSuffix(d.unit.Name(), ".service")
	action.Unit = d.newUnitDriver(fmt.Sprintf("%s-%s-%d-%d", prefix, argv[1], os.Getpid(), actionCounter.Add(1)))
	code, output, err := action.Run(ctx)
	noSystemd := errors.Is(err, systemd.ErrNoSystemd)
	switch {
	case noSystemd && ctx.Err() != nil: // This must not look like a timeout of the action, which means a failure.
		return fmt.Errorf("action %s of OCF agent %s could not be started in time: %w",
			argv[1], d.script.spec.Agent.Name, systemd.ErrNoSystemd)
	case noSystemd, errors.Is(err, systemd.ErrTempFiles): // Without a unit, monitor works and stop may work.
		return d.script.run(ctx, argv, epoch)
	}
	return d.actionError(argv[1], code, output, err)
}

// actionError converts the outcome of an action to an error without secrets. It returns nil only for exit
// code 0.
func (d *ocfDriver) actionError(action string, code int, output string, err error) error {
	output = MaskSecrets(output, d.script.spec)
	why := cmp.Or(ocf.ExitReason(output), text.OneLine(output))
	switch {
	case err == nil && code == 0:
		return nil
	case err == nil:
		return &exitError{code: code, text: strings.TrimSuffix(ocf.DescribeExitCode(code)+": "+why, ": "), output: output}
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled):
		return fmt.Errorf("action %s of OCF agent %s timed out and was killed (increase pending_timeout if it "+
			"needs more time): %s: %w", action,
			d.script.spec.Agent.Name, why, err)
	}
	return err
}

// prepareAction builds the command for an action. It passes on the deadline of ctx, which many OCF agents
// honor.
func (d *ocfDriver) prepareAction(ctx context.Context, argv []string, epoch uint64) (action systemd.Command, err error) {
	cmd, err := newCommand(ctx, d.script.spec, argv, epoch)
	if err == nil {
		_, err = os.Stat(cmd.Path)
	}
	if err != nil {
		return action, err
	}
	if end, limited := ctx.Deadline(); limited {
		cmd.Env = append(cmd.Env, fmt.Sprintf("%s=%d", ocf.ParamVariable("CRM_meta_timeout"), time.Until(end).Milliseconds()))
	}
	// Without an interval, an OCF agent treats monitor as an initial probe and checks less thoroughly. With
	// an interval, it may wait seconds for a service that is gone, which is too slow to confirm a kill.
	expectRunning := d.script.marker.IsSet() && !d.script.hasStopSucceeded() && !d.killing.Load()
	if argv[1] == "monitor" && expectRunning {
		cmd.Env = append(cmd.Env, ocf.ParamVariable("CRM_meta_interval")+"=10000")
	}
	dir := filepath.Join(cmp.Or(d.script.spec.RunDir, d.script.spec.StateDir), d.script.spec.Group)
	return systemd.Command{Args: cmd.Args, Env: cmd.Env, TempDir: dir}, nil
}

// actionTimeout returns the timeout that the OCF agent's metadata recommends for an action, or else fallback.
func (d *ocfDriver) actionTimeout(ctx context.Context, action string, fallback time.Duration) time.Duration {
	if end, limited := ctx.Deadline(); limited && time.Until(end) < fallback { // There is no time to load metadata.
		return fallback
	}
	d.metadataMu.Lock()
	defer d.metadataMu.Unlock()
	if d.metadata == nil {
		m, err := ocf.Load(context.Background(), d.script.spec.Agent.Name) // Load has its own timeout.
		if err != nil {
			return fallback
		}
		d.metadata = &m
	}
	if action == "start" { // The recommendation is a minimum, and a service that is killed too early never starts.
		return max(d.metadata.Timeout(action), fallback)
	}
	return cmp.Or(d.metadata.Timeout(action), fallback)
}

// Start runs the start action. It does not run monitor afterwards, because OCF lets start succeed only when
// the service is running, and the caller queries the status anyway.
func (d *ocfDriver) Start(ctx context.Context, epoch uint64) error {
	timeout := cmp.Or(d.script.spec.PendingTimeout, d.actionTimeout(ctx, "start", defaultPendingTimeout))
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	remaining, err := d.unit.Leftovers(ctx)
	if err != nil {
		return fmt.Errorf("running the start action: %w", err)
	}
	if !remaining.None() {
		if st, err := d.script.status(ctx, epoch); err == nil && st.Running {
			return nil
		}
		if err := d.killUnit(ctx); err != nil {
			return fmt.Errorf("cleaning up after a previous start: %w", err)
		}
	}
	d.starting.Store(true)
	defer d.starting.Store(false)
	if err := d.runStart(ctx, epoch); err != nil {
		return fmt.Errorf("running the start action: %w", err)
	}
	d.script.setStopSucceeded(false)
	return nil
}

// runStart runs the start action in the unit of the service. The output goes to the log file, which the
// service inherits.
func (d *ocfDriver) runStart(ctx context.Context, epoch uint64) error {
	action, err := d.prepareAction(ctx, d.script.spec.Start, epoch)
	if err != nil {
		return err
	}
	log, err := proc.OpenLog(d.script.logFile(), d.script.log)
	if err != nil {
		return err
	}
	log.Close()
	output := &proc.TailBuffer{Limit: proc.TailLimit}
	stopFollowing, err := proc.FollowLog(log.Name(), output)
	if err != nil {
		return err
	}
	if err := os.Mkdir(ocf.StateDir, 0o755); err == nil { // An OCF agent that needs it reports its absence.
		_ = os.Chmod(ocf.StateDir, 0o755) // The umask would lock out services that run as other users.
	}
	d.script.setMayBeRunning(true)
	defer clock.Wake(d.changed)
	action.Unit = d.unit
	action.Log = log.Name()
	action.RemainAfterExit = true
	code, _, err := action.Run(ctx)
	stopFollowing()
	return d.actionError("start", code, output.Text(), err)
}

// Stop runs the stop action, which succeeds only when the service has stopped, and then kills any processes
// that remain in the unit.
func (d *ocfDriver) Stop(ctx context.Context, epoch uint64) error {
	timeout := cmp.Or(d.script.spec.PendingTimeout, d.actionTimeout(ctx, "stop", defaultPendingTimeout))
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := d.run(ctx, d.script.spec.Stop, epoch); err != nil && !d.script.isNotInstalledAndStopped(err) {
		return fmt.Errorf("running the stop action: %w", err)
	}
	d.script.setStopSucceeded(true)
	return d.killUnit(ctx)
}

// killUnit kills all processes in the unit of the service. It is limited by the kill timeout instead of the
// much longer action timeouts.
func (d *ocfDriver) killUnit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, d.script.spec.KillTimeout)
	defer cancel()
	return d.unit.Kill(ctx)
}

// leftoversMaxAge is how long Kill trusts a monitor result that there is nothing for the stop action to do.
const leftoversMaxAge = 5 * time.Second

// Kill runs the stop action and kills all processes in the unit. While there are such processes, the stop
// action gets only the kill timeout. Otherwise it may use all of ctx, because only the OCF agent can remove a
// mount or a container.
func (d *ocfDriver) Kill(ctx context.Context) error {
	ctx, cancel := d.script.spec.KillContext(ctx)
	defer cancel()
	d.killing.Store(true)
	defer d.killing.Store(false)
	killDeadline, _ := ctx.Deadline()
	stopDeadline := stopCommandDeadline(killDeadline)

	onlyLeftoversAt := time.UnixMilli(d.onlyLeftoversAt.Swap(0))
	if time.Since(onlyLeftoversAt) < leftoversMaxAge {
		return d.killUnit(ctx)
	}
	unit, stateErr := d.unit.State(ctx)
	if unit.Starting() { // The start action must not continue alongside the stop action.
		_ = d.killUnit(ctx) // The unit is killed again below.
	}
	procs, listErr := unit.Processes()
	mayHaveProcesses := stateErr != nil || listErr != nil || len(procs) > 0
	budget := max(d.script.spec.KillTimeout, defaultKillTimeout)
	firstDeadline := stopDeadline
	if mayHaveProcesses && time.Until(stopDeadline) > budget {
		firstDeadline = time.Now().Add(budget)
	}

	stopErr := d.runStopUntil(ctx, firstDeadline)
	killErr := d.killUnit(context.WithoutCancel(ctx))
	timeRemains := firstDeadline.Before(stopDeadline) && ctx.Err() == nil
	if stopErr != nil && timeRemains { // The stop action may succeed now that the processes are gone.
		stopErr = d.runStopUntil(ctx, stopDeadline)
	}
	if killErr != nil {
		return killErr
	}
	if stopErr != nil {
		return d.confirmKill(ctx, stopDeadline, stopErr)
	}
	d.script.setMayBeRunning(false) // The next agent must not expect the service to be running.
	return nil
}

// confirmKill lets monitor decide the result of a kill whose stop action has failed. It runs even if ctx has expired.
func (d *ocfDriver) confirmKill(ctx context.Context, deadline time.Time, stopErr error) error {
	timeout := killConfirmTimeout
	if ctx.Err() == nil {
		timeout = max(timeout, time.Until(deadline))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	st, err := d.script.waitUntilStopped(ctx)
	return d.script.killResult(st, err, stopErr)
}

func (d *ocfDriver) runStopUntil(ctx context.Context, end time.Time) error {
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	err := d.run(ctx, d.script.spec.Stop, 0)
	if err == nil {
		d.script.setStopSucceeded(true)
	}
	return err
}

// Status runs the monitor action and compares its result with the processes in the unit. A timeout of monitor
// counts as a failure, as in Pacemaker.
func (d *ocfDriver) Status(ctx context.Context) (resources.Status, error) {
	starting := resources.Status{Pending: true, Detail: "the OCF agent is starting the service"}
	if d.starting.Load() { // Running monitor now would only slow down the start.
		return starting, nil
	}
	st, err := d.script.Status(ctx)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		// A successful stop action and an empty cgroup are proof enough.
		if remaining, err := d.unit.Leftovers(ctx); err == nil && remaining.None() && d.script.hasStopSucceeded() {
			return resources.Status{Detail: "stopped, but the monitor action of the OCF agent timed out"}, nil
		}
		return resources.Status{Failed: true, Leftovers: true, Detail: "the monitor action of the OCF agent timed out"}, nil
	}
	if err != nil {
		return st, err
	}
	unit, err := d.unit.State(ctx)
	var remaining []proc.ID
	if err == nil {
		remaining, err = unit.Processes()
	}
	switch {
	case err != nil && !st.Running && d.script.marker.IsSet():
		return resources.Status{Detail: text.OneLine(err.Error())}, err
	case err != nil || len(remaining) == 0: // The result of monitor stands.
	case st.Running:
		st.PID, st.Since = oldest(remaining).PID, d.unit.StartTime(unit)
	case unit.Starting(): // A previous agent may have begun this start.
		return starting, nil
	default:
		if !st.Leftovers {
			d.onlyLeftoversAt.Store(time.Now().UnixMilli())
		}
		st.Failed, st.Leftovers = true, true
		st.Detail += fmt.Sprintf("; %d leftover processes will be killed", len(remaining))
	}
	return st, nil
}

// Watch calls wake when the oldest process of the service exits, because the others usually depend on it. It
// polls monitor only if an interval is configured, since the agent queries the status every 10 seconds
// anyway.
func (d *ocfDriver) Watch(ctx context.Context, wake func()) error {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() { d.watchExits(ctx, wake) })
	if d.script.spec.StatusInterval > 0 {
		return d.script.Watch(ctx, wake)
	}
	wake()
	for clock.Sleep(ctx, logSizeCheckInterval) {
		proc.LimitLogSize(d.script.logFile(), d.script.log)
	}
	return nil
}

// watchExits calls wake each time the oldest process in the unit exits, until ctx is done.
func (d *ocfDriver) watchExits(ctx context.Context, wake func()) {
	for ctx.Err() == nil {
		remaining, err := d.unit.Leftovers(ctx)
		if err != nil {
			clock.Sleep(ctx, logSizeCheckInterval)
			continue
		}
		var exit *proc.ExitWatcher
		if len(remaining.Procs) > 0 {
			exit, err = proc.WatchExit(oldest(remaining.Procs))
			if err != nil { // The process has exited meanwhile.
				clock.Sleep(ctx, 10*time.Millisecond)
				continue
			}
		}
		select {
		case <-ctx.Done():
		case <-d.changed:
		case <-exit.Done():
			wake()
		}
		exit.Stop()
	}
}

// ValidateOCFParams runs the validate-all action of a resource's OCF agent and returns its complaint. It
// returns "" if the parameters are valid, the action is not implemented, or no OCF driver can be created for
// s.
func ValidateOCFParams(ctx context.Context, s resources.Spec, log *slog.Logger) string {
	d, err := New(s, log)
	a, isOCF := d.(*ocfDriver)
	if err != nil || !isOCF {
		return ""
	}
	err = a.run(ctx, []string{a.script.spec.Start[0], "validate-all"}, 0)
	if err == nil {
		return ""
	}
	if exit, ok := errors.AsType[*exitError](err); ok && exit.code == ocf.ExitUnimplemented {
		return ""
	}
	return text.OneLine(err.Error())
}
