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

// watchdogVar is the environment variable that passes the watchdog.Info to the agent.
const watchdogVar = "HAD_WATCHDOG"

func encodeWatchdog(i watchdog.Info) string {
	text, _ := json.Marshal(i) // Marshaling plain fields cannot fail.
	return string(text)
}

// watchdogMarkerPath returns the path of a file that exists from the moment a supervisor starts to feed the
// watchdog until it exits gracefully. An executor that finds the device unused needs the file to distinguish
// a successor that was killed from one that is configured without a watchdog.
func watchdogMarkerPath(leaseFile string) string { return leaseFile + ".watchdog" }

// feedWatchdog feeds the watchdog until ctx is canceled.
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

// watchdogResetReason returns why the watchdog must not be fed, or "" if it may be fed.
func (d *Supervisor) watchdogResetReason(now time.Time) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.tracker.WatchdogResetReason(now, ReleaseTimeout(d.tracker.KillList()), d.tracker.Silence(now))
}

// closeWatchdog disarms the watchdog if the node holds nothing. Otherwise the device stays armed until a
// successor feeds it, the executor disarms it after the release, or it resets the machine.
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
		_ = os.Remove(d.LeaseFile) // A successor has nothing to inherit.
	}
	switch {
	case errors.Is(err, watchdog.ErrStaysArmed):
		d.Log.Error("this machine will be reset unless had or another program feeds the watchdog",
			"reset_in", d.Watchdog.Info().Timeout, "err", err)
	case err != nil:
		d.Log.Error("ending the use of the watchdog", "err", err)
	}
}

// sharedWatchdog is the executor's access to the watchdog. Only one process can have the device open, so the
// executor opens it just briefly and leaves it available to a successor.
type sharedWatchdog struct {
	Device  string        `json:"device,omitempty"` // empty if no watchdog is used
	Timeout time.Duration `json:"timeout_ns,omitempty"`

	takenOver bool // whether a successor has opened the device
}

// openBriefly opens the device, which feeds it, and passes it to closeDevice. It does nothing if there is no
// device or a successor has taken it over.
func (h *sharedWatchdog) touch(disarm bool) error {
	if h.Device == "" || h.takenOver {
		return nil
	}
	w, err := watchdog.Open(h.Device, h.Timeout)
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
