package resources

import (
	"fmt"
	"net/netip"
	"strings"

	"hacluster/internal/base/schema"
)

// KindAddress is a virtual IP. It has no driver, because package internal/agent/address manages it.
const KindAddress Kind = "address"

var addressType = Type{
	Kind: KindAddress,
	Keys: []schema.Key{
		{Name: "address", Type: schema.Matching(`^[0-9A-Fa-f:.]+/[0-9]{1,3}$`), Required: true, Example: `"10.0.0.5/24"`,
			Doc: `Virtual IP with the prefix length of its subnet, such as "10.0.0.5/24" or "2001:db8::5/64".`},
		{Name: "interface", Type: schema.String,
			DefaultDoc: "the interface that has an address in the same subnet. With `arp = false` and no such interface, " +
				"the interface that has the node's first cluster address",
			Example: `"eth1"`,
			Doc:     "Network interface to which the virtual IP is added."},
		{Name: "arp", Type: schema.Boolean, Default: true,
			Doc: "Whether the network finds the owner by ARP or IPv6 neighbor discovery. Set it to false if the `announce` " +
				"command of the group or a load balancer directs the traffic, as in a cloud. The virtual IP then does not " +
				"have to be in a subnet of the nodes."},
		{Name: "reset_connections", Type: schema.Boolean, Default: true,
			Doc: "Whether the new owner resets the TCP connections of a failed owner with tickle ACKs, so that clients " +
				"reconnect immediately instead of waiting for a timeout."},
	},
	Parse: func(t *schema.Table, s *Spec) {
		s.Address = parseAddress(t)
		s.Interface = t.Str("interface", "")
		s.NoARP = !t.Bool("arp", true)
		s.Tickle = t.Bool("reset_connections", true)
	},
}

// parseAddress reads the key address. After reporting an error to t, it returns the zero prefix.
func parseAddress(t *schema.Table) netip.Prefix {
	const hint = `include the prefix length, such as "10.0.0.5/24"`
	s, ok := t.RequiredStr("address", "set the virtual IP with its prefix length, such as \"10.0.0.5/24\"")
	if !ok {
		return netip.Prefix{}
	}
	p, err := netip.ParsePrefix(s)
	if err != nil {
		before, _, slash := strings.Cut(s, "/")
		switch a, err := netip.ParseAddr(before); {
		case err != nil:
			t.Errorf("address", hint, "%s is not an IP address", schema.FormatValue(s))
		case a.Zone() != "":
			t.Errorf("address", `remove the zone and set the interface with interface = "eth0"`, "%s must not "+
				"contain an IPv6 zone",
				schema.FormatValue(s))
		case slash:
			t.Errorf("address", fmt.Sprintf("use a prefix length from /1 to /%d",
				a.BitLen()), "%s has an invalid prefix length",
				schema.FormatValue(s))
		default:
			t.Errorf("address", hint, "%s has no prefix length", schema.FormatValue(s))
		}
		return netip.Prefix{}
	}
	if reason, hint := validateVIP(p); reason != "" {
		t.Errorf("address", hint, "%v %s", p, reason)
		return netip.Prefix{}
	}
	return p
}

// validateVIP returns why a prefix cannot be a virtual IP, and a hint for the user. Both are empty if it is
// valid.
func validateVIP(p netip.Prefix) (reason, hint string) {
	a := p.Addr()
	const other = "choose an unused host address in the subnet"
	switch {
	case a.Is4In6():
		return "is an IPv4-mapped IPv6 address", fmt.Sprintf("use %v instead", a.Unmap())
	case a.IsUnspecified():
		return "is the unspecified address", other
	case a.IsLoopback():
		return "is a loopback address", "a virtual IP must be reachable from other machines; " + other
	case a.IsMulticast():
		return "is a multicast address", other
	case a == netip.AddrFrom4([4]byte{255, 255, 255, 255}):
		return "is the broadcast address", other
	case p.Bits() == 0:
		return "has prefix length 0", "use the prefix length of the subnet, such as /24"
	case a.BitLen()-p.Bits() < 2: // Such subnets have no network or broadcast address (RFC 3021, RFC 6164).
		return "", ""
	case p.Masked().Addr() == a && a.Is4():
		return "is the network address", other
	case p.Masked().Addr() == a:
		return "is the subnet-router anycast address", other
	case a.Is4() && isBroadcast(p):
		return "is the broadcast address", other
	}
	return "", ""
}

// isBroadcast reports whether all host bits of an IPv4 prefix are set.
func isBroadcast(p netip.Prefix) bool {
	b := p.Addr().As4()
	for bit := p.Bits(); bit < 32; bit++ {
		if b[bit/8]&(0x80>>(bit%8)) == 0 {
			return false
		}
	}
	return true
}
