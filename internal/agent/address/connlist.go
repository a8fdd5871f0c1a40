package address

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"hacluster/internal/peer/transport"
	"hacluster/vip/conns"
)

// ConnListMethod is the RPC that sends a ConnList to a possible owner. It is not for a witness, which could claim the
// highest epoch and so block the lists of every real owner.
var ConnListMethod = transport.Method[ConnList, struct{}]{Name: "connections"}

// ConnList lists the open connections of a VIP. The owner sends it to the other possible owners. Each list
// replaces the previous one completely.
type ConnList struct {
	Group    string `json:"group"`
	Resource string `json:"resource"`
	Address  string `json:"address"`
	Epoch    uint64 `json:"epoch"`
	Boot     string `json:"boot"` // identifies the sending process; Seq orders the lists of one process
	Seq      uint64 `json:"seq"`
	Conns    []byte `json:"conns,omitempty"` // per connection: local port, client address, client port (big endian)
}

// supersedes reports whether l is newer than old. Within an epoch, a list from a different process counts as newer.
func (l ConnList) supersedes(old ConnList) bool {
	if l.Epoch != old.Epoch {
		return l.Epoch > old.Epoch
	}
	return l.Boot != old.Boot || l.Seq > old.Seq
}

// encodeConns encodes connections for ConnList.Conns.
func encodeConns(conns []conns.Conn) (b []byte) {
	for _, c := range conns {
		b = binary.BigEndian.AppendUint16(b, c.Local.Port())
		b = append(b, c.Remote.Addr().AsSlice()...)
		b = binary.BigEndian.AppendUint16(b, c.Remote.Port())
	}
	return b
}

// decode returns the connections in the list. The list comes from another machine, so decode rejects it if it
// is too long or contains an entry that cannot be a client's connection.
func (l ConnList) decode() ([]conns.Conn, error) {
	local, err := netip.ParseAddr(l.Address)
	if err != nil || local.Is4In6() || local.Zone() != "" {
		return nil, fmt.Errorf("connection list has the invalid address %q: %w",
			l.Address, errors.Join(err, errors.ErrUnsupported))
	}
	addrSize := local.BitLen() / 8
	entrySize := 2 + addrSize + 2
	if len(l.Conns)%entrySize != 0 || len(l.Conns)/entrySize > conns.MaxTickles {
		return nil, fmt.Errorf("connection list of %s has the invalid length of %d bytes", l.Address, len(l.Conns))
	}
	out := make([]conns.Conn, 0, len(l.Conns)/entrySize)
	for entry := range slices.Chunk(l.Conns, entrySize) {
		client, _ := netip.AddrFromSlice(entry[2 : 2+addrSize])
		c := conns.Conn{Local: netip.AddrPortFrom(local, binary.BigEndian.Uint16(entry)),
			Remote: netip.AddrPortFrom(client, binary.BigEndian.Uint16(entry[2+addrSize:]))}
		if !canTickle(c) {
			return nil, fmt.Errorf("%s is not a valid client address for %s", c.Remote, c.Local)
		}
		out = append(out, c)
	}
	return out, nil
}

// canTickle reports whether the remote end of a connection is a unicast address of another machine that is
// reachable without a zone.
func canTickle(c conns.Conn) bool {
	if c.Local.Port() == 0 || c.Remote.Port() == 0 {
		return false
	}
	local, remote := c.Local.Addr(), c.Remote.Addr()
	sameFamily := remote.Is4() == local.Is4() && !remote.Is4In6()
	return sameFamily && remote != local && remote.IsGlobalUnicast()
}
