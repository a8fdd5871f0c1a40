package supervisor

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/internal/guard/watchdog"
)

// executorInput is the JSON document that the executor reads from its standard input.
type executorInput struct {
	deadline.ExecutorJob
	LeaseFile string         `json:"lease_file"` // where a successor would record its lease
	Watchdog  sharedWatchdog `json:"watchdog"`
}

// handOverToExecutor starts an executor if the supervisor exits while a lease is still valid. Otherwise, if
// no successor starts, nothing would remove the VIPs and kill the exclusive resources. The executor outlives
// this process and a stop of the systemd unit (KillMode=process).
func (s *Supervisor) handOverToExecutor() {
	s.mu.Lock()
	if !s.tracker.IsHolding() {
		_ = os.Remove(heldPath(s.LeaseFile)) // A successor has nothing to inherit.
	}
	job, held := s.tracker.ExecutorJob(ReadLeaseFile(s.LeaseFile))
	s.mu.Unlock()
	//safeguard:executor-missing
	if !held || len(s.ExecutorCommand) == 0 {
		return
	}
	input := executorInput{ExecutorJob: job, LeaseFile: s.LeaseFile}
	if s.Watchdog != nil {
		input.Watchdog = sharedWatchdog{Device: s.Watchdog.Path(), Timeout: s.Watchdog.Info().Timeout}
	}
	if err := startExecutor(s.ExecutorCommand, input); err != nil {
		s.Log.Error("failed to start the executor; releasing all resources immediately", "err", err)
		s.release(deadline.Task{Kill: input.Kill, Until: clock.Now()})
	}
}

// startExecutor starts a detached executor process and writes input to its standard input.
func startExecutor(command []string, input executorInput) error {
	text, err := json.Marshal(input)
	if err != nil {
		return err
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	detach(cmd)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	if _, err := stdin.Write(text); err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return fmt.Errorf("sending the task to the executor: %w", err)
	}
	if err := stdin.Close(); err != nil {
		return err
	}
	return cmd.Process.Release()
}

// RunExecutor is the main function of the executor process. It reads its job from stdin, waits until the
// lease expires, and then removes the VIPs and kills the exclusive resources, unless a new agent has acquired
// a lease by then. It returns an error if it cannot confirm the release.
func RunExecutor(stdin io.Reader, log *slog.Logger) error {
	text, err := io.ReadAll(stdin)
	if err != nil {
		return err
	}
	var input executorInput
	if err := json.Unmarshal(text, &input); err != nil {
		return fmt.Errorf("reading the executor's task: %w", err)
	}
	timer := clock.NewTimer()
	defer timer.Close()
	tracker := input.NewTracker(clock.Now(), clock.WasSuspendedSince)
	//safeguard:executor-at-once
	task := tracker.Step(clock.Now())
	for ; !task.Release; task = tracker.Step(clock.Now()) {
		left := task.Next.Sub(clock.Now())
		if input.Watchdog.Device != "" {
			// The supervisor fed the watchdog until it exited, so even the first feed can wait a full
			// interval.
			left = min(left, watchdog.FeedInterval(input.Watchdog.Timeout))
		}
		timer.Reset(max(0, left))
		<-timer.C
		if err := input.Watchdog.feed(); err != nil {
			log.Error("failed to feed the watchdog while waiting for the lease of the previous agent to expire", "err", err)
		}
	}
	return input.releaseUnlessSucceeded(task.Until, log)
}

// releaseUnlessSucceeded releases everything that the expired lease covered. It retries until the release is
// confirmed or a successor has a lease, but no longer than a watchdog would allow.
func (input *executorInput) releaseUnlessSucceeded(until time.Time, log *slog.Logger) error {
	s := &Supervisor{Log: log}
	giveUpAt := time.Now().Add(max(ReleaseTimeout(input.Kill), input.Watchdog.Timeout))
	for {
		if input.HasSuccessor(until, ReadLeaseFile(input.LeaseFile)) {
			if _, err := os.Stat(watchdogMarkerPath(input.LeaseFile)); err == nil {
				return nil // If the successor was killed, only a reset stops its services (S2).
			}
			return input.Watchdog.disarm()
		}
		if gone, _ := s.release(deadline.Task{Kill: input.Kill, Until: until}); gone {
			return input.Watchdog.disarm()
		}
		if time.Now().After(giveUpAt) {
			return fmt.Errorf("the lease has expired, but its resources cannot be confirmed as stopped. " +
				"Check this node, and stop the resources manually")
		}
		time.Sleep(deadline.RetryInterval)
	}
}
