package conns

import (
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// Table is the kernel's table of TCP connections in one network namespace. It is safe for concurrent use.
type Table struct{ ns nl.Namespace }

// NewTable returns the connection table of a namespace.
func NewTable(ns nl.Namespace) *Table { return &Table{ns} }

// activeStates are the TCP states in which this side may still have data to send or to be acknowledged. In
// FIN-WAIT-2 everything has been acknowledged.
const activeStates = resetStates &^ (1<<unix.BPF_TCP_FIN_WAIT2 | 1<<unix.BPF_TCP_SYN_SENT)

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
