package conns

import (
	"context"
	"net/netip"
	"time"

	"hacluster/vip"
	"hacluster/vip/filter"
	"hacluster/vip/internal/nl"
)

// Forwarder is a stub, because connections cannot be forwarded on Windows.
type Forwarder struct{}

// NewForwarder returns the stub.
func NewForwarder(*vip.Manager, *filter.Filter, *Table) *Forwarder { return &Forwarder{} }

// Close does nothing.
func (*Forwarder) Close() error { return nil }

// Supported always fails on Windows.
func (*Forwarder) Supported() error { return nl.ErrWindows }

// Ready always fails on Windows.
func (*Forwarder) Ready() error { return nl.ErrWindows }

// DrainTo always fails on Windows.
func (*Forwarder) DrainTo(netip.Addr, vip.Peer, vip.Peer, time.Duration) error {
	return nl.ErrWindows
}

// CloseIdle always fails on Windows.
func (*Forwarder) CloseIdle(context.Context, netip.Addr) error { return nl.ErrWindows }

// BlockConnections always fails on Windows.
func (*Forwarder) BlockConnections([]netip.AddrPort) (func() error, error) { return nil, nl.ErrWindows }

// BlockRequests always fails on Windows.
func (*Forwarder) BlockRequests([]netip.AddrPort) (func() error, error) { return nil, nl.ErrWindows }

// Mute always fails on Windows.
func (*Forwarder) Mute(netip.Addr, MuteReason, time.Duration) error { return nl.ErrWindows }

// Unmute does nothing.
func (*Forwarder) Unmute(netip.Addr, MuteReason) {}

// TakeFrom always fails on Windows.
func (*Forwarder) TakeFrom(netip.Addr, vip.Peer, time.Duration) error { return nl.ErrWindows }

// EndDrain always fails on Windows.
func (*Forwarder) EndDrain(netip.Addr) error { return nl.ErrWindows }

// TakeDown does nothing.
func (*Forwarder) TakeDown() error { return nil }

// Drains returns nil.
func (*Forwarder) Drains() ([]Drain, error) { return nil, nil }

// RelaySYNs always fails on Windows.
func (*Forwarder) RelaySYNs(vip.Spec, vip.Peer) (func(context.Context, []Conn) error, error) {
	return nil, nl.ErrWindows
}
