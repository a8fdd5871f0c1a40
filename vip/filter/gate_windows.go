package filter

import (
	"errors"
	"net/netip"
	"time"

	"hacluster/vip/internal/nl"
)

// Gate never has an address behind it: filters of Windows have no timeout, and none concerns ARP.
type Gate struct{}

// Supported always fails on Windows.
func Supported() error { return errors.New("there is no gate on Windows") }

// Whole tells administrators what is known of the gate when Entries returns no error.
const Whole = "there is no gate on Windows"

// Open does nothing on Windows.
func Open(nl.Namespace) *Gate { return &Gate{} }

// Close does nothing.
func (*Gate) Close() error { return nil }

// SetUp does nothing.
func (*Gate) SetUp() error { return nil }

// Guard always fails on Windows.
func (*Gate) Guard(...netip.Addr) error { return nl.ErrWindows }

// Unguard always fails on Windows.
func (*Gate) Unguard(...netip.Addr) error { return nl.ErrWindows }

// OpenUntil always fails on Windows.
func (*Gate) OpenUntil([]netip.Addr, time.Time) error { return nl.ErrWindows }

// RenewUntil always fails on Windows.
func (*Gate) RenewUntil([]netip.Addr, time.Time) error { return nl.ErrWindows }

// Shut always fails on Windows.
func (*Gate) Shut(...netip.Addr) error { return nl.ErrWindows }

// ShutAll does nothing.
func (*Gate) ShutAll() error { return nil }

// Entries returns none.
func (*Gate) Entries() ([]Entry, error) { return nil, nil }

// TakeDown does nothing.
func (*Gate) TakeDown() error { return nil }
