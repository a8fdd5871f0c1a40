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
func (s *Supervisor) Run(ctx context.Context) (int, error) {
	protectMemory(s.Log)
	s.tracker = deadline.Tracker{WasSuspendedSince: clock.WasSuspendedSince}
	s.tracker.AgentStarted(clock.Now())
	s.inheritDeadline(clock.Now(), clock.BootID())
	defer s.handOverToExecutor() // This runs last, because the executor must find the watchdog closed.
	defer s.closeWatchdog()      // This runs after the loops have returned, when it is known what is still held.
	wakeups := make(chan struct{}, 1)
	var err error
	if s.alarm, err = clock.NewAlarm(func() {
		clock.Wake(wakeups)
	}); err != nil {
		return 1, err
	}
	defer s.alarm.Close()
	ctx, cancel := context.WithCancel(ctx)
	var loops sync.WaitGroup
	defer loops.Wait()
	defer cancel()
	s.resetAlarm()
	// The last kill may outlast the watchdog timeout.
	feedCtx, stopFeeding := context.WithCancel(context.WithoutCancel(ctx))
	loops.Go(func() {
		defer stopFeeding()
		s.enforceDeadlines(ctx, wakeups)
	})
	if s.Watchdog != nil {
		loops.Go(func() { s.feedWatchdog(feedCtx) })
	}
	if s.LeaseFile != "" && os.Remove(s.storeFailurePath()) == nil {
		s.Restarts.InheritStoreFailure()
	}
	return s.superviseAgents(ctx), nil
}

// superviseAgents restarts the agent as the restart policy allows, and returns the last exit code.
func (s *Supervisor) superviseAgents(ctx context.Context) int {
	for {
		startedAt := time.Now()
		code, err := s.runAgent(ctx)
		s.mu.Lock()
		stopping := s.agent.stopping
		s.mu.Unlock()
		policyCode := code
		if err != nil {
			s.Log.Error("the agent cannot be started", "err", err)
			policyCode = deadline.NoExitCode
		}
		if stopping || ctx.Err() != nil {
			return code
		}
		next, delay := s.Restarts.AgentExited(policyCode, time.Since(startedAt))
		switch next {
		case deadline.Exit:
			return code
		case deadline.RestartSupervisor:
			// systemd gives the unit its own mount namespace, in which a file system that was read-only at
			// the start stays read-only (mount_namespaces(7)).
			s.Log.Error("the store still cannot be written; ending, to be started with a fresh view of the file systems",
				"code", code)
			if err := os.WriteFile(s.storeFailurePath(), nil, 0o600); err != nil {
				s.Log.Warn("the next agent will not know that the store could not be written", "err", err)
			}
			return code
		}
		s.Log.Error("the agent ended unexpectedly; starting it again", "code", code, "pause", delay)
		select {
		case <-ctx.Done():
			return code
		case <-time.After(delay):
		case sig := <-s.Signals:
			s.Log.Info("asked to end while no agent runs", "signal", sig)
			return code
		}
	}
}

// storeFailurePath returns the path of the marker file that passes a store failure on to the next supervisor.
// The file is in the runtime directory, which does not depend on the failed disk.
func (s *Supervisor) storeFailurePath() string {
	return filepath.Join(filepath.Dir(s.LeaseFile), "store-broken")
}

// runAgent starts an agent, waits for it to exit, and returns its exit code.
func (s *Supervisor) runAgent(ctx context.Context) (int, error) {
	cmd := exec.Command(s.AgentCommand[0], s.AgentCommand[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, s.Stderr
	cmd.WaitDelay = time.Second // The agent's children may keep its output open after it exits.
	cmd.Env = append(os.Environ(), heldVar+"="+heldPath(s.LeaseFile))
	if s.Watchdog != nil {
		cmd.Env = append(cmd.Env, watchdogVar+"="+encodeWatchdog(s.Watchdog.Info()))
	}
	if s.Restarts.FollowsStoreFailure() {
		cmd.Env = append(cmd.Env, storeFailureVar+"=1")
	}
	s.mu.Lock()
	s.tracker.AgentStarted(clock.Now())
	s.agent.ready = false
	s.mu.Unlock()
	conn, err := startAgent(cmd)
	if err != nil {
		return 1, err
	}
	defer conn.close()
	s.mu.Lock()
	s.agent.process, s.agent.conn = cmd.Process, conn
	s.mu.Unlock()
	s.resetAlarm()
	var receiver sync.WaitGroup
	receiver.Go(func() { s.receiveLoop(conn) })
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case sig := <-s.Signals:
			s.mu.Lock()
			s.agent.stopping = true // Do not restart the agent, however it exits.
			if !s.agent.ready {
				s.agent.pendingSignal = sig
			}
			_ = signalAgent(cmd.Process, conn, sig)
			s.mu.Unlock()
			continue
		case <-ctx.Done():
			_ = cmd.Process.Kill()
			err = <-ended
		case err = <-ended:
		}
		break
	}
	s.mu.Lock()
	conn.shutdown() // A child of the agent that hangs in exec, as on a network disk, still has the other end open.
	s.mu.Unlock()
	receiver.Wait() // Apply the agent's last messages.
	s.mu.Lock()
	s.agent.conn = nil
	s.mu.Unlock()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) && !errors.Is(err, exec.ErrWaitDelay) {
		return 1, err
	}
	return cmd.ProcessState.ExitCode(), nil
}

