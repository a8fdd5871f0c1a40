package address

import (
	"errors"
	"net/netip"
	"time"

	"hacluster/internal/lease"
	"hacluster/vip"
	"hacluster/vip/conns"
	"hacluster/vip/filter"
)

// FilterRules changes the filter in the kernel. It is implemented by package vip/filter and by the simulator,
// and returns the errors of package vip/filter.
type FilterRules interface {
	SetUp() error
	TakeDown() error
	Entries() ([]filter.Entry, error)
	Guard(...netip.Addr) error
	Unguard(...netip.Addr) error
	OpenUntil([]netip.Addr, time.Time) error
	RenewUntil([]netip.Addr, time.Time) error
	Shut(...netip.Addr) error
}

// Lister lists the VIPs that are configured in the kernel. It is implemented by vip.Manager.
type Lister interface {
	Held() ([]vip.Held, error)
}

// ConnResetter resets the TCP connections of an address. It is implemented by conns.Table.
type ConnResetter interface {
	ResetSupported() error
	Reset(netip.Addr) (int, error)
}

// TimingSource provides this node's current timing. It is implemented by heartbeat.TimingStore.
type TimingSource interface {
	Local() lease.Timing
}

// ForwardingRules are the nftables rules for draining connections. They are implemented by conns.Forwarder.
type ForwardingRules interface {
	TakeDown() error
}

// IsGuarded queries the kernel and returns false if the VIP is known not to be behind the filter.
func (f *Filter) IsGuarded(a netip.Addr) bool {
	entries, err := f.cfg.Rules.Entries()
	//safeguard:drain-gate-gone 2 lines
	if errors.Is(err, filter.ErrNotSetUp) {
		return false
	}
	for _, e := range entries {
		if e.Address == a {
			return true
		}
	}
	return err != nil // A failed query does not show that the filter is gone.
}

// mayBePresent reports whether the VIP is configured on this node. It returns true if the query fails.
func (f *Filter) mayBePresent(a netip.Addr) bool {
	held, err := f.cfg.VIPs.Held()
	for _, h := range held {
		if h.Address.Addr() == a {
			return true
		}
	}
	return err != nil
}

// ResetConnections resets the connections of a VIP before its removal, so that clients reconnect immediately.
// The closed filter lets the resets out. Errors must not prevent a release, so they are only logged. The
// result reports whether the reset timed out.
//
// If the kernel has already removed the VIP, no reset is sent but the sockets are still destroyed. Otherwise
// a client that reconnects from the same port would be mistaken for its old connection.
func (f *Filter) ResetConnections(a netip.Addr) (timedOut bool) {
	n, err := f.cfg.Conns.Reset(a)
	switch {
	case errors.Is(err, conns.ErrResetUnsupported): // Address.Status reports this.
	case err != nil:
		f.cfg.Log.Warn("resetting connections of an address that leaves", "vip", a, "err", err)
	case n > 0:
		f.cfg.Log.Info("reset the connections of an address that leaves", "vip", a, "connections", n)
	}
	return errors.Is(err, conns.ErrResetTimeout)
}
