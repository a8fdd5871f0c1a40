package conns

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// activeStates are the TCP states in which this side may still have data to send or to be acknowledged. In
// FIN-WAIT-2 everything has been acknowledged.
const activeStates = resetStates &^ (1<<unix.BPF_TCP_FIN_WAIT2 | 1<<unix.BPF_TCP_SYN_SENT)

// Connections returns the open TCP connections whose local address is a.
func (k *Table) Connections(a netip.Addr) ([]Conn, error) {
	conns, err := k.connections(nl.Canonical(a))
	if err != nil {
		return nil, fmt.Errorf("listing the connections to %s: %w", a, err)
	}
	return conns, nil
}

func (k *Table) connections(a netip.Addr) (all []Conn, err error) {
	s, err := k.openDiag()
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

// conn parses a struct inet_diag_sockid.
func (s socket) conn() Conn {
	addr := func(b []byte) netip.Addr {
		if s.family == unix.AF_INET {
			return netip.AddrFrom4([4]byte(b))
		}
		return netip.AddrFrom16([16]byte(b)).Unmap()
	}
	return Conn{Local: netip.AddrPortFrom(addr(s.id[4:20]), binary.BigEndian.Uint16(s.id[0:])),
		Remote: netip.AddrPortFrom(addr(s.id[20:36]), binary.BigEndian.Uint16(s.id[2:]))}
}
