// Package driver creates the driver for each resource type, and implements those for processes, scripts, OCF
// agents, shared units and monitors. A driver starts, stops, kills and watches one resource. See DESIGN.md.
package driver

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/resources"
)

// ErrStillRunning reports that part of a service is still running after a stop or a kill.
var ErrStillRunning = proc.ErrStillRunning

// These defaults apply to a Spec that was not read from cluster.toml. They match docs/reference/cluster-toml.md.
const (
	defaultPendingTimeout = 3 * time.Minute
	defaultKillTimeout    = time.Second
	defaultStatusInterval = 5 * time.Second
)

// statusTimeout limits one run of a status command.
const statusTimeout = 10 * time.Second

// New returns the driver for s. It does not check that the service exists; Start reports that. The error
// describes an invalid Spec, or wraps errors.ErrUnsupported if this platform has no driver for the type.
// Virtual IPs have no driver, because package internal/agent/address manages them.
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
	if err := errors.Join(validateName(s.Name), s.CheckRequired()); err != nil {
		return nil, err
	}
	if strings.ContainsAny(s.Group, "\x00\n") {
		return nil, errors.New("the group name must not contain line breaks")
	}
	s.KillTimeout = cmp.Or(s.KillTimeout, defaultKillTimeout)
	if s.Kind != resources.KindOCF { // An OCF agent recommends its own timeouts.
		s.PendingTimeout = cmp.Or(s.PendingTimeout, defaultPendingTimeout)
		s.StatusInterval = cmp.Or(s.StatusInterval, defaultStatusInterval)
	}
	open, ok := drivers[s.Kind]
	if !ok {
		return nil, fmt.Errorf("this resource type is not available on this operating system: %w",
			errors.ErrUnsupported)
	}
	return open(s, log)
}

// validateName rejects resource names that would escape StateDir when used in a file name.
func validateName(name string) error {
	if name == "" || name[0] == '.' || strings.ContainsAny(name, "/\\\x00\n") {
		return errors.New("the name must not be empty, start with a dot or contain a slash")
	}
	return nil
}

// errNoStateDir reports that the caller has not set Spec.StateDir.
var errNoStateDir = errors.New("state directory is missing")
