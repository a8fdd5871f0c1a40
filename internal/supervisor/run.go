package supervisor

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/supervisor/deadline"
	"hacluster/internal/watchdog"
	"hacluster/resources"
	"hacluster/vip/stack"
)

// storeFailureVar is set in an agent's environment if the previous agent could not write to its Raft store.
const storeFailureVar = "HAD_STORE_BROKEN"

// FollowsStoreFailure reports whether the previous agent exited because it could not write to its Raft store.
// If so, this agent must test the store before it sends a heartbeat. Otherwise every restart would renew the
// lease until the first write fails, and the groups would never fail over to a working node.
func FollowsStoreFailure() bool { return os.Getenv(storeFailureVar) != "" }

// Supervisor is the small parent process of the agent. It keeps an agent running and receives a deadline from
// it. At the deadline it removes the VIPs and freezes or kills the exclusive resources without the agent's
// help. Set the exported fields before calling Run.
type Supervisor struct {
	AgentCommand []string // program and arguments; required
	Log          *slog.Logger
	Stderr       io.Writer              // receives the agent's standard error; may be nil
	OnMessage    func(deadline.Message) // called, possibly concurrently, after messages of the agent; may be nil
	Restarts     deadline.RestartPolicy
	Signals      <-chan os.Signal
	// ExecutorCommand is a command that calls RunExecutor. It is started if the supervisor exits while a
	// lease is valid. It is optional.
	ExecutorCommand []string
	LeaseFile       string // path of the agent's lease file
	// Watchdog is an armed device, or nil. Run feeds it, and disarms it on exit if the node holds nothing.
	Watchdog *watchdog.Device

	mu      sync.Mutex
	tracker deadline.Tracker
	agent   agentProcess
	alarm   *clock.Alarm // fires at the tracker's next wakeup
	actions []Action     // queued until the agent's next message
}

// agentProcess is the supervisor's record of the current agent.
type agentProcess struct {
	conn          messageConn // nil while no agent is running
	process       *os.Process
	ready         bool
	pendingSignal os.Signal // sent again once the agent is ready, because a starting agent may miss it
	stopping      bool      // whether the agent is exiting on request and must not be restarted
}

// Run keeps an agent running until it exits permanently, and returns its exit code. Run first locks the
// memory of this process and exempts it from the OOM killer. A failure to do so is only logged.
func (d *Supervisor) Run(ctx context.Context) (int, error) {
	protectMemory(d.Log)
	d.tracker = deadline.Tracker{WasSuspendedSince: clock.WasSuspendedSince}
	d.tracker.AgentStarted(clock.Now())
	d.inheritDeadline(clock.Now(), clock.BootID())
	defer d.handOverToExecutor() // This runs last, because the executor must find the watchdog closed.
	defer d.closeWatchdog()      // This runs after the loops have returned, when it is known what is still held.
	wakeups := make(chan struct{}, 1)
	var err error
	if d.alarm, err = clock.NewAlarm(func() {
		clock.Wake(wakeups)
	}); err != nil {
		return 1, err
	}
	defer d.alarm.Close()
	ctx, cancel := context.WithCancel(ctx)
	var loops sync.WaitGroup
	defer loops.Wait()
	defer cancel()
	d.resetAlarm()
	// The last kill may outlast the watchdog timeout.
	feedCtx, stopFeeding := context.WithCancel(context.WithoutCancel(ctx))
	loops.Go(func() {
		defer stopFeeding()
		d.enforceDeadlines(ctx, wakeups)
	})
	if d.Watchdog != nil {
		loops.Go(func() { d.feedWatchdog(feedCtx) })
	}
	if d.LeaseFile != "" && os.Remove(d.storeFailurePath()) == nil {
		d.Restarts.InheritStoreFailure()
	}
	return d.superviseAgents(ctx), nil
}

