// Package supervisor implements the parent process of the agent. It restarts the agent, feeds the watchdog,
// and enforces the expiry of the lease by removing the virtual IPs (VIPs) and freezing or killing the
// exclusive resources. It does not use the network. Its decisions are made by package deadline. See
// DESIGN.md.
package supervisor

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/internal/guard/watchdog"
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
	OnAgentGone  func()                 // called, possibly twice, when an agent has exited or is killed; may be nil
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
	alarm, err := clock.NewAlarm(func() { clock.Wake(wakeups) })
	if err != nil {
		return 1, err
	}
	s.alarm = alarm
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
	s.inheritStoreFailure()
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
			s.Log.Error("failed to start the agent", "err", err)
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
			s.Log.Error("the Raft store is still not writable; exiting so that the service manager restarts had "+
				"with the current mounts",
				"code", code)
			if err := os.WriteFile(s.storeFailurePath(), nil, 0o600); err != nil {
				s.Log.Warn("failed to record for the next agent that the Raft store was not writable", "err", err)
			}
			return code
		}
		s.Log.Error("the agent exited unexpectedly; restarting it", "code", code, "pause", delay)
		select {
		case <-ctx.Done():
			return code
		case <-time.After(delay):
		case sig := <-s.Signals:
			s.Log.Info("received a stop request while no agent is running", "signal", sig)
			return code
		}
	}
}

// inheritStoreFailure consumes the marker that the previous supervisor left if it exited after store failures.
func (s *Supervisor) inheritStoreFailure() {
	if s.LeaseFile == "" {
		return
	}
	if err := os.Remove(s.storeFailurePath()); err == nil {
		s.Restarts.InheritStoreFailure()
	}
}

// storeFailurePath returns the path of the marker file that passes a store failure on to the next supervisor.
// The file is in the runtime directory, which does not depend on the failed disk.
func (s *Supervisor) storeFailurePath() string {
	return filepath.Join(filepath.Dir(s.LeaseFile), "store-broken")
}

// runAgent starts an agent, waits for it to exit, and returns its exit code.
func (s *Supervisor) runAgent(ctx context.Context) (int, error) {
	cmd := s.newAgentCmd()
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
	err = s.waitForAgent(ctx, cmd)
	s.reportAgentGone()

	s.mu.Lock()
	conn.shutdown() // A child of the agent that hangs in exec, as on a network disk, still has the other end open.
	s.mu.Unlock()
	receiver.Wait() // Apply the agent's last messages.
	s.mu.Lock()
	s.agent.conn = nil
	s.mu.Unlock()

	_, isExitError := errors.AsType[*exec.ExitError](err)
	hasExitCode := err == nil || isExitError || errors.Is(err, exec.ErrWaitDelay)
	if !hasExitCode {
		return 1, err
	}
	return cmd.ProcessState.ExitCode(), nil
}

func (s *Supervisor) reportAgentGone() {
	if s.OnAgentGone != nil {
		s.OnAgentGone()
	}
}

// newAgentCmd returns the command for the next agent, with the supervisor's settings in its environment.
func (s *Supervisor) newAgentCmd() *exec.Cmd {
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
	return cmd
}

// waitForAgent forwards signals to the agent until it exits, and returns the result of cmd.Wait. It kills the
// agent if ctx is canceled.
func (s *Supervisor) waitForAgent(ctx context.Context, cmd *exec.Cmd) error {
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	for {
		select {
		case sig := <-s.Signals:
			s.forwardSignal(sig)
		case <-ctx.Done():
			_ = cmd.Process.Kill()
			return <-exited
		case err := <-exited:
			return err
		}
	}
}

// forwardSignal passes a stop signal to the agent, which is then not restarted, however it exits.
func (s *Supervisor) forwardSignal(sig os.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.agent.stopping = true
	if !s.agent.ready {
		s.agent.pendingSignal = sig
	}
	_ = signalAgent(s.agent.process, s.agent.conn, sig)
}
