package supervisor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/watchdog"
)

// watchdogVar tells the agent which watchdog the supervisor feeds.
const watchdogVar = "HAD_WATCHDOG"

func encodeWatchdog(i watchdog.Info) string {
	text, _ := json.Marshal(i) // strings, numbers and truth values: cannot fail
	return string(text)
}

// watchdogMarkerPath is beside the lease file. The file is there from when a supervisor feeds the watchdog until it ends in order.
// An executor finds the device free both when that supervisor was killed, and when it is configured without one.
func watchdogMarkerPath(leaseFile string) string { return leaseFile + ".watchdog" }

// feedWatchdog feeds the watchdog until ctx ends.
func (d *Supervisor) feedWatchdog(ctx context.Context) {
	if d.LeaseFile != "" {
		if err := os.WriteFile(watchdogMarkerPath(d.LeaseFile), nil, 0o644); err != nil {
			d.Log.Warn("the executor of a former supervisor may disarm the watchdog", "err", err)
		}
	}
	watchdog.FeedLoop(ctx, d.Watchdog, watchdog.FeedOptions{Interval: watchdog.FeedInterval(d.Watchdog.Info().Timeout),
		Now: clock.Now, Log: d.Log,
		ResetReason: d.watchdogResetReason})
}

// watchdogResetReason returns why the watchdog must not be fed now; empty: it is fed.
func (d *Supervisor) watchdogResetReason(now time.Time) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.tracker.WatchdogResetReason(now, ReleaseTimeout(d.tracker.KillList()), d.tracker.Silence(now))
}

// closeWatchdog disarms the watchdog if nothing is held. Otherwise it stays armed: a successor feeds it, or the
// executor disarms it after it has ended everything, or the machine is reset.
func (d *Supervisor) closeWatchdog() {
	if d.Watchdog == nil {
		return
	}
	d.mu.Lock()
	held := d.tracker.IsHolding()
	d.mu.Unlock()
	_ = os.Remove(watchdogMarkerPath(d.LeaseFile))
	var err error
	if held {
		d.Log.Warn("something is still held: the watchdog stays armed", "reset_in", d.Watchdog.Info().Timeout)
		err = d.Watchdog.Close()
	} else {
		err = d.Watchdog.Disarm()
		_ = os.Remove(d.LeaseFile) // nothing is held that a successor could inherit
	}
	switch {
	case errors.Is(err, watchdog.ErrStaysArmed):
		d.Log.Error("this machine will be reset unless had or another program feeds the watchdog",
			"reset_in", d.Watchdog.Info().Timeout, "err", err)
	case err != nil:
		d.Log.Error("ending the use of the watchdog", "err", err)
	}
}

// sharedWatchdog is the watchdog as an executor uses it. It opens the device only while it feeds it, so that a successor
// can open it.
type sharedWatchdog struct {
	Device  string        `json:"device,omitempty"` // empty: there is none
	Timeout time.Duration `json:"timeout_ns,omitempty"`

	takenOver bool // a successor has it
}

// touch feeds the device or disarms it, unless a successor has it.
func (h *sharedWatchdog) touch(disarm bool) error {
	if h.Device == "" || h.takenOver {
		return nil
	}
	w, err := watchdog.Open(h.Device, h.Timeout) // feeds
	if errors.Is(err, syscall.EBUSY) {
		h.takenOver = true
		return nil
	}
	if err != nil {
		return fmt.Errorf("feeding the watchdog of an agent that has ended: %w", err)
	}
	if disarm {
		return w.Disarm()
	}
	return w.Close()
}
