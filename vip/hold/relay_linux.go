package hold

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// connectTimeout allows for a service whose backlog is full.
	connectTimeout = 30 * time.Second
	// lingerTimeout is how long a client may keep a connection that the service has closed.
	lingerTimeout = time.Minute
)

// buffers are in use only while data is on its way. io.Copy would keep a buffer or a pipe for each idle connection.
var buffers = sync.Pool{New: func() any { return new([16 << 10]byte) }}

// pair is a client's connection and the holder's connection to the service.
type pair struct{ client, service *net.TCPConn }

// newPair takes over two descriptors, and waits until the second has connected. After an error, the client has been reset.
func newPair(clientFD, serviceFD int) (p pair, err error) {
	var clientErr error
	p.client, clientErr = toConn(clientFD)
	p.service, err = toConn(serviceFD)
	if err = errors.Join(clientErr, err); err == nil {
		err = awaitConnect(p.service)
	}
	if err != nil {
		p.reset()
	}
	return p, err
}

func awaitConnect(c *net.TCPConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	_ = c.SetWriteDeadline(time.Now().Add(connectTimeout)) // It fails only on a closed connection.
	defer c.SetWriteDeadline(time.Time{})

	var peerErr error
	err = raw.Write(func(fd uintptr) bool {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.SOL_TCP, unix.TCP_INFO)
		_, peerErr = unix.Getpeername(int(fd))
		return err != nil || info.State != unix.BPF_TCP_SYN_SENT
	})
	return errors.Join(err, peerErr)
}

// relay starts to copy in both directions, and calls done when the connections are closed. A FIN and a reset are passed on.
func (p pair) relay(done func()) {
	var finished atomic.Int32
	run := func(to, from *net.TCPConn) {
		if copyUntilEOF(to, from) != nil || to.CloseWrite() != nil {
			p.reset()
		}
		if from == p.service {
			_ = p.client.SetReadDeadline(time.Now().Add(lingerTimeout))
		}
		if finished.Add(1) == 2 {
			p.client.Close()
			p.service.Close()
			done()
		}
	}
	go run(p.service, p.client)
	go run(p.client, p.service)
}

func (p pair) reset() {
	for _, c := range []*net.TCPConn{p.client, p.service} {
		if c != nil {
			_ = c.SetLinger(0) // The connection may be closed already.
			c.Close()
		}
	}
}

func copyUntilEOF(to, from *net.TCPConn) error {
	raw, err := from.SyscallConn()
	if err != nil {
		return err
	}
	for {
		var buffer *[16 << 10]byte
		var n int
		var readErr error
		err := raw.Read(func(fd uintptr) bool {
			buffer = buffers.Get().(*[16 << 10]byte)
			if n, readErr = unix.Read(int(fd), buffer[:]); readErr == unix.EAGAIN {
				buffers.Put(buffer)
				return false
			}
			return true
		})
		if err = errors.Join(err, readErr); err != nil {
			return err
		}

		_, err = to.Write(buffer[:n])
		buffers.Put(buffer)
		if err != nil || n == 0 {
			return err
		}
	}
}
