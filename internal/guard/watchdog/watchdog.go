// Package watchdog feeds a watchdog device, which resets this machine if it is not fed.
package watchdog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"syscall"
	"time"
)

// Mode specifies whether the supervisor uses the watchdog device.
type Mode string

const (
	Off      Mode = "off"
	Auto     Mode = "auto"     // use the device if it is available
	Required Mode = "required" // refuse to start without the device
)

// Modes lists all modes in the order of the documentation.
var Modes = []Mode{Off, Auto, Required}

// Defaults for the watchdog table of had.toml.
const (
	DefaultDevice  = "/dev/watchdog"
	DefaultTimeout = 20 * time.Second // outlasts a pause of 10 s that begins just before the device is fed
)

// ErrStaysArmed means that the driver cannot be disarmed, so the machine will be reset at the timeout.
var ErrStaysArmed = errors.New("the watchdog cannot be disarmed (nowayout), so the node resets at the timeout unless " +
	"another program feeds the watchdog")

// Info holds the properties that the driver reports.
type Info struct {
	Identity string        `json:"identity"`
	Timeout  time.Duration `json:"timeout"` // may differ from the requested timeout
	// MagicClose is true if the device stays armed when it is closed without Disarm.
	MagicClose bool `json:"magic_close"`
	NoWayOut   bool `json:"no_way_out"` // whether the kernel refuses to disarm the device
}

// feeder is the part of Device that FeedLoop uses.
type feeder interface{ Feed() error }

// FeedOptions configures FeedLoop. All fields except Log are required.
type FeedOptions struct {
	ResetReason func(now time.Time) string // returns why the watchdog must not be fed, or ""
	Interval    time.Duration              // at most a third of the watchdog's timeout
	Now         func() time.Time           // returns boot time, which includes suspends
	Log         *slog.Logger
}

// FeedLoop feeds the watchdog until ctx is canceled, except while ResetReason returns a reason. It does not
// disarm the device.
//
// If a reason persists, the machine is reset within Interval plus the watchdog's timeout.
func FeedLoop(ctx context.Context, w feeder, o FeedOptions) {
	log := o.Log
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	t := time.NewTicker(o.Interval)
	defer t.Stop()
	wasFeeding := true
	failing := false // limits the log to the first of consecutive failures
	for {
		reason := o.ResetReason(o.Now())
		shouldFeed := reason == ""
		switch {
		case wasFeeding && !shouldFeed:
			log.Error("stopped feeding the watchdog; this machine will be reset", "reason", reason)
		case !wasFeeding && shouldFeed:
			log.Warn("resumed feeding the watchdog")
		}
		wasFeeding = shouldFeed
		//safeguard:watchdog-always-fed
		if shouldFeed {
			err := w.Feed()
			if err != nil && !failing {
				log.Error("failed to feed the watchdog", "err", err)
			}
			failing = err != nil
		}
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
	}
}

// Limits for the configured timeout. A restart of had leaves the device armed and unfed for a second or two
// on a busy machine, so a shorter timeout would reset healthy machines.
const (
	MinTimeout = 5 * time.Second
	MaxTimeout = 10 * time.Minute
)

// StaysArmedAfterCrash reports whether the device stays armed when the feeding process dies. Only such a
// device guarantees a reset.
func (i Info) StaysArmedAfterCrash() bool { return i.MagicClose || i.NoWayOut }

// FeedInterval returns how often to feed a watchdog with the given timeout.
func FeedInterval(timeout time.Duration) time.Duration { return timeout / 4 }

// busyTimeout is how long to wait for a busy device. An executor or the previous supervisor closes it soon.
const busyTimeout = 3 * time.Second

// OpenWithMode arms the watchdog as mode specifies.
//
// With Off it returns no device. With Auto it returns either a device or the reason why none can be used.
// With Required it returns either a device or an error, and rejects a device that is disarmed when the
// feeding process dies.
func OpenWithMode(mode Mode, device string, timeout time.Duration) (w *Device, unusedReason string, err error) {
	if mode == Off {
		return nil, "", nil
	}
	w, err = openWhenFree(device, timeout)
	switch {
	case errors.Is(err, syscall.EBUSY):
		err = fmt.Errorf("%w: another program is using the watchdog, possibly systemd "+
			"(RuntimeWatchdogSec= in system.conf)", err)
	case err == nil && mode == Required && !w.Info().StaysArmedAfterCrash():
		err = errors.Join(fmt.Errorf("watchdog %s (%s): the driver does not support magic close, so the watchdog is "+
			"disarmed when the supervisor dies", device, w.Info().Identity), w.Disarm())
	}
	if err != nil && mode != Required {
		return nil, err.Error(), nil
	}
	if err != nil {
		return nil, "", err
	}
	return w, "", nil
}

// openWhenFree is like Open, but retries for busyTimeout while another process has the device open.
func openWhenFree(device string, timeout time.Duration) (*Device, error) {
	giveUpAt := time.Now().Add(busyTimeout)
	for {
		w, err := Open(device, timeout)
		if !errors.Is(err, syscall.EBUSY) || time.Now().After(giveUpAt) {
			return w, err
		}
		time.Sleep(50 * time.Millisecond)
	}
}
