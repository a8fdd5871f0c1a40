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
	// idOffset and idLen give the position of the socket's identity in struct inet_diag_msg, and the part of it that the
	// kernel expects back.
	idOffset, idLen = 4, 48
)

// socket is one connection as the kernel identifies it.
type socket struct {
	family byte
	state  byte
	id     [idLen]byte // ports, addresses, interface and cookie: the cookie is never used for another socket
}

// diag is a socket to the kernel's socket monitoring.
type diag struct {
	*nl.Socket
	end time.Time // after it a list or a reset ends with ErrResetTimeout
}

func (k *Table) openDiag() (*diag, error) {
	s, err := k.ns.Open(unix.NETLINK_INET_DIAG)
	if errors.Is(err, unix.EPROTONOSUPPORT) {
		return nil, fmt.Errorf("%w: %w", ErrResetUnsupported, err)
	}
	return &diag{Socket: s, end: time.Now().Add(nl.ReplyTimeout)}, err
}

// listAll lists the connections of one local address in some states.
func (s *diag) listAll(a netip.Addr, states uint32) (all []socket, err error) {
	return s.listBy(localFilter(a), states)
}

// listBy is listAll with a filter for any local addresses. The kernel walks through its whole table of connections,
// for all namespaces. That takes half a millisecond or more, because the table grows with the memory. So one request
// covers both families, which only the old form of the request can do: a service that listens on all addresses of
// both families has its IPv4 connections in IPv6 sockets.
func (s *diag) listBy(filter []byte, states uint32) ([]socket, error) {
	body := make([]byte, 4+idLen, 4+idLen+8) // struct inet_diag_req
	body = binary.NativeEndian.AppendUint32(body, states)
	body = append(body, 0, 0, 0, 0)
	body = binary.NativeEndian.AppendUint16(body, uint16(unix.SizeofRtAttr+len(filter)))
	body = binary.NativeEndian.AppendUint16(body, attrFilter)
	body = append(body, filter...)
	var found []socket
	err := s.List(nl.AppendMessage(nil, tcpDiag, unix.NLM_F_DUMP, 0, body), func(data []byte) error {
		if !time.Now().Before(s.end) {
			return ErrResetTimeout
		}
		if len(data) >= idOffset+idLen {
			found = append(found, socket{data[0], data[1], [idLen]byte(data[idOffset:])})
		}
		return nil
	})
	switch {
	case errors.Is(err, unix.ENOENT): // the kernel module for TCP is missing
		return nil, fmt.Errorf("%w: %w", ErrResetUnsupported, err)
	case err != nil:
		return nil, err
	}
	return found, nil
}

// destroy closes sockets and returns how many. A socket that has already closed is no error. The kernel works within
// the system call and reports only failures.
func (s *diag) destroy(socks []socket) (int, error) {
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

// diagRequest is struct inet_diag_req_v2.
func diagRequest(family byte, states uint32, id [idLen]byte) []byte {
	b := []byte{family, unix.IPPROTO_TCP, 0, 0}
	b = binary.NativeEndian.AppendUint32(b, states)
	return append(b, id[:]...)
}

// localFilter is a program of one step (struct inet_diag_bc_op and inet_diag_hostcond). For a socket with the address
// it jumps to its end, which accepts; for any other behind its end, which rejects. An IPv4 address also matches its
// IPv4-mapped IPv6 form.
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
