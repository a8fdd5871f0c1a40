//go:build !linux

package watchdog

import (
	"errors"
	"fmt"
	"time"
)

// Device is a stub, because watchdog devices are supported only on Linux.
type Device struct{}

var errNoWatchdog = fmt.Errorf("watchdog devices are used on Linux only: %w", errors.ErrUnsupported)

// Open returns an error that wraps errors.ErrUnsupported.
func Open(string, time.Duration) (*Device, error) { return nil, errNoWatchdog }

// Path returns "".
func (w *Device) Path() string { return "" }

// Info returns the zero Info.
func (w *Device) Info() Info { return Info{} }

// Feed returns an error that wraps errors.ErrUnsupported.
func (w *Device) Feed() error { return errNoWatchdog }

// Disarm does nothing.
func (w *Device) Disarm() error { return nil }

// Close does nothing.
func (w *Device) Close() error { return nil }
