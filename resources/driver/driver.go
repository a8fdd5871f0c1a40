// Package driver starts, stops, kills and watches one resource: a systemd unit, a process, a set of scripts. The
// operating system is always asked what is running; nothing is remembered.
package driver

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"hacluster/internal/proc"
	"hacluster/resources"
)

// ErrStillRunning reports that the resource was killed, and the operating system still shows a part of it.
var ErrStillRunning = proc.ErrStillRunning

// What a Spec has that was not read from cluster.toml, as docs/configuration.md has it.
const (
	defaultPending        = 3 * time.Minute
	defaultStopBudget     = time.Second
	defaultStatusInterval = 5 * time.Second
)

// statusBound bounds one call of a status command.
const statusBound = 10 * time.Second

// New returns the driver for s. It does not ask the operating system: for a unit that does not exist, Start returns
// the error. An error of New names what is missing in s, or wraps errors.ErrUnsupported where this platform has no
// such driver. An address has no driver: package internal/agent/address manages it.
func New(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	d, err := newDriver(s, log.With("group", s.Group, "resource", s.Name))
	if err != nil {
		return nil, fmt.Errorf("resource %q of type %s: %w", s.Name, s.Kind, err)
	}
	return d, nil
}

func newDriver(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
	if err := errors.Join(validName(s.Name), s.CheckRequired()); err != nil {
		return nil, err
	}
	if strings.ContainsAny(s.Group, "\x00\n") {
		return nil, errors.New("group must be one line")
	}
	s.StopBudget = cmp.Or(s.StopBudget, defaultStopBudget)
	if s.Kind != resources.KindOCF { // its agent advises
		s.PendingTimeout = cmp.Or(s.PendingTimeout, defaultPending)
		s.StatusInterval = cmp.Or(s.StatusInterval, defaultStatusInterval)
	}
	open, ok := drivers[s.Kind]
	if !ok {
		return nil, fmt.Errorf("there is no driver for it here: %w", errors.ErrUnsupported)
	}
	return open(s, log)
}

// validName refuses names that would leave StateDir when they become part of a file name.
func validName(name string) error {
	if name == "" || name[0] == '.' || strings.ContainsAny(name, "/\\\x00\n") {
		return errors.New("a name must not be empty, begin with a dot or contain a slash")
	}
	return nil
}
