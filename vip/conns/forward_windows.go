package conns

import (
	"context"
	"net/netip"
	"time"

	"hacluster/vip"
	"hacluster/vip/filter"
	"hacluster/vip/internal/nl"
)

// Forwards has no implementation on Windows yet; what needs an address returns an error.
type Forwards struct{}

// OpenOfForward does nothing on Windows.
func OpenOfForward(*vip.Manager, *filter.Gate, *Table) *Forwards { return &Forwards{} }

// Close does nothing.
func (*Forwards) Close() error { return nil }

// Supported always fails on Windows.
func (*Forwards) Supported() error { return nl.ErrWindows }

// Ready always fails on Windows.
func (*Forwards) Ready() error { return nl.ErrWindows }

// DrainTo always fails on Windows.
func (*Forwards) DrainTo(netip.Addr, vip.Peer, vip.Peer, time.Duration) error {
	return nl.ErrWindows
}

// Mute always fails on Windows.
func (*Forwards) Mute(netip.Addr, Reason, time.Duration) error { return nl.ErrWindows }

// Unmute does nothing.
func (*Forwards) Unmute(netip.Addr, Reason) {}

// TakeFrom always fails on Windows.
func (*Forwards) TakeFrom(netip.Addr, vip.Peer, time.Duration) error { return nl.ErrWindows }

// EndDrain always fails on Windows.
func (*Forwards) EndDrain(netip.Addr) error { return nl.ErrWindows }

// TakeDown does nothing.
func (*Forwards) TakeDown() error { return nil }

// Drains returns none.
func (*Forwards) Drains() ([]Drain, error) { return nil, nil }

// HoldOpenings always fails on Windows.
func (*Forwards) HoldOpenings(vip.Spec, vip.Peer) (func(context.Context, []Conn) error, error) {
	return nil, nl.ErrWindows
}
