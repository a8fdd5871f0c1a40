package gossip

import (
	"errors"
	"log"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// The library accepts 20 MB on each of up to 128 connections before it checks the key. Real messages are far smaller:
// a node takes less than a kilobyte.
const (
	maxStreamBytes = 1024 * maxMembers // bytes read from one connection
	maxStreams     = 8                 // connections of others that are open at once; more are closed
)

// The library does not authenticate the byte that names the version of its encryption. With 0 there it takes padding
// off a message that has none, and panics: anybody could end the agent by altering a captured message, and the library
// sends one to each caller. So only what begins as nodes send it reaches the library. A connection carries one message
// in each direction.
const (
	encryptedMsgType  = 10 // first byte on a connection; four of the length follow
	versionOffset     = 5  // on a connection; in a packet it is the first byte
	encryptionVersion = 1  // without padding
)

var (
	errLimitExceeded = errors.New("more than any cluster has to say")
	errBadHeader     = errors.New("not encrypted as nodes do it")
)

// transport carries the gossip: a port for UDP and TCP.
type transport interface {
	memberlist.NodeAwareTransport
	GetAutoBindPort() int
}

// listen opens the gossip port on every address of the machine; port 0: any.
func listen(port int, l *log.Logger) (transport, error) {
	tries := 1
	if port == 0 {
		tries = 10 // the kernel chooses one that is free for TCP, but may be in use for UDP
	}
	for {
		t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{""},
			BindPort: port, Logger: l})
		if err == nil {
			return t, nil
		}
		if tries--; tries == 0 {
			return nil, err
		}
	}
}

// guardedTransport is a transport with these limits.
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

// forwardStreams passes on the connections of others, with their limits, and closes those for which there is no slot.
func (b *guardedTransport) forwardStreams() {
	for {
		select {
		case <-b.done:
			return
		case c := <-b.transport.StreamCh():
			select {
			case b.slots <- struct{}{}:
			default:
				c.Close()
				continue
			}
			c = &limitedConn{Conn: c, remaining: maxStreamBytes, onClose: func() { <-b.slots }}
			select {
			case b.streams <- c:
			case <-b.done:
				c.Close()
				return
			}
		}
	}
}

// forwardPackets passes on the packets of the right version.
func (b *guardedTransport) forwardPackets() {
	for {
		select {
		case <-b.done:
			return
		case p := <-b.transport.PacketCh():
			if len(p.Buf) == 0 || p.Buf[0] != encryptionVersion {
				continue
			}
			select {
			case b.packets <- p:
			case <-b.done:
				return
			}
		}
	}
}

// PacketCh implements memberlist.Transport.
func (b *guardedTransport) PacketCh() <-chan *memberlist.Packet { return b.packets }

// StreamCh implements memberlist.Transport.
func (b *guardedTransport) StreamCh() <-chan net.Conn { return b.streams }

// DialTimeout implements memberlist.Transport.
func (b *guardedTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return b.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport: the limits apply, because any host may answer at the
// address.
func (b *guardedTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	c, err := b.transport.DialAddressTimeout(a, timeout)
	if err != nil {
		return nil, err
	}
	return &limitedConn{Conn: c, remaining: maxStreamBytes, onClose: func() {}}, nil
}

// Shutdown implements memberlist.Transport. That of the library returns only after all received data is read.
func (b *guardedTransport) Shutdown() error {
	b.stopOnce.Do(func() { close(b.done) })
	b.wg.Wait()
	ended := make(chan error, 1)
	go func() { ended <- b.transport.Shutdown() }()
	for {
		select {
		case err := <-ended:
			return err
		case c := <-b.transport.StreamCh():
			c.Close()
		case <-b.transport.PacketCh():
		}
	}
}

// limitedConn is a connection with a limit on the bytes read, which must begin as expected. One goroutine reads it.
type limitedConn struct {
	net.Conn
	remaining int
	once      sync.Once
	onClose   func()
}

// Read implements net.Conn.
func (s *limitedConn) Read(p []byte) (int, error) {
	if s.remaining == 0 {
		return 0, errLimitExceeded
	}
	n, err := s.Conn.Read(p[:min(len(p), s.remaining)])
	at := maxStreamBytes - s.remaining
	for i := 0; i < n && at+i <= versionOffset; i++ {
		if at+i == 0 && p[i] != encryptedMsgType || at+i == versionOffset && p[i] != encryptionVersion {
			s.remaining = 0
			return 0, errBadHeader
		}
	}
	s.remaining -= n
	return n, err
}

// Close implements net.Conn.
func (s *limitedConn) Close() error {
	s.once.Do(s.onClose)
	return s.Conn.Close()
}
