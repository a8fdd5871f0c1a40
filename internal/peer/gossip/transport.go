package gossip

import (
	"errors"
	"log"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// memberlist reads up to 20 MB on each of up to 128 connections before it checks the key. These limits are
// much lower, because the state of one node takes less than a kilobyte.
const (
	maxStreamBytes = 1024 * maxMembers // per connection
	maxStreams     = 8                 // concurrent incoming connections; further ones are closed
)

// memberlist does not authenticate the byte that holds the encryption version. If it is changed to 0,
// memberlist removes padding that does not exist and panics. Any host could crash the agent this way, because
// memberlist sends an encrypted message to every client. guardedTransport therefore passes on only messages
// with the expected header. A TCP connection carries one message in each direction.
const (
	encryptedMsgType  = 10 // first byte of a TCP message, followed by a 4-byte length
	versionOffset     = 5  // in a TCP message; a UDP packet starts with the version
	encryptionVersion = 1  // the version without padding
)

var (
	errLimitExceeded = errors.New("the gossip message exceeds the size limit")
	errBadHeader     = errors.New("the gossip message is not encrypted in the expected format")
)

// transport is a memberlist transport that can report its UDP and TCP port.
type transport interface {
	memberlist.NodeAwareTransport
	GetAutoBindPort() int
}

// listen opens the gossip port on all local addresses. Port 0 selects a free port.
func listen(port int, l *log.Logger) (transport, error) {
	tries := 1
	if port == 0 {
		tries = 10 // The kernel picks a free TCP port, but the same UDP port may be in use.
	}
	for {
		t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{""},
			BindPort: port, Logger: l})
		if err == nil {
			return t, nil
		}
		tries--
		if tries == 0 {
			return nil, err
		}
	}
}

// guardedTransport wraps a transport and protects memberlist from oversized and tampered messages.
type guardedTransport struct {
	transport
	streams  chan net.Conn
	packets  chan *memberlist.Packet
	slots    chan struct{}
	done     chan struct{}
	stopOnce sync.Once
	wg       sync.WaitGroup
}

func newGuardedTransport(t transport) *guardedTransport {
	b := &guardedTransport{transport: t, streams: make(chan net.Conn), slots: make(chan struct{}, maxStreams),
		packets: make(chan *memberlist.Packet), done: make(chan struct{})}
	b.wg.Go(b.forwardStreams)
	b.wg.Go(b.forwardPackets)
	return b
}

// forwardStreams wraps incoming connections in limitedConn, and closes those that exceed maxStreams.
func (t *guardedTransport) forwardStreams() {
	for {
		select {
		case <-t.done:
			return
		case c := <-t.transport.StreamCh():
			select {
			case t.slots <- struct{}{}:
			default:
				c.Close()
				continue
			}
			c = &limitedConn{Conn: c, remaining: maxStreamBytes, onClose: func() { <-t.slots }}
			select {
			case t.streams <- c:
			case <-t.done:
				c.Close()
				return
			}
		}
	}
}

// forwardPackets passes on the packets that have the expected encryption version.
func (t *guardedTransport) forwardPackets() {
	for {
		select {
		case <-t.done:
			return
		case p := <-t.transport.PacketCh():
			if len(p.Buf) == 0 || p.Buf[0] != encryptionVersion {
				continue
			}
			select {
			case t.packets <- p:
			case <-t.done:
				return
			}
		}
	}
}

// PacketCh implements memberlist.Transport.
func (t *guardedTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *guardedTransport) StreamCh() <-chan net.Conn { return t.streams }

// DialTimeout implements memberlist.Transport.
func (t *guardedTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport. Outgoing connections are limited too, because
// any host may respond at the address.
func (t *guardedTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	c, err := t.transport.DialAddressTimeout(a, timeout)
	if err != nil {
		return nil, err
	}
	return &limitedConn{Conn: c, remaining: maxStreamBytes, onClose: func() {}}, nil
}

// Shutdown implements memberlist.Transport. It discards pending input, because the inner Shutdown blocks
// until that has been consumed.
func (t *guardedTransport) Shutdown() error {
	t.stopOnce.Do(func() { close(t.done) })
	t.wg.Wait()
	ended := make(chan error, 1)
	go func() { ended <- t.transport.Shutdown() }()
	for {
		select {
		case err := <-ended:
			return err
		case c := <-t.transport.StreamCh():
			c.Close()
		case <-t.transport.PacketCh():
		}
	}
}

// limitedConn limits the bytes read from a connection and validates the message header. Read is not safe for
// concurrent use.
type limitedConn struct {
	net.Conn
	remaining int
	once      sync.Once
	onClose   func()
}

// Read implements net.Conn.
func (c *limitedConn) Read(p []byte) (int, error) {
	if c.remaining == 0 {
		return 0, errLimitExceeded
	}
	n, err := c.Conn.Read(p[:min(len(p), c.remaining)])
	offset := maxStreamBytes - c.remaining
	if !matchesHeader(p[:n], offset) {
		c.remaining = 0
		return 0, errBadHeader
	}
	c.remaining -= n
	return n, err
}

// matchesHeader reports whether data, which starts at offset in the stream, is consistent with the expected header.
func matchesHeader(data []byte, offset int) bool {
	matches := func(position int, want byte) bool {
		i := position - offset
		inData := 0 <= i && i < len(data)
		return !inData || data[i] == want
	}
	return matches(0, encryptedMsgType) && matches(versionOffset, encryptionVersion)
}

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	c.once.Do(c.onClose)
	return c.Conn.Close()
}
