package conns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/netutil"
	"hacluster/vip/internal/nl"
)

const (
	// condJump is INET_DIAG_BC_JMP.
	condJump = 1
	// cookieOffset is the position of the cookie in struct inet_diag_sockid.
	cookieOffset = 40
	// waitingStates are the TCP states in which a client may be waiting for a response. In CLOSE-WAIT the
	// client has only finished sending.
	waitingStates = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_CLOSE_WAIT | 1<<unix.BPF_TCP_FIN_WAIT1
	// allConnStates are all states of a connection, including TIME-WAIT.
	allConnStates = ^uint32(1<<unix.BPF_TCP_LISTEN | 1<<unix.BPF_TCP_CLOSE)

	tcpACK = 0x10
	tcpLen = 20
)

// Waiting returns, for each local address, the connections whose clients may be waiting for a response. It
// needs at most one scan of the kernel's connection table. A closed connection may be listed for another second.
func (table *Table) Waiting(addrs []netip.Addr) (map[netip.Addr][]Waiting, error) {
	found, err := table.listWaiting(anyLocalFilter(addrs))
	if err != nil {
		return nil, fmt.Errorf("listing connections: %w", err)
	}
	out := map[netip.Addr][]Waiting{}
	for _, sock := range found {
		c := sock.conn()
		out[c.Local.Addr()] = append(out[c.Local.Addr()], Waiting{c, binary.NativeEndian.Uint64(sock.id[cookieOffset:])})
	}
	return out, nil
}

// Unknown returns those of conns, all with local address a, for which this node has no socket.
//
// A TIME-WAIT socket is left over from when this node last held the VIP, and would suppress the reset that a
// tickle ACK should provoke. Unknown closes such a socket and, if that succeeds, returns its connection too.
func (table *Table) Unknown(a netip.Addr, conns []Conn) ([]Conn, error) {
	s, err := table.openDiag()
	if err != nil {
		return nil, fmt.Errorf("listing the sockets of %s: %w", a, err)
	}
	defer s.Close()
	socks, err := s.listByAddr(nl.Canonical(a), allConnStates)
	if err != nil {
		return nil, fmt.Errorf("listing the sockets of %s: %w", a, err)
	}
	known := make(map[Conn]socket, len(socks))
	for _, sock := range socks {
		known[sock.conn()] = sock
	}
	var out []Conn
	for _, c := range conns {
		sock, exists := known[c]
		if exists && sock.state == unix.BPF_TCP_TIME_WAIT {
			_, err := s.destroy([]socket{sock})
			exists = err != nil
		}
		if !exists {
			out = append(out, c)
		}
	}
	return out, nil
}

// anyLocalFilter returns bytecode that matches sockets with any of the local addresses. Each condition but
// the last is followed by a jump to the end of the program, which accepts.
func anyLocalFilter(addrs []netip.Addr) []byte {
	const jump = 4
	var b []byte
	for i := len(addrs) - 1; i >= 0; i-- {
		cond := localFilter(nl.Canonical(addrs[i]))
		if len(b) > 0 {
			binary.NativeEndian.PutUint16(cond[2:], uint16(len(cond)+jump)) // a mismatch skips to the next condition
			cond = append(cond, condJump, jump)
			cond = binary.NativeEndian.AppendUint16(cond, uint16(jump+len(b)))
		}
		b = append(cond, b...)
	}
	return b
}

// Tickler sends tickle ACKs from one local address.
type Tickler struct {
	fd    int
	local netip.Addr
	// pktInfo is an IPV6_PKTINFO control message. It makes the kernel check for each packet that the source
	// address is still local, as it always does for IPv4.
	pktInfo []byte
}

// Tickler opens a socket that sends tickle ACKs from a, which must be an address of this node.
func (table *Table) Tickler(a netip.Addr) (*Tickler, error) {
	t := &Tickler{local: nl.Canonical(a)}
	var bindAddr unix.Sockaddr
	family := unix.AF_INET6
	if t.local.Is4() {
		family = unix.AF_INET
		bindAddr = &unix.SockaddrInet4{Addr: t.local.As4()}
	} else {
		bindAddr = &unix.SockaddrInet6{Addr: t.local.As16()}
		t.pktInfo = unix.PktInfo6(&unix.Inet6Pktinfo{Addr: t.local.As16()})
	}
	err := table.ns.Do(func() (err error) {
		t.fd, err = unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_TCP)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("opening a raw socket: %w", err)
	}
	// Without a filter the socket would receive a copy of every segment for the address. With IPPROTO_RAW it would
	// receive nothing, but then the kernel would send from any address.
	dropAll := []unix.SockFilter{{Code: unix.BPF_RET | unix.BPF_K, K: 0}}
	err = unix.SetsockoptSockFprog(t.fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &dropAll[0]})
	//safeguard:tickle-from-anywhere 3 lines
	if err == nil {
		err = unix.Bind(t.fd, bindAddr)
	}
	if err != nil {
		if errors.Is(err, unix.EADDRNOTAVAIL) {
			err = fmt.Errorf("the address is not assigned to this node: %w", err)
		}
		return nil, errors.Join(fmt.Errorf("sending from %s: %w", a, err), unix.Close(t.fd))
	}
	return t, nil
}

// Close closes the socket.
func (t *Tickler) Close() error { return unix.Close(t.fd) }

// Send sends a tickle ACK to each client, and returns the number sent and the first error.
//
// A tickle ACK has invalid sequence numbers, so the client replies with the correct ones (RFC 9293 3.10.7.4).
// This node has no such connection and responds with a valid reset. Once the VIP is removed, the kernel
// refuses to send.
func (t *Tickler) Send(conns []Conn) (sent int, first error) {
	for _, c := range conns {
		var to unix.Sockaddr
		if c.Remote.Addr().Is4() {
			to = &unix.SockaddrInet4{Addr: c.Remote.Addr().As4()}
		} else {
			to = &unix.SockaddrInet6{Addr: c.Remote.Addr().As16()}
		}
		if c.Local.Addr() != t.local || c.Remote.Addr().Is4() != t.local.Is4() {
			return sent, fmt.Errorf("connection from %s to %s does not belong to VIP %s", c.Remote, c.Local, t.local)
		}
		_, err := unix.SendmsgN(t.fd, tickleSegment(c), t.pktInfo, to, unix.MSG_DONTWAIT)
		switch {
		case err == nil:
			sent++
		case first == nil:
			first = fmt.Errorf("sending from %s to %s: %w", t.local, c.Remote.Addr(), err)
		}
	}
	return sent, first
}

// tickleSegment returns a bare TCP ACK with zero sequence numbers. The kernel adds the IP header.
func tickleSegment(c Conn) []byte {
	local, remote := c.Local.Addr().AsSlice(), c.Remote.Addr().AsSlice()
	b := binary.BigEndian.AppendUint16(nil, c.Local.Port())
	b = binary.BigEndian.AppendUint16(b, c.Remote.Port())
	b = append(b, make([]byte, 8)...)                          // sequence and acknowledgment number
	b = append(b, tcpLen/4<<4, tcpACK, 0x04, 0x00, 0, 0, 0, 0) // window 1024, checksum, urgent
	binary.BigEndian.PutUint16(b[16:], netutil.Checksum(unix.IPPROTO_TCP+tcpLen, local, remote, b))
	return b
}
