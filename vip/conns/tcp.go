// Package conns handles the TCP connections of clients to floating addresses of this node. It lists them, resets them
// when an address leaves, and sends tickles to the clients of a lost owner, so that they notice the loss.
package conns

import (
	"encoding/binary"
	"errors"
	"net/netip"
)

// ErrResetTimeout: the time for it expired before all connections of an address were reset.
var ErrResetTimeout = errors.New("not all connections were reset in time")

// Conn is one TCP connection to a floating address, as this node has it.
type Conn struct {
	Local, Remote netip.AddrPort
}

// Key returns the addresses and ports as one string of bytes: both addresses, then both ports, the client's first.
func (k Conn) Key() []byte {
	b := append(k.Remote.Addr().AsSlice(), k.Local.Addr().AsSlice()...)
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(b, k.Remote.Port()), k.Local.Port())
}
