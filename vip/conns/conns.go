// Package conns handles the TCP connections of clients to VIPs. It lists them, resets them when a VIP is
// released, forwards them between two nodes after a switchover, and sends tickle ACKs to the clients of a
// failed owner.
package conns

import (
	"encoding/binary"
	"errors"
	"net/netip"
)

// ErrResetTimeout means that the deadline passed before all connections were listed or reset.
var ErrResetTimeout = errors.New("timed out before all connections were reset")

// Conn identifies a TCP connection. Local is the VIP's end and Remote is the client's.
type Conn struct {
	Local, Remote netip.AddrPort
}

// A ClosedWatch collects the TCP connections that end on this machine, until it is closed.
type ClosedWatch interface {
	// Take returns those since the previous call, without blocking. It misses some if there were hundreds.
	Take() []Conn
	Close() error
}

// Key returns the remote address, local address, remote port and local port, in network byte order.
func (c Conn) Key() []byte {
	b := append(c.Remote.Addr().AsSlice(), c.Local.Addr().AsSlice()...)
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(b, c.Remote.Port()), c.Local.Port())
}
