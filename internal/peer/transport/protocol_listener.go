package transport

import (
	"net"
)

// protocolListener is the net.Listener for one protocol of a Mux.
type protocolListener struct {
	mux   *Mux
	alpn  string
	queue chan *Conn
	done  chan struct{}
}

// Accept implements net.Listener.
func (l *protocolListener) Accept() (net.Conn, error) {
	select {
	case <-l.done:
		return nil, &net.OpError{Op: "accept", Net: l.alpn, Err: net.ErrClosed}
	default:
	}
	select {
	case c := <-l.queue:
		return c, nil
	case <-l.done:
		return nil, &net.OpError{Op: "accept", Net: l.alpn, Err: net.ErrClosed}
	}
}

// Close makes the Mux reject the protocol and aborts queued connections. Accepted connections stay open.
func (l *protocolListener) Close() error {
	l.mux.mu.Lock()
	if l.mux.listeners[l.alpn] != l {
		l.mux.mu.Unlock()
		return nil
	}
	delete(l.mux.listeners, l.alpn)
	close(l.done)
	l.mux.mu.Unlock()
	for {
		select {
		case c := <-l.queue:
			c.abort()
			c.Close()
		default:
			return nil
		}
	}
}

// Addr implements net.Listener. It returns the first address of the Mux.
func (l *protocolListener) Addr() net.Addr { return l.mux.sockets[0].Addr() }
