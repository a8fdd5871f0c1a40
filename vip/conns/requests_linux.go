package conns

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// quietTime is how long a request may be running although the server has sent last. That happens after TLS session tickets,
// after "100 Continue", and with HTTP/2, where one connection carries several requests.
const quietTime = 5 * time.Second

// isRequestRunning reports whether the client is seen to wait for a response, or for the rest of one.
func (s socket) isRequestRunning() bool {
	a := s.activity
	if a.segmentsIn == 0 {
		return false
	}

	// A FIN counts as one byte.
	if a.unacknowledged > 1 {
		return true
	}

	// After either side has closed the connection, no client waits that would repeat its request.
	if s.state != unix.BPF_TCP_ESTABLISHED {
		return false
	}
	clientSentLast := a.sinceReceived < a.sinceSent || a.segmentsOut == 0
	isLongResponse := a.sinceReceived >= quietTime && a.sinceSent < idleTimeout
	return clientSentLast || isLongResponse || a.unread > 0
}

// isFinished reports whether closing the connection would most probably interrupt no request.
func (s socket) isFinished() bool {
	a, wait := s.activity, quietTime

	// The kernel counts in ticks of up to 10 ms. If both sides sent in the same tick, a new request may have followed the
	// response, unless the client has acknowledged the response later. That client gets as long as one that has sent last.
	if a.sinceReceived == a.sinceSent && a.sinceAcknowledged >= a.sinceSent && a.segmentsIn > 1 {
		wait = 2 * quietTime
	}

	hasSentRecently := s.state == unix.BPF_TCP_ESTABLISHED && a.segmentsIn > 0 && a.sinceReceived < wait
	return !hasSentRecently && !s.isRequestRunning()
}

// listClients returns the sockets, with their activity, that connect other machines to the ports. Port 0 stands for all
// ports of its address.
func (s *diagSocket) listClients(ports []netip.AddrPort, states uint32) ([]socket, error) {
	var addrs []netip.Addr
	for _, port := range ports {
		if a := nl.Canonical(port.Addr()); !slices.Contains(addrs, a) {
			addrs = append(addrs, a)
		}
	}
	s.withActivity = true
	sockets, err := s.listByFilter(anyLocalFilter(addrs), states)

	return slices.DeleteFunc(sockets, func(sock socket) bool {
		conn := sock.conn()
		isListed := slices.Contains(ports, conn.Local) || slices.Contains(ports, netip.AddrPortFrom(conn.Local.Addr(), 0))
		return !isListed || conn.Remote.Addr() == conn.Local.Addr()
	}), err
}

// Requests counts the connections of other machines to the ports. Port 0 stands for all ports of its address.
func (table *Table) Requests(ports ...netip.AddrPort) (count Requests, err error) {
	s, err := table.openDiag()
	if err != nil {
		return count, fmt.Errorf("counting the requests to %v: %w", ports, err)
	}
	defer s.Close()
	sockets, err := s.listClients(ports, activeStates)
	if err != nil {
		return count, fmt.Errorf("counting the requests to %v: %w", ports, err)
	}

	for _, sock := range sockets {
		if handshakeStates&(1<<sock.state) != 0 {
			count.Connecting++
			continue
		}
		count.Open++
		if sock.isRequestRunning() {
			count.Running++
		}
		if !sock.isFinished() {
			count.Unfinished++
		}
	}
	return count, nil
}

// ResetFinished resets the connections of other machines to the ports on which no request can be running any more. Call it
// only during Forwarder.BlockRequests, or a request may arrive just before its connection is reset.
func (table *Table) ResetFinished(ports ...netip.AddrPort) error {
	return table.resetClients(ports, socket.isFinished)
}

// ResetUnused is like ResetFinished, but only for the connections that have carried no more than a TLS handshake. Firefox
// does not repeat a request of HTTP/2 after a reset, so the server should close the other connections.
func (table *Table) ResetUnused(ports ...netip.AddrPort) error {
	return table.resetClients(ports, func(s socket) bool { return s.isFinished() && s.activity.segmentsIn <= handshakeSegmentsIn })
}

func (table *Table) resetClients(ports []netip.AddrPort, isFinished func(socket) bool) error {
	s, err := table.openDiag()
	if err != nil {
		return fmt.Errorf("resetting the finished connections to %v: %w", ports, err)
	}
	defer s.Close()
	sockets, err := s.listClients(ports, activeStates&^handshakeStates)
	if err != nil {
		return fmt.Errorf("resetting the finished connections to %v: %w", ports, err)
	}

	finished := slices.DeleteFunc(sockets, func(sock socket) bool { return !isFinished(sock) })
	for batch := range slices.Chunk(finished, resetBatchSize) {
		if _, err := s.destroy(batch); err != nil {
			return fmt.Errorf("resetting the finished connections to %v: %w", ports, err)
		}
	}
	return nil
}
