// Package vip owns floating addresses on this node: it adds, renews, watches and removes them, and always
// reads their state from the kernel. It does not decide whether this node may hold an address. The caller decides,
// and passes the lifetime after which the kernel itself must remove the address. DESIGN.md gives the reasons.
package vip

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"time"
)

var (
	// ErrGone: the address is not, or no longer, on this node. Renew and Announce never add it again.
	ErrGone = errors.New("the address is not on this node")
	// ErrForeign: the address is on this node but was not added by had. It is never adopted or renewed; Add replaces it.
	ErrForeign = errors.New("the address is on this node but was not added by had")
	// ErrLifetime: less than a second is left; the kernel counts address lifetimes in whole seconds.
	ErrLifetime = errors.New("the lifetime left is below 1s, the smallest the kernel can enforce")
	// ErrLate: the lifetime expired while the address was added or renewed; it has been removed again.
	ErrLate = errors.New("the lifetime ended while the address was being armed")
	// ErrNoInterface: no interface, or more than one, fits the address.
	ErrNoInterface = errors.New("no interface fits")
)

// minLifetime is the smallest valid_lft that is not "remove at once".
const minLifetime = time.Second

// Forever is Held.Valid of an address without a lifetime.
const Forever = time.Duration(math.MaxInt64)

// Spec is one configured floating address.
type Spec struct {
	Group     string       // optional: for messages only
	Resource  string       // optional: for messages only
	Address   netip.Prefix // required: the address and the subnet it lives in; the kernel gets it as /32 or /128
	Interface string       // optional: empty means the interface that has another address of the subnet
}

// String returns the address, with the resource where it is known.
func (s Spec) String() string {
	if s.Resource == "" {
		return s.Address.String()
	}
	return fmt.Sprintf("%s (%s/%s)", s.Address, s.Group, s.Resource)
}

// validate refuses what cannot be a floating address.
func (s Spec) validate() error {
	a := s.Address.Addr()
	switch {
	case !s.Address.IsValid():
		return errors.New("the address is empty or not a valid prefix")
	case a.IsUnspecified() || a.IsMulticast():
		return fmt.Errorf("%s is not a unicast address", a)
	case a.Is4In6():
		return fmt.Errorf("%s is an IPv4 address written as IPv6: write %s", a, a.Unmap())
	case a.Is4() && s.Address.Bits() < 31 && (a == s.Address.Masked().Addr() || a == lastAddr(s.Address)):
		return fmt.Errorf("%s is the network or broadcast address of %s", a, s.Address.Masked())
	}
	return nil
}

// lastAddr returns the highest address of an IPv4 prefix.
func lastAddr(p netip.Prefix) netip.Addr {
	b := p.Addr().As4()
	for i := p.Bits(); i < 32; i++ {
		b[i/8] |= 0x80 >> (i % 8)
	}
	return netip.AddrFrom4(b)
}

// hostPrefix returns the form in which the kernel gets the address: see "Host prefix" in DESIGN.md.
func (s Spec) hostPrefix() netip.Prefix {
	return netip.PrefixFrom(s.Address.Addr(), s.Address.Addr().BitLen())
}

// Link is the interface of an address.
type Link struct {
	Name    string
	Index   int
	Up      bool             // administratively up
	Carrier bool             // it has a carrier
	MAC     net.HardwareAddr // empty where the interface has none
	// NoARP: the interface has no neighbours (loopback, NOARP), so there is nothing to announce and no conflict is
	// possible.
	NoARP    bool
	Ethernet bool
	// InSubnet: the interface has an address in the VIP's subnet. It can be false only for an interface that was chosen
	// by name; then the node answers clients by any route it has to them.
	InSubnet bool
	// Mismatch says why this is not the interface that was named: that lacks the subnet. Empty: it is, or none was.
	Mismatch string
}

// Held is one of our addresses as the kernel has it.
type Held struct {
	Address   netip.Prefix  // always /32 or /128
	Interface string        // name
	Valid     time.Duration // until the kernel removes it, whole seconds; Forever when somebody removed the lifetime
}

// wholeSeconds returns the kernel lifetime that ends no later than d from now. It is rounded down, and never 0, which
// the kernel refuses.
func wholeSeconds(d time.Duration) (uint32, error) {
	if d < minLifetime {
		return 0, fmt.Errorf("%w (%v)", ErrLifetime, max(d, 0).Round(time.Millisecond))
	}
	// The all-ones value means forever.
	//safeguard:kernel-lifetime-rounded-up
	return uint32(min(int64(d/time.Second), math.MaxUint32-1)), nil
}
