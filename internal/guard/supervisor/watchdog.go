package supervisor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/internal/guard/watchdog"
	"hacluster/resources"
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
func (s *Supervisor) feedWatchdog(ctx context.Context) {
	if s.LeaseFile != "" {
		if err := os.WriteFile(watchdogMarkerPath(s.LeaseFile), nil, 0o644); err != nil {
			s.Log.Warn("failed to write the watchdog marker; the executor of a previous supervisor "+
				"may disarm the watchdog", "err", err)
		}
	}
	watchdog.FeedLoop(ctx, s.Watchdog, watchdog.FeedOptions{
		Interval:    watchdog.FeedInterval(s.Watchdog.Info().Timeout),
		Now:         clock.Now,
		Log:         s.Log,
		ResetReason: s.watchdogResetReason,
	})
}

// watchdogResetReason returns why the watchdog must not be fed, or "" if it may be fed.
func (s *Supervisor) watchdogResetReason(now time.Time) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tracker.WatchdogResetReason(now, ReleaseTimeout(s.tracker.KillList()), s.tracker.Silence(now))
}

// closeWatchdog disarms the watchdog if the node holds nothing. Otherwise the device stays armed until a
// successor feeds it, the executor disarms it after the release, or it resets the machine.
func (s *Supervisor) closeWatchdog() {
	if s.Watchdog == nil {
		return
	}
	s.mu.Lock()
	held := s.tracker.IsHolding()
	s.mu.Unlock()
	_ = os.Remove(watchdogMarkerPath(s.LeaseFile))
	var err error
	if held {
		s.Log.Warn("leaving the watchdog armed because this node still holds resources", "reset_in", s.Watchdog.Info().Timeout)
		err = s.Watchdog.Close()
	} else {
		err = s.Watchdog.Disarm()
		_ = os.Remove(s.LeaseFile) // A successor has nothing to inherit.
	}
	switch {
	case errors.Is(err, watchdog.ErrStaysArmed):
		s.Log.Error("this machine will be reset unless had or another program feeds the watchdog",
			"reset_in", s.Watchdog.Info().Timeout, "err", err)
	case err != nil:
		s.Log.Error("failed to release the watchdog", "err", err)
	}
}

// sharedWatchdog is the executor's access to the watchdog. Only one process can have the device open, so the
// executor opens it just briefly and leaves it available to a successor.
type sharedWatchdog struct {
	Device  string        `json:"device,omitempty"` // empty if no watchdog is used
	Timeout time.Duration `json:"timeout_ns,omitempty"`

	takenOver bool // whether a successor has opened the device
}

func (s *sharedWatchdog) feed() error { return s.openBriefly((*watchdog.Device).Close) }

func (s *sharedWatchdog) disarm() error { return s.openBriefly((*watchdog.Device).Disarm) }

// openBriefly opens the device, which feeds it, and passes it to closeDevice. It does nothing if there is no
// device or a successor has taken it over.
func (s *sharedWatchdog) openBriefly(closeDevice func(*watchdog.Device) error) error {
	if s.Device == "" || s.takenOver {
		return nil
	}
	w, err := watchdog.Open(s.Device, s.Timeout)
	if errors.Is(err, syscall.EBUSY) {
		s.takenOver = true
		return nil
	}
	if err != nil {
		return fmt.Errorf("feeding the watchdog after the agent exited: %w", err)
	}
	return closeDevice(w)
}

// ReleaseTimeout returns how long after the expiry of a lease it may take to confirm that the exclusive
// resources have stopped. After that time the watchdog is no longer fed.
func ReleaseTimeout(exclusive []resources.Spec) time.Duration {
	p := deadline.MinReleaseTimeout
	for _, s := range exclusive {
		p = max(p, s.KillTimeout+3*time.Second)
	}
	return p
}
