// This file makes clients of a lost owner notice that their connections are gone, by a packet of the new owner and
// before their own timeouts. See "Clients of an owner that is lost" in internal/agent/address/DESIGN.md.

package address

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"hacluster/internal/transport"
	"hacluster/vip/conns"
)

// ConnListMethod sends a list to a node that may be the next owner.
var ConnListMethod = transport.Method[ConnList, struct{}]{Name: "connections"}

// ConnList is the open connections of an address, which its owner sends to the other possible owners. A newer list replaces
// an older one completely.
type ConnList struct {
	Group    string `json:"group"`
	Resource string `json:"resource"`
	Address  string `json:"address"`
	Epoch    uint64 `json:"epoch"`
	Boot     string `json:"boot"` // the sending process: Seq orders its lists
	Seq      uint64 `json:"seq"`
	Conns    []byte `json:"conns,omitempty"` // for each its local port, and its client's address and port, big endian
}

// encodeConns encodes connections for List.
func encodeConns(conns []conns.Conn) (b []byte) {
	for _, c := range conns {
		b = binary.BigEndian.AppendUint16(b, c.Local.Port())
		b = append(b, c.Remote.Addr().AsSlice()...)
		b = binary.BigEndian.AppendUint16(b, c.Remote.Port())
	}
	return b
}

// decode decodes a list. It comes from another machine: an entry that cannot be a client's connection to the address is
// an error.
func (l ConnList) decode() ([]conns.Conn, error) {
	at, err := netip.ParseAddr(l.Address)
	if err != nil || at.Is4In6() || at.Zone() != "" {
		return nil, fmt.Errorf("connections of the address %q: %w", l.Address, errors.Join(err, errors.ErrUnsupported))
	}
	width := at.BitLen() / 8
	size := 2 + width + 2
	//safeguard:tickle-unbounded
	if len(l.Conns)%size != 0 || len(l.Conns)/size > conns.MaxTickles {
		return nil, fmt.Errorf("connections of %s in %d bytes", l.Address, len(l.Conns))
	}
	out := make([]conns.Conn, 0, len(l.Conns)/size)
	for one := range slices.Chunk(l.Conns, size) {
		client, _ := netip.AddrFromSlice(one[2 : 2+width])
		c := conns.Conn{Local: netip.AddrPortFrom(at, binary.BigEndian.Uint16(one)),
			Remote: netip.AddrPortFrom(client, binary.BigEndian.Uint16(one[2+width:]))}
		//safeguard:tickle-everybody
		if !canTickle(c) {
			return nil, fmt.Errorf("%s is no client of %s", c.Remote, c.Local)
		}
		out = append(out, c)
	}
	return out, nil
}

// canTickle reports whether the other side of a connection may be another machine that can be reached by its address
// alone.
func canTickle(c conns.Conn) bool {
	a := c.Remote.Addr()
	return a.Is4() == c.Local.Addr().Is4() && a != c.Local.Addr() && !a.Is4In6() && !a.IsUnspecified() &&
		!a.IsLoopback() && !a.IsMulticast() && !a.IsLinkLocalUnicast() && a != netip.AddrFrom4([4]byte{255, 255, 255, 255}) &&
		c.Local.Port() != 0 && c.Remote.Port() != 0
}
