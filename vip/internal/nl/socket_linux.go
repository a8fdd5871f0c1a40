package nl

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// ReplyTimeout limits the wait for a reply. The kernel replies within the system call that sends the request, so
// a timeout means that the reply was lost.
const ReplyTimeout = 2 * time.Second

// ErrInterrupted means that a dump may be inconsistent, because its objects changed while it ran.
var ErrInterrupted = errors.New("the netlink dump was interrupted by a concurrent change")

var errTruncated = errors.New("truncated netlink response")

// Socket is a blocking netlink socket. It is not safe for concurrent use. After an error it may contain unread
// replies and should be closed.
//
// It is used instead of netlink.Conn, which does not report which request of a batch failed and has no
// non-blocking read. Its deadlines also expire while the process is paused, even if the reply is already queued.
type Socket struct {
	fd  int
	seq uint32 // the last sequence number used
	buf []byte
}

// Open opens a socket in the namespace.
func (n Namespace) Open(protocol int) (*Socket, error) {
	s := &Socket{buf: make([]byte, 64<<10)}
	err := n.Do(func() (err error) {
		s.fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, protocol)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("opening a netlink socket: %w", err)
	}
	timeout := unix.NsecToTimeval(int64(ReplyTimeout))
	err = unix.SetsockoptTimeval(s.fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout)
	if err == nil {
		err = unix.Connect(s.fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}) // rejects other senders
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("preparing a netlink socket: %w", err), s.Close())
	}
	_ = unix.SetsockoptInt(s.fd, unix.SOL_NETLINK, unix.NETLINK_CAP_ACK, 1) // optional: errors omit the request
	return s, nil
}

// Close closes the socket.
func (s *Socket) Close() error { return unix.Close(s.fd) }

// EnableExtendedAck makes the kernel add an explanation to errors, if it supports that.
func (s *Socket) EnableExtendedAck() {
	_ = unix.SetsockoptInt(s.fd, unix.SOL_NETLINK, unix.NETLINK_EXT_ACK, 1)
}

// Join subscribes to the kernel's notifications of a multicast group. Those that do not fit into the queue are lost silently.
func (s *Socket) Join(group int) error {
	return errors.Join(unix.SetsockoptInt(s.fd, unix.SOL_NETLINK, unix.NETLINK_NO_ENOBUFS, 1),
		unix.SetsockoptInt(s.fd, unix.SOL_NETLINK, unix.NETLINK_ADD_MEMBERSHIP, group))
}

// NextSequence allocates a sequence number.
func (s *Socket) NextSequence() uint32 {
	s.seq++
	return s.seq
}

// NewRequest returns a request message. The length of body must be a multiple of 4.
func NewRequest(kind netlink.HeaderType, flags netlink.HeaderFlags, body []byte) netlink.Message {
	return netlink.Message{
		Header: netlink.Header{Length: uint32(unix.SizeofNlMsghdr + len(body)), Type: kind, Flags: flags | netlink.Request},
		Data:   body,
	}
}

// Send numbers the requests consecutively and sends them in one system call.
func (s *Socket) Send(requests ...netlink.Message) error {
	var datagram []byte
	for _, request := range requests {
		request.Header.Sequence = s.NextSequence()
		b, err := request.MarshalBinary()
		if err != nil {
			return err
		}
		datagram = append(datagram, b...)
	}
	return s.SendRaw(datagram)
}

