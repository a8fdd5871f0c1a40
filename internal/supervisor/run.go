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

// storeFailureVar tells an agent that the previous one ended because its store could not be written.
const storeFailureVar = "HAD_STORE_BROKEN"

// FollowsStoreFailure reports that the previous agent ended because its store could not be written. This agent must
// write to the store before it sends a heartbeat. Otherwise each restart would renew the lease of this node until the
// first write, and its groups would never move to a node that can carry out decisions.
func FollowsStoreFailure() bool { return os.Getenv(storeFailureVar) != "" }

// Supervisor is the small parent process of the agent. It starts the agent and receives the end of the lease from it.
// At that instant it removes the addresses and kills the exclusive resources without the agent. It has no network;
// package deadline decides.
type Supervisor struct {
	AgentCommand []string // required: program and arguments of the agent
	Log          *slog.Logger
	Stderr       io.Writer              // of the agent, for the trace of a crash; nil: none
	OnMessage    func(deadline.Message) // optional: called after each message of the agent
	Restarts     deadline.RestartPolicy
	Signals      <-chan os.Signal
	// ExecutorCommand is the program that calls Execute; started when the supervisor ends while a lease runs. Optional.
	ExecutorCommand []string
	LeaseFile       string // file of the agent's lease, for the executor
	// Watchdog is armed already; optional. Run feeds it, and disarms it in the end if nothing is held then.
	Watchdog *watchdog.Device

	mu      sync.Mutex
	tracker deadline.Tracker
	agent   agentProcess
	alarm   *clock.Alarm // set to the next instant that matters
	actions []Action     // for the agent, sent after its next message
}

// agentProcess is the running agent, as the supervisor sees it.
type agentProcess struct {
	conn          messageConn // our end of the line to it; nil: none
	process       *os.Process
	ready         bool
	pendingSignal os.Signal // received before that: a starting agent may miss it, so it is sent again
	stopping      bool      // it ends on request, and is not started again
}

// Run keeps an agent running until it ends for good, and returns its exit code. First it locks its memory and
// excludes itself from the OOM killer. If that is refused, it logs so and continues.
func (d *Supervisor) Run(ctx context.Context) (int, error) {
	protectMemory(d.Log)
	d.tracker = deadline.Tracker{WasSuspendedSince: clock.WasSuspendedSince}
	d.tracker.AgentStarted(clock.Now())
	d.inheritDeadline(clock.Now(), clock.BootID())
	defer d.handOverToExecutor() // runs last: an executor must find the watchdog closed
	defer d.closeWatchdog()      // after the clock's goroutines: by then it is known what is held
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
	feedCtx, stopFeeding := context.WithCancel(context.WithoutCancel(ctx)) // the last kill may take longer than a watchdog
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

// superviseAgents starts one agent after the other, and returns the exit code of the last one.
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
			// systemd starts a unit in its own mount namespace. A file system that was read-only at the start stays read-only
			// in it (mount_namespaces(7)).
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

// storeFailurePath tells the next supervisor that the store could not be written. It is in memory, beside the agent's socket.
func (d *Supervisor) storeFailurePath() string {
	return filepath.Join(filepath.Dir(d.LeaseFile), "store-broken")
}

// runAgent starts one agent and returns when it has ended.
func (d *Supervisor) runAgent(ctx context.Context) (int, error) {
	cmd := exec.Command(d.AgentCommand[0], d.AgentCommand[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, d.Stderr
	cmd.WaitDelay = time.Second // after its end, for its last words: others may have its output open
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
			d.agent.stopping = true // whatever ends it from now on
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
	local.shutdown() // a child of the agent whose start hangs, as from a network disk, still has the other end
	d.mu.Unlock()
	line.Wait() // the agent's last message counts
	d.mu.Lock()
	d.agent.conn = nil
	d.mu.Unlock()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) && !errors.Is(err, exec.ErrWaitDelay) {
		return 1, err
	}
	return cmd.ProcessState.ExitCode(), nil
}

// sendActions sends the agent the actions not sent yet, after a message from the agent. It never blocks.
func (d *Supervisor) sendActions(p messageConn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.actions) > 0 {
		text, err := json.Marshal(d.actions[0])
		if err == nil && p.send(text) != nil {
			return // buffer full, or the agent has ended: tried again after its next message
		}
		d.actions = d.actions[1:]
	}
}

// queueActions keeps actions for the agent; the oldest are dropped first.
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

// resetAlarm sets the alarm to the next instant that matters.
func (d *Supervisor) resetAlarm() {
	d.mu.Lock()
	err := d.alarm.Set(d.tracker.NextWakeup()) // under the lock: an older instant must not replace a newer one
	d.mu.Unlock()
	if err != nil {
		d.Log.Error("setting the supervisor's timer", "err", err)
	}
}

// enforceDeadlines begins what is due, until ctx has ended and all of that is done. It does not wait for a task: while a kill
// takes its time, the agent may get another lease, and that may end.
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

// runTask does a task, and says so to done; agent is the process that it is about.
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

// nextTask reads the waiting messages and returns what is due, and the agent that it is about.
func (d *Supervisor) nextTask(buf []byte) (deadline.Task, *os.Process) {
	//safeguard:thaw-line-unread
	d.drainMessages(buf)
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.tracker.Step(clock.Now()), d.agent.process
}

// removeAllVIPs removes every address of this node. A test lets it wait.
var removeAllVIPs = stack.Release

// release removes every address of this node and freezes or kills the exclusive resources; a failure of one does not
// stop the others. It returns the resources that are confirmed frozen, and whether everything else is proven gone.
func (d *Supervisor) release(t deadline.Task) (ok bool, frozen []resources.Spec) {
	kill, until, began := t.Kill, t.Until, time.Now()
	// At the same time: the removal of an address may have to wait for seconds, for a lock of the kernel.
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
	if !t.IsRetry { // each report becomes an event
		d.queueActions(left...)
	}
	return err == nil && len(left) == 0, frozen
}
