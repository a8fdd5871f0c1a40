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

// fedPath is beside the lease file. The file is there from when a supervisor feeds the watchdog until it ends in order.
// An executor finds the device free both when that supervisor was killed, and when it is configured without one.
func fedPath(leaseFile string) string { return leaseFile + ".watchdog" }

// keep feeds the watchdog until ctx ends.
func (d *Supervisor) keep(ctx context.Context) {
	if d.LeaseFile != "" {
		if err := os.WriteFile(fedPath(d.LeaseFile), nil, 0o644); err != nil {
			d.Log.Warn("the executor of a former supervisor may disarm the watchdog", "err", err)
		}
	}
	watchdog.Keep(ctx, d.Watchdog, watchdog.KeepOptions{Every: watchdog.FeedEvery(d.Watchdog.Info().Timeout),
		Now: clock.Now, Log: d.Log,
		Refuse: d.refuse})
}

// refuse returns why the watchdog must not be fed now; empty: it is fed.
func (d *Supervisor) refuse(now time.Time) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.clock.Starving(now, Patience(d.clock.Kill()), d.clock.Silence(now))
}

// endWatchdog disarms the watchdog if nothing is held. Otherwise it stays armed: a successor feeds it, or the
// executor disarms it after it has ended everything, or the machine is reset.
func (d *Supervisor) endWatchdog() {
	if d.Watchdog == nil {
		return
	}
	d.mu.Lock()
	held := d.clock.Holding()
	d.mu.Unlock()
	_ = os.Remove(fedPath(d.LeaseFile))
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

// heldDevice is the watchdog as an executor uses it. It opens the device only while it feeds it, so that a successor
// can open it.
type heldDevice struct {
	Device  string        `json:"device,omitempty"` // empty: there is none
	Timeout time.Duration `json:"timeout_ns,omitempty"`

	theirs bool // a successor has it
}

// touch feeds the device or disarms it, unless a successor has it.
func (h *heldDevice) touch(disarm bool) error {
	if h.Device == "" || h.theirs {
		return nil
	}
	w, err := watchdog.Open(h.Device, h.Timeout) // feeds
	if errors.Is(err, syscall.EBUSY) {
		h.theirs = true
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
