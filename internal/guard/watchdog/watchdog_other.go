//go:build !linux

package watchdog

import (
	"errors"
	"fmt"
	"time"
)

// Device is a stub, because watchdog devices are supported only on Linux.
type Device struct{}

var errNoWatchdog = fmt.Errorf("watchdog devices are supported only on Linux: %w", errors.ErrUnsupported)

// Open returns an error that wraps errors.ErrUnsupported.
func Open(string, time.Duration) (*Device, error) { return nil, errNoWatchdog }

// Path returns "".
func (d *Device) Path() string { return "" }

// Info returns the zero Info.
func (d *Device) Info() Info { return Info{} }

// Feed returns an error that wraps errors.ErrUnsupported.
func (d *Device) Feed() error { return errNoWatchdog }

// Disarm does nothing.
func (d *Device) Disarm() error { return nil }

// Close does nothing.
func (d *Device) Close() error { return nil }