// sendActions sends the queued actions to the agent. It never blocks.
func (s *Supervisor) sendActions(conn messageConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.actions) > 0 {
		text, err := json.Marshal(s.actions[0])
		if err == nil && conn.send(text) != nil {
			return // The buffer is full or the agent has exited. Retry after the next message.
		}
		s.actions = s.actions[1:]
	}
}

// queueActions queues actions for the agent, skipping duplicates. If the queue is full, it drops the oldest.
func (s *Supervisor) queueActions(all ...Action) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range all {
		if !slices.ContainsFunc(s.actions, func(o Action) bool {
			return o.Group == t.Group && o.Resource == t.Resource && o.Reason == t.Reason
		}) {
			s.actions = append(s.actions, t)
		}
	}
	s.actions = s.actions[max(0, len(s.actions)-maxActions):]
}

// resetAlarm sets the alarm to the tracker's next wakeup.
func (s *Supervisor) resetAlarm() {
	s.mu.Lock()
	err := s.alarm.Set(s.tracker.NextWakeup()) // The lock keeps a stale time from replacing a newer one.
	s.mu.Unlock()
	if err != nil {
		s.Log.Error("setting the supervisor's timer", "err", err)
	}
}

// enforceDeadlines starts each task when it is due. It returns once ctx is canceled and no task is running.
// Tasks run concurrently, because during a slow kill the agent may acquire another lease, which may expire
// too.
func (s *Supervisor) enforceDeadlines(ctx context.Context, wakeups <-chan struct{}) {
	buf, done := make([]byte, maxMessageSize+1), make(chan struct{})
	for tasks, canceled := 0, ctx.Done(); canceled != nil || tasks > 0; {
		select {
		case <-canceled:
			canceled = nil
		case <-done:
			tasks--
		case <-wakeups:
			task, process := s.nextTask(buf)
			s.resetAlarm()
			tasks++
			//safeguard:supervisor-waits-for-a-kill
			go s.runTask(task, process, done)
		}
	}
}

// runTask performs a task and then signals done. agent is the process that was running when the task became
// due.
func (s *Supervisor) runTask(task deadline.Task, agent *os.Process, done chan<- struct{}) {
	defer func() { done <- struct{}{} }()
	if task.Release {
		gone, frozen := s.release(task)
		if gone && len(task.Kill) > 0 {
			s.queueActions(Action{Killed: true, Reason: "the lease had expired", At: time.Now()})
		}
		s.mu.Lock()
		s.tracker.RecordRelease(task.Until, gone, clock.Now(), frozen...)
		s.mu.Unlock()
		s.resetAlarm()
	}
	if task.RestartAgent && agent != nil {
		s.Log.Error("the agent is frozen; killing it to start it again")
		_ = agent.Kill()
	}
}

// nextTask applies the queued messages, and returns the task that is due and the current agent process.
func (s *Supervisor) nextTask(buf []byte) (deadline.Task, *os.Process) {
	//safeguard:thaw-line-unread
	s.drainMessages(buf)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tracker.Step(clock.Now()), s.agent.process
}

// removeAllVIPs removes every VIP of this node. Tests replace it.
var removeAllVIPs = stack.Release

// release removes every VIP of this node and freezes or kills the exclusive resources. One failure does not
// stop the other steps. It returns the resources that are confirmed frozen, and whether everything else is
// confirmed gone.
func (s *Supervisor) release(task deadline.Task) (ok bool, frozen []resources.Spec) {
	kill, until, began := task.Kill, task.Until, time.Now()
	// The steps run concurrently, because removing a VIP can wait for a kernel lock for seconds.
	var left, notFrozen []Action
	var killing sync.WaitGroup
	//safeguard:supervisor-no-kill
	killing.Go(func() { left = KillAll(kill, clock.Now().Sub(until), s.Log) })
	killing.Go(func() { frozen, notFrozen = freezeAll(task.Freeze, until, s.Log) })
	if task.Recheck {
		for _, spec := range kill {
			s.Log.Warn("killing a frozen service because freeze_timeout has passed", "group", spec.Group, "resource", spec.Name)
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
		s.Log.Error("the lease has ended; removing addresses", "err", err)
		if !task.IsRetry {
			s.queueActions(Action{Reason: "addresses cannot be removed: " + err.Error(), At: time.Now()})
		}
	}
	if len(gone) > 0 {
		s.Log.Warn("the lease has ended: addresses are removed", "addresses", strings.Join(gone, " "))
		s.queueActions(Action{Reason: "the lease had ended and the agent had not acted: removed " + strings.Join(gone, " "),
			At: began, Removed: removed})
	}
	if n := len(kill) + len(task.Freeze); n > 0 {
		s.Log.Warn("the lease has ended: making sure that nothing exclusive runs on", "resources", n)
	}
	killing.Wait()
	left = append(left, notFrozen...)
	for i := range left {
		left[i].Reason = "the lease has ended and its end cannot be proven: " + left[i].Reason
	}
	if !task.IsRetry { // Each action becomes an event, so report a failure only once.
		s.queueActions(left...)
	}
	return err == nil && len(left) == 0, frozen
}
