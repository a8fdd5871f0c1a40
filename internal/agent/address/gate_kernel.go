package address

import (
	"errors"
	"net/netip"
	"time"

	"hacluster/vip"
	"hacluster/vip/conns"
	"hacluster/vip/filter"
)

// FilterRules are the kernel's gate itself: nftgate.Gate, whose errors they return.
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

// Lister are the floating addresses in the kernel: vip.Manager.
type Lister interface {
	Held() ([]vip.Held, error)
}

// ConnResetter are those to the addresses: tcp.Table.
type ConnResetter interface {
	ResetSupported() error
	Reset(netip.Addr) (int, error)
}

// kernel holds what this kernel supports. Its questions ignore the Keeper's remembered state.
type kernel struct {
	FilterConfig
	ResetUnsupported error // why connections of a removed address cannot be reset; nil: they can
}

// IsGuarded reports whether the kernel has an address behind the gate now: if not, the address must go.
func (k *kernel) IsGuarded(a netip.Addr) bool {
	entries, err := k.Rules.Entries()
	//safeguard:drain-gate-gone 2 lines
	if errors.Is(err, filter.ErrNotSetUp) {
		return false
	}
	for _, e := range entries {
		if e.Address == a {
			return true
		}
	}
	return err != nil // no answer is no evidence
}

// mayBePresent reports whether this node holds the address, or cannot tell.
func (k *kernel) mayBePresent(a netip.Addr) bool {
	held, err := k.VIPs.Held()
	for _, h := range held {
		if h.Address.Addr() == a {
			return true
		}
	}
	return err != nil
}

// ResetConnections ends the connections of an address before its removal, so that clients connect again at once instead of waiting
// for answers. The closed gate lets nothing new in, and lets the resets out while the address is still here. No error
// of it stops a release. It is logged; the result reports that it took too long. After the lifetime has removed an
// address no reset is sent, but its open connections are dropped: a client that connects again from the same port would
// otherwise be taken for the old one.
func (k *kernel) ResetConnections(a netip.Addr) (late bool) {
	//safeguard:gone-unreset
	n, err := k.Conns.Reset(a)
	switch {
	case errors.Is(err, conns.ErrResetUnsupported): // the status reports it
	case err != nil:
		k.Log.Warn("resetting connections of an address that leaves", "vip", a, "err", err)
	case n > 0:
		k.Log.Info("reset the connections of an address that leaves", "vip", a, "connections", n)
	}
	return errors.Is(err, conns.ErrResetTimeout)
}
