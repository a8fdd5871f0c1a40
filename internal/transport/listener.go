package transport

import (
	"net"
)

// listener is the part of the Mux that one protocol's server sees.
type listener struct {
	mux   *Mux
	alpn  string
	queue chan *Conn
	done  chan struct{}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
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
func (l *listener) Close() error {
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
func (l *listener) Addr() net.Addr { return l.mux.socks[0].Addr() }
