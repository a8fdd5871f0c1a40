package transport

import (
	"net"
)

// protocolListener is the part of the Mux that one protocol's server sees.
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

// Close refuses the protocol from now on; connections that were accepted stay.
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

// Addr implements net.Listener with the first address.
func (l *protocolListener) Addr() net.Addr { return l.mux.sockets[0].Addr() }