// SendRaw sends encoded messages in one system call.
func (s *Socket) SendRaw(datagram []byte) error {
	for {
		err := unix.Sendto(s.fd, datagram, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// Execute sends requests, which must have the Acknowledge flag, and returns the kernel's result for each. If err
// is not nil, the results are unknown.
func (s *Socket) Execute(requests []netlink.Message) (results []error, err error) {
	firstSeq := s.seq + 1
	if err := s.Send(requests...); err != nil {
		return nil, err
	}
	results = make([]error, len(requests))
	for pending := len(requests); pending > 0; {
		err := s.readNext(func(m netlink.Message) error {
			i := m.Header.Sequence - firstSeq
			if m.Header.Type == netlink.Error && i < uint32(len(requests)) {
				results[i] = ackError(m)
				pending--
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return results, nil
}

// Dump sends a dump request and calls visit with the payload of each reply, which is valid only during the call.
// After ErrInterrupted the socket can still be used.
func (s *Socket) Dump(kind netlink.HeaderType, body []byte, visit func(data []byte) error) error {
	if err := s.Send(NewRequest(kind, netlink.Dump, body)); err != nil {
		return err
	}
	var interrupted, done bool
	for !done {
		err := s.readNext(func(m netlink.Message) error {
			if m.Header.Sequence != s.seq {
				return fmt.Errorf("netlink response has sequence number %d, expected %d", m.Header.Sequence, s.seq)
			}
			if m.Header.Flags&netlink.DumpInterrupted != 0 {
				interrupted = true
			}
			if m.Header.Type == netlink.Error || m.Header.Type == netlink.Done { // both carry an error code
				done = true
				return ackError(m)
			}
			return visit(m.Data)
		})
		if err != nil {
			return err
		}
	}
	if interrupted {
		return ErrInterrupted
	}
	return nil
}

// ReadQueuedAcks calls visit for each acknowledgment that has already arrived, without blocking. result is the
// kernel's error for the request, or nil. It stops at the first error that visit returns.
func (s *Socket) ReadQueuedAcks(visit func(seq uint32, result error) error) error {
	return s.ReadQueued(func(m netlink.Message) error {
		if m.Header.Type != netlink.Error {
			return nil
		}
		return visit(m.Header.Sequence, ackError(m))
	})
}

// ReadQueued is like ReadQueuedAcks for all messages. Their data is valid only during the call.
func (s *Socket) ReadQueued(visit func(netlink.Message) error) error {
	for {
		datagram, err := s.receive(unix.MSG_DONTWAIT)
		if errors.Is(err, unix.EAGAIN) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := eachMessage(datagram, visit); err != nil {
			return err
		}
	}
}

// readNext waits for one datagram and calls visit for each of its messages.
func (s *Socket) readNext(visit func(netlink.Message) error) error {
	datagram, err := s.receive(0)
	if err != nil {
		return fmt.Errorf("reading the netlink response: %w", err)
	}
	return eachMessage(datagram, visit)
}

// receive reads one datagram, which is valid until the next read.
func (s *Socket) receive(flags int) ([]byte, error) {
	for {
		n, _, err := unix.Recvfrom(s.fd, s.buf, flags)
		if !errors.Is(err, unix.EINTR) {
			return s.buf[:max(n, 0)], err
		}
	}
}

// eachMessage calls visit for each message of a datagram, and stops at the first error. The library splits
// datagrams only inside netlink.Conn.
func eachMessage(b []byte, visit func(netlink.Message) error) error {
	for len(b) >= unix.SizeofNlMsghdr {
		header := netlink.Header{
			Length:   binary.NativeEndian.Uint32(b),
			Type:     netlink.HeaderType(binary.NativeEndian.Uint16(b[4:])),
			Flags:    netlink.HeaderFlags(binary.NativeEndian.Uint16(b[6:])),
			Sequence: binary.NativeEndian.Uint32(b[8:]),
		}
		size := int(header.Length)
		if size < unix.SizeofNlMsghdr || size > len(b) {
			return errTruncated
		}
		if err := visit(netlink.Message{Header: header, Data: b[unix.SizeofNlMsghdr:size]}); err != nil {
			return err
		}
		padded := (size + unix.NLMSG_ALIGNTO - 1) &^ (unix.NLMSG_ALIGNTO - 1)
		b = b[min(padded, len(b)):]
	}
	return nil
}

// ackError returns the error in an acknowledgment (struct nlmsgerr), with the kernel's explanation if it has one.
func ackError(m netlink.Message) error {
	if len(m.Data) < 4 {
		return errTruncated
	}
	errno := unix.Errno(-int32(binary.NativeEndian.Uint32(m.Data)))
	if errno == 0 {
		return nil
	}
	// The attributes directly follow the struct only if the request is not echoed.
	const extended = netlink.AcknowledgeTLVs | netlink.Capped
	if m.Header.Flags&extended != extended || len(m.Data) <= unix.SizeofNlMsgerr {
		return errno
	}
	attrs, err := netlink.NewAttributeDecoder(m.Data[unix.SizeofNlMsgerr:])
	if err != nil {
		return errno
	}
	for attrs.Next() {
		if attrs.Type() == unix.NLMSGERR_ATTR_MSG {
			return fmt.Errorf("%w (%s)", errno, attrs.String())
		}
	}
	return errno
}
