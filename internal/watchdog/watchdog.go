// Package watchdog feeds a watchdog device, which resets this machine if it is not fed.
package watchdog

import (
	"context"
	"errors"
	"log/slog"
	"time"
)

// Mode says whether the supervisor uses the watchdog device.
type Mode string

const (
	Off      Mode = "off"
	Auto     Mode = "auto"     // use it where there is one
	Required Mode = "required" // refuse to start without it
)

// Modes in the order they are documented.
var Modes = []Mode{Off, Auto, Required}

// Defaults of [watchdog].
const (
	DefaultDevice  = "/dev/watchdog"
	DefaultTimeout = 20 * time.Second // outlasts a pause of 10 s that begins just before the device is fed
)

// ErrStaysArmed says that the driver cannot be disarmed: the node resets at the timeout.
var ErrStaysArmed = errors.New("the watchdog cannot be disarmed (nowayout): the node resets at its timeout " +
	"unless something feeds it")

// Info is what the driver reports.
type Info struct {
	Identity string        `json:"identity"`
	Timeout  time.Duration `json:"timeout"` // in force, which may be longer than what was asked for
	// closing without Disarm leaves it armed; without it every close disarms
	MagicClose bool `json:"magic_close"`
	NoWayOut   bool `json:"no_way_out"` // the kernel will not disarm it
}

// feeder is the part of a watchdog that Keep needs.
type feeder interface{ Feed() error }

// FeedOptions are what Keep needs; all fields but Log are required.
type FeedOptions struct {
	ResetReason func(now time.Time) string // why the watchdog must not be fed now; empty: it is fed
	Interval    time.Duration              // between two looks; at most a third of the watchdog's timeout
	Now         func() time.Time           // boot time: it counts on while the machine sleeps
	Log         *slog.Logger               // optional
}

// FeedLoop feeds the watchdog until ctx ends, except while Refuse refuses. It does not disarm the device: the caller does
// that after an orderly end. It feeds again as soon as Refuse allows it.
//
// A node is reset at the latest Every + the watchdog's timeout after Refuse began to refuse.
func FeedLoop(ctx context.Context, w feeder, o FeedOptions) {
	log := o.Log
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	t := time.NewTicker(o.Interval)
	defer t.Stop()
	starving, failing := false, false
	for {
		why := o.ResetReason(o.Now())
		if (why != "") != starving {
			if starving = why != ""; starving {
				log.Error("not feeding the watchdog: this machine will be reset", "reason", why)
			} else {
				log.Warn("feeding the watchdog again")
			}
		}
		//safeguard:watchdog-always-fed
		if !starving {
			err := w.Feed()
			if err != nil && !failing {
				log.Error("the watchdog refuses to be fed", "err", err)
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

// Bounds of the timeout of [watchdog]. A restart of had leaves the device armed and unfed for as long as it takes, a
// second or two on a busy machine, so a shorter timeout would reset healthy machines.
const (
	MinTimeout = 5 * time.Second
	MaxTimeout = 10 * time.Minute
)

// StaysArmedAfterCrash says that the device stays armed when the process that feeds it dies. Only such a device proves a reset.
func (i Info) StaysArmedAfterCrash() bool { return i.MagicClose || i.NoWayOut }

// FeedInterval is how often a watchdog is fed.
func FeedInterval(timeout time.Duration) time.Duration { return timeout / 4 }
