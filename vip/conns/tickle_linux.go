package conns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"hacluster/internal/netutil"
	"hacluster/vip/internal/nl"
)

const (
	// condJump is INET_DIAG_BC_JMP.
	condJump = 1
	// cookieOffset is the position of the cookie in struct inet_diag_sockid.
	cookieOffset = 40
	// clientWaits is the states in which a client may wait for an answer, or for the rest of one. In close-wait the
	// client has sent everything.
	//safeguard:tickle-half-closed
	clientWaits = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_CLOSE_WAIT | 1<<unix.BPF_TCP_FIN_WAIT1
	// anySocket is all states of a connection, including time-wait.
	anySocket = ^uint32(1<<unix.BPF_TCP_LISTEN | 1<<unix.BPF_TCP_CLOSE)

	//safeguard:tickle-resets
	tcpACK = 0x10
	tcpLen = 20
)

// Waiting lists the connections to addresses of this node in which the client may wait for this node. The kernel
// walks through its connections once, however many addresses there are.
func (k *Table) Waiting(addrs []netip.Addr) (map[netip.Addr][]Waiting, error) {
	s, err := k.openDiag()
	if err != nil {
		return nil, fmt.Errorf("listing connections: %w", err)
	}
	defer s.Close()
	found, err := s.listBy(localsFilter(addrs), clientWaits)
	if err != nil {
		return nil, fmt.Errorf("listing connections: %w", err)
	}
	out := map[netip.Addr][]Waiting{}
	for _, one := range found {
		c := one.conn()
		out[c.Local.Addr()] = append(out[c.Local.Addr()], Waiting{c, binary.NativeEndian.Uint64(one.id[cookieOffset:])})
	}
	return out, nil
}

// Unknown returns those of the connections to an address of this node for which its kernel has no socket. A socket in
// time-wait is from a time when the address was here before. Nobody waits on it, and it would answer in place of a
// reset, so it is closed and its connection counts as unknown. Kernels that cannot close it keep it, and the
// connection counts as known.
func (k *Table) Unknown(a netip.Addr, conns []Conn) ([]Conn, error) {
	s, err := k.openDiag()
	if err != nil {
		return nil, fmt.Errorf("listing the sockets of %s: %w", a, err)
	}
	defer s.Close()
	socks, err := s.listAll(nl.Canonical(a), anySocket)
	if err != nil {
		return nil, fmt.Errorf("listing the sockets of %s: %w", a, err)
	}
	known := make(map[Conn]socket, len(socks))
	for _, one := range socks {
		known[one.conn()] = one
	}
	var out []Conn
	for _, c := range conns {
		one, ok := known[c]
		//safeguard:tickle-time-wait
		if ok && one.state == unix.BPF_TCP_TIME_WAIT {
			_, err := s.destroy([]socket{one})
			ok = err != nil
		}
		if !ok {
			out = append(out, c)
		}
	}
	return out, nil
}

// localsFilter is localFilter for any of several addresses: each condition but the last is followed by a jump to the
// end, which accepts.
func localsFilter(addrs []netip.Addr) []byte {
	const jump = 4
	var b []byte
	for i := len(addrs) - 1; i >= 0; i-- {
		one := localFilter(nl.Canonical(addrs[i]))
		if len(b) > 0 {
			binary.NativeEndian.PutUint16(one[2:], uint16(len(one)+jump)) // no match: to the next condition
			one = append(one, condJump, jump)
			//safeguard:tickle-one-address
			one = binary.NativeEndian.AppendUint16(one, uint16(jump+len(b)))
		}
		b = append(one, b...)
	}
	return b
}

// Tickler sends tickles from one address of this node. It receives nothing.
type Tickler struct {
	fd    int
	local netip.Addr
	// control message for IPv6: the kernel checks for each packet that the address is here, as it does for IPv4
	from []byte
}

// Tickler opens a socket that sends tickles from an address, which must be on this node.
func (k *Table) Tickler(a netip.Addr) (*Tickler, error) {
	t := &Tickler{local: nl.Canonical(a)}
	var at unix.Sockaddr
	family := unix.AF_INET6
	if t.local.Is4() {
		family, at = unix.AF_INET, &unix.SockaddrInet4{Addr: t.local.As4()}
	} else {
		at = &unix.SockaddrInet6{Addr: t.local.As16()}
		t.from = unix.PktInfo6(&unix.Inet6Pktinfo{Addr: t.local.As16()})
	}
	err := k.ns.Do(func() (err error) {
		t.fd, err = unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_TCP)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("opening a raw socket: %w", err)
	}
	// Without a filter the socket would receive a copy of every segment for the address. With IPPROTO_RAW it would
	// receive nothing, but then the kernel would send from any address.
	deaf := []unix.SockFilter{{Code: unix.BPF_RET | unix.BPF_K, K: 0}}
	err = unix.SetsockoptSockFprog(t.fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &deaf[0]})
	//safeguard:tickle-from-anywhere 3 lines
	if err == nil {
		err = unix.Bind(t.fd, at)
	}
	if err != nil {
		if errors.Is(err, unix.EADDRNOTAVAIL) {
			err = fmt.Errorf("it is not on this node: %w", err)
		}
		return nil, errors.Join(fmt.Errorf("sending from %s: %w", a, err), unix.Close(t.fd))
	}
	return t, nil
}

// Close closes the socket.
func (t *Tickler) Close() error { return unix.Close(t.fd) }

// Send sends one tickle to each client and returns how many were sent; the error is the first one. A tickle is a bare
// acknowledgement with wrong numbers. The client's kernel answers it with the numbers of its connection (RFC 9293
// 3.10.7.4). This node's kernel has no such connection and resets it. Nothing is sent once the address has left this
// node: for IPv4 the kernel finds no route then.
func (t *Tickler) Send(conns []Conn) (sent int, first error) {
	for _, c := range conns {
		var to unix.Sockaddr
		if c.Remote.Addr().Is4() {
			to = &unix.SockaddrInet4{Addr: c.Remote.Addr().As4()}
		} else {
			to = &unix.SockaddrInet6{Addr: c.Remote.Addr().As16()}
		}
		if c.Local.Addr() != t.local || c.Remote.Addr().Is4() != t.local.Is4() {
			return sent, fmt.Errorf("connection %s to %s is not of %s", c.Remote, c.Local, t.local)
		}
		_, err := unix.SendmsgN(t.fd, tickleSegment(c), t.from, to, unix.MSG_DONTWAIT)
		switch {
		case err == nil:
			sent++
		case first == nil:
			first = fmt.Errorf("sending from %s to %s: %w", t.local, c.Remote.Addr(), err)
		}
	}
	return sent, first
}

// tickleSegment is a TCP segment of the connection that carries nothing but ACK, with both numbers zero. The kernel
// adds the IP header.
func tickleSegment(c Conn) []byte {
	local, remote := c.Local.Addr().AsSlice(), c.Remote.Addr().AsSlice()
	b := binary.BigEndian.AppendUint16(nil, c.Local.Port())
	b = binary.BigEndian.AppendUint16(b, c.Remote.Port())
	b = append(b, make([]byte, 8)...)                          // sequence and acknowledgement number
	b = append(b, tcpLen/4<<4, tcpACK, 0x04, 0x00, 0, 0, 0, 0) // window 1024, checksum, urgent
	//safeguard:tickle-checksum
	binary.BigEndian.PutUint16(b[16:], netutil.Checksum(unix.IPPROTO_TCP+tcpLen, local, remote, b))
	return b
}