// superviseAgents restarts the agent as the restart policy allows, and returns the last exit code.
func (d *Supervisor) superviseAgents(ctx context.Context) int {
	for {
		startedAt := time.Now()
		code, err := d.runAgent(ctx)
		d.mu.Lock()
		stopping := d.agent.stopping
		d.mu.Unlock()
		policyCode := code
		if err != nil {
			d.Log.Error("the agent cannot be started", "err", err)
			policyCode = deadline.NoExitCode
		}
		if stopping || ctx.Err() != nil {
			return code
		}
		next, delay := d.Restarts.AgentExited(policyCode, time.Since(startedAt))
		switch next {
		case deadline.Exit:
			return code
		case deadline.RestartSupervisor:
			// systemd gives the unit its own mount namespace, in which a file system that was read-only at
			// the start stays read-only (mount_namespaces(7)).
			d.Log.Error("the store still cannot be written; ending, to be started with a fresh view of the file systems",
				"code", code)
			if err := os.WriteFile(d.storeFailurePath(), nil, 0o600); err != nil {
				d.Log.Warn("the next agent will not know that the store could not be written", "err", err)
			}
			return code
		}
		d.Log.Error("the agent ended unexpectedly; starting it again", "code", code, "pause", delay)
		select {
		case <-ctx.Done():
			return code
		case <-time.After(delay):
		case sig := <-d.Signals:
			d.Log.Info("asked to end while no agent runs", "signal", sig)
			return code
		}
	}
}

// storeFailurePath returns the path of the marker file that passes a store failure on to the next supervisor.
// The file is in the runtime directory, which does not depend on the failed disk.
func (d *Supervisor) storeFailurePath() string {
	return filepath.Join(filepath.Dir(d.LeaseFile), "store-broken")
}

// runAgent starts an agent, waits for it to exit, and returns its exit code.
func (d *Supervisor) runAgent(ctx context.Context) (int, error) {
	cmd := exec.Command(d.AgentCommand[0], d.AgentCommand[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, d.Stderr
	cmd.WaitDelay = time.Second // The agent's children may keep its output open after it exits.
	cmd.Env = append(os.Environ(), heldVar+"="+heldPath(d.LeaseFile))
	if d.Watchdog != nil {
		cmd.Env = append(cmd.Env, watchdogVar+"="+encodeWatchdog(d.Watchdog.Info()))
	}
	if d.Restarts.FollowsStoreFailure() {
		cmd.Env = append(cmd.Env, storeFailureVar+"=1")
	}
	d.mu.Lock()
	d.tracker.AgentStarted(clock.Now())
	d.agent.ready = false
	d.mu.Unlock()
	local, err := startAgent(cmd)
	if err != nil {
		return 1, err
	}
	defer local.close()
	d.mu.Lock()
	d.agent.process, d.agent.conn = cmd.Process, local
	d.mu.Unlock()
	d.resetAlarm()
	var line sync.WaitGroup
	line.Go(func() { d.receiveLoop(local) })
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case sig := <-d.Signals:
			d.mu.Lock()
			d.agent.stopping = true // Do not restart the agent, however it exits.
			if !d.agent.ready {
				d.agent.pendingSignal = sig
			}
			_ = signalAgent(cmd.Process, local, sig)
			d.mu.Unlock()
			continue
		case <-ctx.Done():
			_ = cmd.Process.Kill()
			err = <-ended
		case err = <-ended:
		}
		break
	}
	d.mu.Lock()
	local.shutdown() // A child of the agent that hangs in exec, as on a network disk, still has the other end open.
	d.mu.Unlock()
	line.Wait() // Apply the agent's last messages.
	d.mu.Lock()
	d.agent.conn = nil
	d.mu.Unlock()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) && !errors.Is(err, exec.ErrWaitDelay) {
		return 1, err
	}
	return cmd.ProcessState.ExitCode(), nil
}

// sendActions sends the queued actions to the agent. It never blocks.
func (d *Supervisor) sendActions(p messageConn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.actions) > 0 {
		text, err := json.Marshal(d.actions[0])
		if err == nil && p.send(text) != nil {
			return // The buffer is full or the agent has exited. Retry after the next message.
		}
		d.actions = d.actions[1:]
	}
}

// queueActions queues actions for the agent, skipping duplicates. If the queue is full, it drops the oldest.
func (d *Supervisor) queueActions(all ...Action) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, t := range all {
		if !slices.ContainsFunc(d.actions, func(o Action) bool {
			return o.Group == t.Group && o.Resource == t.Resource && o.Reason == t.Reason
		}) {
			d.actions = append(d.actions, t)
		}
	}
	d.actions = d.actions[max(0, len(d.actions)-maxActions):]
}

// resetAlarm sets the alarm to the tracker's next wakeup.
func (d *Supervisor) resetAlarm() {
	d.mu.Lock()
	err := d.alarm.Set(d.tracker.NextWakeup()) // The lock keeps a stale time from replacing a newer one.
	d.mu.Unlock()
	if err != nil {
		d.Log.Error("setting the supervisor's timer", "err", err)
	}
}

