package conns

import (
	"errors"
	"fmt"

	"github.com/mdlayher/netlink"

	"hacluster/vip/internal/nl"
)

// These are SKNLGRP_INET_TCP_DESTROY and SKNLGRP_INET6_TCP_DESTROY (include/uapi/linux/sock_diag.h).
const closedTCP4, closedTCP6 = 1, 3

// WatchClosed subscribes to the kernel's announcements of closed TCP sockets, which `ss -E` shows too. A connection that its
// client closes first leaves nothing in the table, so a listing misses most short requests.
func (table *Table) WatchClosed() (ClosedWatch, error) {
	s, err := table.openDiag()
	if err != nil {
		return nil, fmt.Errorf("watching for closed connections: %w", err)
	}
	if err := errors.Join(s.Join(closedTCP4), s.Join(closedTCP6)); err != nil {
		return nil, errors.Join(fmt.Errorf("watching for closed connections: %w", err), s.Close())
	}
	return closedWatch{s.Socket}, nil
}

type closedWatch struct{ *nl.Socket }

func (w closedWatch) Take() (all []Conn) {
	// A busy server may close sockets as fast as they are read here. What a read error loses is only evidence of clients.
	const limit = 10_000
	_ = w.ReadQueued(func(m netlink.Message) error {
		if len(m.Data) >= idOffset+idLen {
			all = append(all, socket{family: m.Data[0], id: [idLen]byte(m.Data[idOffset:])}.conn())
		}
		if len(all) == limit {
			return errors.New("enough for one call")
		}
		return nil
	})
	return all
}
