package conns

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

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
	// idOffset and idLen locate struct inet_diag_sockid within struct inet_diag_msg.
	idOffset, idLen = 4, 48
)

// socket is one connection as the kernel identifies it.
type socket struct {
	family byte
	state  byte
	id     [idLen]byte // ports, addresses, interface, and a cookie that is never reused
}

// diagSocket is a sock_diag(7) socket. vishvananda/netlink cannot replace it: the library has no kernel-side
// address filter, and destroys only IPv4 sockets, one per request.
type diagSocket struct {
	*nl.Socket
	deadline time.Time // after this time, listing and resetting fail with ErrResetTimeout
}

func (k *Table) openDiag() (*diagSocket, error) {
	s, err := k.ns.Open(unix.NETLINK_INET_DIAG)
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
	body := make([]byte, 4+idLen, 4+idLen+8) // struct inet_diag_req
	body = binary.NativeEndian.AppendUint32(body, states)
	body = append(body, 0, 0, 0, 0)
	body = binary.NativeEndian.AppendUint16(body, uint16(unix.SizeofRtAttr+len(filter)))
	body = binary.NativeEndian.AppendUint16(body, attrFilter)
	body = append(body, filter...)
	var found []socket
	err := s.List(nl.AppendMessage(nil, tcpDiag, unix.NLM_F_DUMP, 0, body), func(data []byte) error {
		if !time.Now().Before(s.deadline) {
			return ErrResetTimeout
		}
		if len(data) >= idOffset+idLen {
			found = append(found, socket{data[0], data[1], [idLen]byte(data[idOffset:])})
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
	var b []byte
	for i, one := range socks {
		b = nl.AppendMessage(b, sockDestroy, 0, uint32(i), diagRequest(one.family, ^uint32(0), one.id))
	}
	if err := s.Send(b); err != nil {
		return 0, err
	}
	n := len(socks)
	var errs []error
	for {
		b, err := s.Answer()
		if errors.Is(err, unix.EAGAIN) {
			return n, errors.Join(errs...)
		}
		if err == nil {
			err = nl.EachMessage(b, func(h nl.Header, data []byte) error {
				if h.Kind != unix.NLMSG_ERROR {
					return nil
				}
				n--
				switch err := nl.AckError(h.Flags, data); {
				case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.EPERM):
					return fmt.Errorf("%w: %w", ErrResetUnsupported, err)
				case err != nil && !errors.Is(err, unix.ENOENT):
					errs = append(errs, err)
				}
				return nil
			})
		}
		if err != nil {
			return n, err
		}
	}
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