// enforceDeadlines starts each task when it is due. It returns once ctx is canceled and no task is running.
// Tasks run concurrently, because during a slow kill the agent may acquire another lease, which may expire
// too.
func (d *Supervisor) enforceDeadlines(ctx context.Context, wakeups <-chan struct{}) {
	buf, done := make([]byte, maxMessageSize+1), make(chan struct{})
	for tasks, canceled := 0, ctx.Done(); canceled != nil || tasks > 0; {
		select {
		case <-canceled:
			canceled = nil
		case <-done:
			tasks--
		case <-wakeups:
			t, process := d.nextTask(buf)
			d.resetAlarm()
			tasks++
			//safeguard:supervisor-waits-for-a-kill
			go d.runTask(t, process, done)
		}
	}
}

// runTask performs a task and then signals done. agent is the process that was running when the task became
// due.
func (d *Supervisor) runTask(t deadline.Task, agent *os.Process, done chan<- struct{}) {
	defer func() { done <- struct{}{} }()
	if t.Release {
		gone, frozen := d.release(t)
		if gone && len(t.Kill) > 0 {
			d.queueActions(Action{Killed: true, Reason: "the lease had expired", At: time.Now()})
		}
		d.mu.Lock()
		d.tracker.RecordRelease(t.Until, gone, clock.Now(), frozen...)
		d.mu.Unlock()
		d.resetAlarm()
	}
	if t.RestartAgent && agent != nil {
		d.Log.Error("the agent is frozen; killing it to start it again")
		_ = agent.Kill()
	}
}

// nextTask applies the queued messages, and returns the task that is due and the current agent process.
func (d *Supervisor) nextTask(buf []byte) (deadline.Task, *os.Process) {
	//safeguard:thaw-line-unread
	d.drainMessages(buf)
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.tracker.Step(clock.Now()), d.agent.process
}

// removeAllVIPs removes every VIP of this node. Tests replace it.
var removeAllVIPs = stack.Release

// release removes every VIP of this node and freezes or kills the exclusive resources. One failure does not
// stop the other steps. It returns the resources that are confirmed frozen, and whether everything else is
// confirmed gone.
func (d *Supervisor) release(t deadline.Task) (ok bool, frozen []resources.Spec) {
	kill, until, began := t.Kill, t.Until, time.Now()
	// The steps run concurrently, because removing a VIP can wait for a kernel lock for seconds.
	var left, notFrozen []Action
	var killing sync.WaitGroup
	//safeguard:supervisor-no-kill
	killing.Go(func() { left = KillAll(kill, clock.Now().Sub(until), d.Log) })
	killing.Go(func() { frozen, notFrozen = freezeAll(t.Freeze, until, d.Log) })
	if t.Recheck {
		for _, s := range kill {
			d.Log.Warn("killing a frozen service because freeze_timeout has passed", "group", s.Group, "resource", s.Name)
		}
		killing.Wait()
		return len(left)+len(notFrozen) == 0, frozen
	}
	held, err := removeAllVIPs()
	var gone []string
	var removed []netip.Addr
	for _, h := range held {
		gone, removed = append(gone, h.Address.Addr().String()), append(removed, h.Address.Addr())
	}
	if err != nil {
		d.Log.Error("the lease has ended; removing addresses", "err", err)
		if !t.IsRetry {
			d.queueActions(Action{Reason: "addresses cannot be removed: " + err.Error(), At: time.Now()})
		}
	}
	if len(gone) > 0 {
		d.Log.Warn("the lease has ended: addresses are removed", "addresses", strings.Join(gone, " "))
		d.queueActions(Action{Reason: "the lease had ended and the agent had not acted: removed " + strings.Join(gone, " "),
			At: began, Removed: removed})
	}
	if n := len(kill) + len(t.Freeze); n > 0 {
		d.Log.Warn("the lease has ended: making sure that nothing exclusive runs on", "resources", n)
	}
	killing.Wait()
	left = append(left, notFrozen...)
	for i := range left {
		left[i].Reason = "the lease has ended and its end cannot be proven: " + left[i].Reason
	}
	if !t.IsRetry { // Each action becomes an event, so report a failure only once.
		d.queueActions(left...)
	}
	return err == nil && len(left) == 0, frozen
}
