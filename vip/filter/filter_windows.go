package filter

import (
	"errors"
	"net/netip"
	"time"

	"hacluster/vip/internal/nl"
)

// Filter is a stub, because Windows packet filters have no timeouts and do not cover ARP.
type Filter struct{}

// Supported always fails on Windows.
func Supported() error { return errors.New("the nftables filter is not available on Windows") }

// IntactMessage describes the state of the filter to administrators when Entries succeeds.
const IntactMessage = "the nftables filter is not available on Windows"

// New returns the stub.
func New(nl.Namespace) *Filter { return &Filter{} }

// Close does nothing.
func (*Filter) Close() error { return nil }

// SetUp does nothing.
func (*Filter) SetUp() error { return nil }

// Guard always fails on Windows.
func (*Filter) Guard(...netip.Addr) error { return nl.ErrWindows }

// Unguard always fails on Windows.
func (*Filter) Unguard(...netip.Addr) error { return nl.ErrWindows }

// OpenUntil always fails on Windows.
func (*Filter) OpenUntil([]netip.Addr, time.Time) error { return nl.ErrWindows }

// RenewUntil always fails on Windows.
func (*Filter) RenewUntil([]netip.Addr, time.Time) error { return nl.ErrWindows }

// Shut always fails on Windows.
func (*Filter) Shut(...netip.Addr) error { return nl.ErrWindows }

// ShutAll does nothing.
func (*Filter) ShutAll() error { return nil }

// Entries returns nil.
func (*Filter) Entries() ([]Entry, error) { return nil, nil }

// TakeDown does nothing.
func (*Filter) TakeDown() error { return nil }
