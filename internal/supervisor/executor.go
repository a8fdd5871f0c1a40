package supervisor

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/supervisor/deadline"
	"hacluster/internal/watchdog"
)

// executorInput is the executor's task, with the files that it needs.
type executorInput struct {
	deadline.ExecutorJob
	LeaseFile string         `json:"lease_file"` // file with a successor's lease
	Watchdog  sharedWatchdog `json:"watchdog"`
}

// handOverToExecutor starts an executor when the supervisor ends while a lease is still running. Without it, nothing would
// remove the addresses and kill the exclusive resources if no successor comes. The executor outlives this process and
// systemd's stop of the unit (KillMode=process).
func (d *Supervisor) handOverToExecutor() {
	d.mu.Lock()
	if !d.tracker.IsHolding() {
		_ = os.Remove(heldPath(d.LeaseFile)) // nothing is held that a successor could inherit
	}
	job, held := d.tracker.ExecutorJob(ReadLeaseFile(d.LeaseFile))
	d.mu.Unlock()
	//safeguard:executor-missing
	if !held || len(d.ExecutorCommand) == 0 {
		return
	}
	input := executorInput{ExecutorJob: job, LeaseFile: d.LeaseFile}
	if d.Watchdog != nil {
		input.Watchdog = sharedWatchdog{Device: d.Watchdog.Path(), Timeout: d.Watchdog.Info().Timeout}
	}
	if err := startExecutor(d.ExecutorCommand, input); err != nil {
		d.Log.Error("no executor can be started; taking everything away at once", "err", err)
		d.release(deadline.Task{Kill: input.Kill, Until: clock.Now()})
	}
}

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
		return fmt.Errorf("giving the executor its order: %w", err)
	}
	if err := stdin.Close(); err != nil {
		return err
	}
	return cmd.Process.Release()
}

// RunExecutor is the executor. It waits for the end of the lease, then removes the addresses and kills the exclusive
// resources. If a successor of this agent has a lease by then, that one is responsible for them.
func RunExecutor(stdin io.Reader, log *slog.Logger) error {
	text, err := io.ReadAll(stdin)
	if err != nil {
		return err
	}
	var input executorInput
	if err := json.Unmarshal(text, &input); err != nil {
		return fmt.Errorf("reading the order: %w", err)
	}
	timer := clock.NewTimer()
	defer timer.Close()
	tracker := input.NewTracker(clock.Now(), clock.WasSuspendedSince)
	//safeguard:executor-at-once
	task := tracker.Step(clock.Now())
	for ; !task.Release; task = tracker.Step(clock.Now()) {
		left := task.Next.Sub(clock.Now())
		if input.Watchdog.Device != "" {
			// the first feeding can wait as long: the supervisor was the last to feed
			left = min(left, watchdog.FeedInterval(input.Watchdog.Timeout))
		}
		timer.Reset(max(0, left))
		<-timer.C
		if err := input.Watchdog.touch(false); err != nil {
			log.Error("the lease of an ended agent still runs", "err", err)
		}
	}
	return input.releaseUnlessSucceeded(task.Until, log)
}

// releaseUnlessSucceeded ends everything at the end of the lease and retries until that is proven or a successor is responsible for
// it, at most for the time a watchdog would allow.
func (input *executorInput) releaseUnlessSucceeded(until time.Time, log *slog.Logger) error {
	d := &Supervisor{Log: log}
	for end := time.Now().Add(max(ReleaseTimeout(input.Kill), input.Watchdog.Timeout)); ; time.Sleep(deadline.RetryInterval) {
		if input.HasSuccessor(until, ReadLeaseFile(input.LeaseFile)) {
			if _, err := os.Stat(watchdogMarkerPath(input.LeaseFile)); err == nil {
				return nil // if the successor was killed, only the reset ends what its lease covered (S2)
			}
			return input.Watchdog.touch(true)
		}
		if gone, _ := d.release(deadline.Task{Kill: input.Kill, Until: until}); gone {
			return input.Watchdog.touch(true)
		}
		if time.Now().After(end) {
			return fmt.Errorf("what the lease covered cannot be proven gone: a human is needed")
		}
	}
}
