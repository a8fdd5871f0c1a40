package conns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

const (
	// tcpDiag is TCPDIAG_GETSOCK (include/uapi/linux/inet_diag.h), which covers both families in one request.
	tcpDiag = 18
	// sockDestroy is SOCK_DESTROY (include/uapi/linux/sock_diag.h).
	sockDestroy = 21
	// condLocal is INET_DIAG_BC_S_COND: a condition on the local address (include/uapi/linux/inet_diag.h).
	condLocal = 7
	// attrFilter is INET_DIAG_REQ_BYTECODE.
	attrFilter = 1
	// attrInfo is INET_DIAG_INFO.
	attrInfo = 2
	// idOffset and idLen locate struct inet_diag_sockid within struct inet_diag_msg.
	idOffset, idLen = 4, 48
)

// socket is one connection as the kernel identifies it.
type socket struct {
	family byte
	state  byte
	id     [idLen]byte // ports, addresses, interface, and a cookie that is never reused

	activity activity // see diagSocket.withActivity
}

// diagSocket is a sock_diag(7) socket. vishvananda/netlink cannot replace it: the library has no kernel-side
// address filter, and destroys only IPv4 sockets, one per request.
type diagSocket struct {
	*nl.Socket
	deadline     time.Time // after this time, listing and resetting fail with ErrResetTimeout
	withActivity bool      // listings fill socket.activity
}

func (table *Table) openDiag() (*diagSocket, error) {
	s, err := table.ns.Open(unix.NETLINK_INET_DIAG)
	if errors.Is(err, unix.EPROTONOSUPPORT) {
		return nil, fmt.Errorf("%w: %w", ErrResetUnsupported, err)
	}
	return &diagSocket{Socket: s, deadline: time.Now().Add(nl.ReplyTimeout)}, err
}

// listByAddr returns the sockets with local address a whose state is in the bit mask states.
func (s *diagSocket) listByAddr(a netip.Addr, states uint32) (all []socket, err error) {
	return s.listByFilter(localFilter(a), states)
}

// listByFilter returns the sockets that match a bytecode filter and whose state is in the bit mask states.
//
// Both families must be searched, because a dual-stack listener keeps its IPv4 connections in IPv6 sockets.
// Each request scans the connection table of all namespaces, which takes 0.5 ms or more, so listByFilter uses
// the legacy request, which covers both families at once.
func (s *diagSocket) listByFilter(filter []byte, states uint32) ([]socket, error) {
	attrs := netlink.NewAttributeEncoder()
	attrs.Bytes(attrFilter, filter)
	encoded, err := attrs.Encode()
	if err != nil {
		return nil, err
	}
	request := make([]byte, idOffset+idLen+8) // struct inet_diag_req
	binary.NativeEndian.PutUint32(request[idOffset+idLen:], states)
	if s.withActivity {
		request[3] = 1 << (attrInfo - 1) // idiag_ext
	}

	var found []socket
	err = s.Dump(tcpDiag, append(request, encoded...), func(data []byte) error {
		if !time.Now().Before(s.deadline) {
			return ErrResetTimeout
		}
		if len(data) >= idOffset+idLen {
			sock := socket{family: data[0], state: data[1], id: [idLen]byte(data[idOffset:])}
			if s.withActivity {
				sock.activity = parseActivity(data)
			}
			found = append(found, sock)
		}
		return nil
	})
	switch {
	case errors.Is(err, unix.ENOENT): // the tcp_diag module is missing
		return nil, fmt.Errorf("%w: %w", ErrResetUnsupported, err)
	case err != nil:
		return nil, err
	}
	return found, nil
}

// destroy closes sockets and returns how many it closed. A socket that is already closed is not an error.
func (s *diagSocket) destroy(socks []socket) (int, error) {
	requests := make([]netlink.Message, len(socks))
	for i, sock := range socks {
		requests[i] = nl.NewRequest(sockDestroy, 0, diagRequest(sock.family, ^uint32(0), sock.id))
	}
	if err := s.Send(requests...); err != nil {
		return 0, err
	}
	// The kernel has processed all requests by now, and has replied only to those that failed.
	closed := len(socks)
	var errs []error
	err := s.ReadQueuedAcks(func(_ uint32, result error) error {
		closed--
		if errors.Is(result, unix.EOPNOTSUPP) || errors.Is(result, unix.EPERM) {
			return fmt.Errorf("%w: %w", ErrResetUnsupported, result)
		}
		if !errors.Is(result, unix.ENOENT) {
			errs = append(errs, result)
		}
		return nil
	})
	if err != nil {
		return closed, err
	}
	return closed, errors.Join(errs...)
}

// diagRequest encodes struct inet_diag_req_v2.
func diagRequest(family byte, states uint32, id [idLen]byte) []byte {
	b := []byte{family, unix.IPPROTO_TCP, 0, 0}
	b = binary.NativeEndian.AppendUint32(b, states)
	return append(b, id[:]...)
}

// localFilter returns bytecode that matches sockets with local address a, or its IPv4-mapped form. It is a
// single instruction (struct inet_diag_bc_op and inet_diag_hostcond). A match jumps to the end of the
// program, which accepts. A mismatch jumps past the end, which rejects.
func localFilter(a netip.Addr) []byte {
	family := byte(unix.AF_INET6)
	if a.Is4() {
		family = unix.AF_INET
	}
	const head = 4 + 8
	length := byte(head + a.BitLen()/8)
	b := []byte{condLocal, length}
	b = binary.NativeEndian.AppendUint16(b, uint16(length)+4)
	b = append(b, family, byte(a.BitLen()), 0, 0)
	b = binary.NativeEndian.AppendUint32(b, ^uint32(0)) // any port
	return append(b, a.AsSlice()...)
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
