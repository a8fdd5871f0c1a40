package conns

import (
	"fmt"
	"net/netip"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// Table is the kernel's table of TCP connections in one network namespace. It is safe for concurrent use.
type Table struct {
	ns       nl.Namespace
	lastScan atomic.Pointer[waitingScan] // nil before the first scan
}

// NewTable returns the connection table of a namespace.
func NewTable(ns nl.Namespace) *Table { return &Table{ns: ns} }

// activeStates are the TCP states in which this side may still have data to send or to be acknowledged. In
// FIN-WAIT-2 everything has been acknowledged.
const activeStates = resetStates &^ (1<<unix.BPF_TCP_FIN_WAIT2 | 1<<unix.BPF_TCP_SYN_SENT)

const handshakeStates = 1<<unix.BPF_TCP_SYN_SENT | 1<<unix.BPF_TCP_SYN_RECV | 1<<unix.BPF_TCP_NEW_SYN_RECV

// Connections returns the open TCP connections whose local address is a.
func (table *Table) Connections(a netip.Addr) ([]Conn, error) {
	conns, err := table.connections(nl.Canonical(a))
	if err != nil {
		return nil, fmt.Errorf("listing the connections to %s: %w", a, err)
	}
	return conns, nil
}

func (table *Table) connections(a netip.Addr) (all []Conn, err error) {
	s, err := table.openDiag()
	if err != nil {
		return nil, err
	}
	defer s.Close()
	socks, err := s.listByAddr(a, activeStates)
	for _, sock := range socks {
		all = append(all, sock.conn())
	}
	return all, err
}

// Accepted returns the TCP connections to the addresses whose handshake has completed, including closed ones in
// TIME-WAIT. A node without a route to its clients still receives their SYNs, so half-open connections do not count.
func (table *Table) Accepted(addrs []netip.Addr) (all []Conn, err error) {
	if len(addrs) == 0 {
		return nil, nil
	}
	s, err := table.openDiag()
	if err != nil {
		return nil, fmt.Errorf("listing connections: %w", err)
	}
	defer s.Close()

	socks, err := s.listByFilter(anyLocalFilter(addrs), resetStates&^handshakeStates|1<<unix.BPF_TCP_TIME_WAIT)
	if err != nil {
		return nil, fmt.Errorf("listing connections: %w", err)
	}
	for _, sock := range socks {
		all = append(all, sock.conn())
	}
	return all, nil
}
