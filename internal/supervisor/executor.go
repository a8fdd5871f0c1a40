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

// order is the executor's task, with the files that it needs.
type order struct {
	deadline.Order
	LeaseFile string     `json:"lease_file"` // file with a successor's lease
	Watchdog  heldDevice `json:"watchdog"`
}

// leaveExecutor starts an executor when the supervisor ends while a lease is still running. Without it, nothing would
// remove the addresses and kill the exclusive resources if no successor comes. The executor outlives this process and
// systemd's stop of the unit (KillMode=process).
func (d *Supervisor) leaveExecutor() {
	d.mu.Lock()
	if !d.clock.Holding() {
		_ = os.Remove(heldPath(d.LeaseFile)) // nothing is held that a successor could inherit
	}
	task, held := d.clock.Order(ReadLeaseFile(d.LeaseFile))
	d.mu.Unlock()
	//safeguard:executor-missing
	if !held || len(d.Executor) == 0 {
		return
	}
	o := order{Order: task, LeaseFile: d.LeaseFile}
	if d.Watchdog != nil {
		o.Watchdog = heldDevice{Device: d.Watchdog.Path(), Timeout: d.Watchdog.Info().Timeout}
	}
	if err := startExecutor(d.Executor, o); err != nil {
		d.Log.Error("no executor can be started; taking everything away at once", "err", err)
		d.release(deadline.Task{Kill: o.Kill, Until: clock.Now()})
	}
}

func startExecutor(command []string, o order) error {
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	detach(cmd)
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	if _, err := in.Write(text); err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return fmt.Errorf("giving the executor its order: %w", err)
	}
	if err := in.Close(); err != nil {
		return err
	}
	return cmd.Process.Release()
}

// Execute is the executor. It waits for the end of the lease, then removes the addresses and kills the exclusive
// resources. If a successor of this agent has a lease by then, that one is responsible for them.
func Execute(in io.Reader, log *slog.Logger) error {
	text, err := io.ReadAll(in)
	if err != nil {
		return err
	}
	var o order
	if err := json.Unmarshal(text, &o); err != nil {
		return fmt.Errorf("reading the order: %w", err)
	}
	timer := clock.NewTimer()
	defer timer.Close()
	c := o.Clock(clock.Now(), clock.WasSuspendedSince)
	//safeguard:executor-at-once
	t := c.Due(clock.Now())
	for ; !t.Release; t = c.Due(clock.Now()) {
		left := t.Next.Sub(clock.Now())
		if o.Watchdog.Device != "" {
			// the first feeding can wait as long: the supervisor was the last to feed
			left = min(left, watchdog.FeedEvery(o.Watchdog.Timeout))
		}
		timer.Reset(max(0, left))
		<-timer.C
		if err := o.Watchdog.touch(false); err != nil {
			log.Error("the lease of an ended agent still runs", "err", err)
		}
	}
	return o.carryOut(t.Until, log)
}

// carryOut ends everything at the end of the lease and retries until that is proven or a successor is responsible for
// it, at most for the time a watchdog would allow.
func (o *order) carryOut(until time.Time, log *slog.Logger) error {
	d := &Supervisor{Log: log}
	for end := time.Now().Add(max(Patience(o.Kill), o.Watchdog.Timeout)); ; time.Sleep(deadline.Retry) {
		if o.Succeeded(until, ReadLeaseFile(o.LeaseFile)) {
			if _, err := os.Stat(fedPath(o.LeaseFile)); err == nil {
				return nil // if the successor was killed, only the reset ends what its lease covered (S2)
			}
			return o.Watchdog.touch(true)
		}
		if gone, _ := d.release(deadline.Task{Kill: o.Kill, Until: until}); gone {
			return o.Watchdog.touch(true)
		}
		if time.Now().After(end) {
			return fmt.Errorf("what the lease covered cannot be proven gone: a human is needed")
		}
	}
}
