package nl

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// ReplyTimeout bounds the wait for the kernel. It answers within the system call; a longer wait means that the
// answer was lost.
const ReplyTimeout = 2 * time.Second

// ErrInterrupted: the listed objects changed while the kernel listed them.
var ErrInterrupted = errors.New("the list was interrupted by a change")

// errTruncated: a message from the kernel is shorter than its header says.
var errTruncated = errors.New("the kernel's answer is cut short")

// Socket is a plain netlink socket, for requests that the kernel handles within the system call. Only one goroutine
// may use it. Nobody but the kernel can send to it.
type Socket struct {
	fd  int
	Seq uint32 // of the last request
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
		err = unix.Connect(s.fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}) // no messages from others: netlink(7)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("preparing a netlink socket: %w", err), s.Close())
	}
	_ = unix.SetsockoptInt(s.fd, unix.SOL_NETLINK, unix.NETLINK_CAP_ACK, 1) // shorter answers; optional
	return s, nil
}

// Close ends it.
func (s *Socket) Close() error { return unix.Close(s.fd) }

// Explain asks the kernel for more detail in errors; old kernels do not support it.
func (s *Socket) Explain() { _ = unix.SetsockoptInt(s.fd, unix.SOL_NETLINK, unix.NETLINK_EXT_ACK, 1) }

// Send sends messages that the kernel handles within the call.
func (s *Socket) Send(b []byte) error {
	for {
		if err := unix.Sendto(s.fd, b, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// Answer reads one datagram that has already arrived; EAGAIN: there is none. The result is valid until the next read.
func (s *Socket) Answer() ([]byte, error) { return s.receive(unix.MSG_DONTWAIT) }

// Next waits for one datagram and reads it. The result is valid until the next read.
func (s *Socket) Next() ([]byte, error) {
	b, err := s.receive(0)
	if err != nil {
		return nil, fmt.Errorf("reading the kernel's answer: %w", err)
	}
	return b, nil
}

func (s *Socket) receive(flags int) ([]byte, error) {
	for {
		n, _, err := unix.Recvfrom(s.fd, s.buf, flags)
		if !errors.Is(err, unix.EINTR) {
			return s.buf[:max(n, 0)], err
		}
	}
}

// List sends one request for a list and visits each object of the answer, to the end. After an error, answers may be
// left in the socket.
func (s *Socket) List(request []byte, each func(data []byte) error) error {
	s.Seq++
	binary.NativeEndian.PutUint32(request[8:], s.Seq)
	if err := s.Send(request); err != nil {
		return err
	}
	interrupted, over := false, false
	for !over {
		b, err := s.Next()
		if err == nil {
			err = EachMessage(b, func(h Header, data []byte) error {
				if h.Seq != s.Seq {
					return fmt.Errorf("the kernel answered %d to question %d", h.Seq, s.Seq)
				}
				interrupted = interrupted || h.Flags&unix.NLM_F_DUMP_INTR != 0
				if h.Kind == unix.NLMSG_ERROR || h.Kind == unix.NLMSG_DONE { // the second has its own error if it was interrupted
					over = true
					return AckError(h.Flags, data)
				}
				return each(data)
			})
		}
		if err != nil {
			return err
		}
	}
	if interrupted {
		return ErrInterrupted
	}
	return nil
}

// AppendMessage adds a netlink message; body must be padded to 4 bytes.
func AppendMessage(b []byte, kind, flags uint16, seq uint32, body []byte) []byte {
	b = binary.NativeEndian.AppendUint32(b, uint32(unix.SizeofNlMsghdr+len(body)))
	b = binary.NativeEndian.AppendUint16(b, kind)
	b = binary.NativeEndian.AppendUint16(b, flags|unix.NLM_F_REQUEST)
	b = binary.NativeEndian.AppendUint32(b, seq)
	b = binary.NativeEndian.AppendUint32(b, 0)
	return append(b, body...)
}

// Header is the part of struct nlmsghdr that is used here.
type Header struct {
	Kind, Flags uint16
	Seq         uint32
}

// EachMessage visits the messages of one datagram and stops at the first error.
func EachMessage(b []byte, visit func(h Header, data []byte) error) error {
	for len(b) >= unix.SizeofNlMsghdr {
		size := int(binary.NativeEndian.Uint32(b))
		if size < unix.SizeofNlMsghdr || size > len(b) {
			return errTruncated
		}
		h := Header{binary.NativeEndian.Uint16(b[4:]), binary.NativeEndian.Uint16(b[6:]), binary.NativeEndian.Uint32(b[8:])}
		if err := visit(h, b[unix.SizeofNlMsghdr:size]); err != nil {
			return err
		}
		b = b[min((size+3)&^3, len(b)):]
	}
	return nil
}

// AckError is the error in an acknowledgement, with the kernel's own explanation when it gave one.
func AckError(flags uint16, data []byte) error {
	if len(data) < 4 {
		return errTruncated
	}
	errno := -int32(binary.NativeEndian.Uint32(data))
	if errno == 0 {
		return nil
	}
	err := error(unix.Errno(errno))
	const head = 4 + unix.SizeofNlMsghdr
	if flags&unix.NLM_F_ACK_TLVS != 0 && flags&unix.NLM_F_CAPPED != 0 && len(data) > head {
		EachAttr(data[head:], func(kind uint16, v []byte) {
			if kind == unix.NLMSGERR_ATTR_MSG {
				err = fmt.Errorf("%w (%s)", err, unix.ByteSliceToString(v))
			}
		})
	}
	return err
}
