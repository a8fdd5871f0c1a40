// This file bounds the connections that an open port takes: an agent without files or memory loses its lease.

package netutil

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"hacluster/internal/clock"
)

// acceptInterval is the least time between two connections: a flood costs a tenth of a core.
const acceptInterval = 2 * time.Millisecond

// What the connections of a port send is read at 250 kB a second in all, a piece of each in turn. A megabyte of tiny
// frames or chunks costs half a second of a core, and needs no login.
const (
	delayPerByte = 4 * time.Microsecond
	maxReadSize  = 2 << 10
)

// LimitListener has places for Most connections. When all are taken, the oldest connection of the machine that has the most
// is closed. So a machine that floods the port only displaces its own connections.
type LimitListener struct {
	net.Listener
	MaxConns   int
	lastAccept time.Time     // when the newest was accepted
	readTurn   chan struct{} // full while a connection pays for what was read

	mu    sync.Mutex
	conns []*limitedConn // oldest first
}

type limitedConn struct {
	net.Conn
	listener *LimitListener
	from     netip.Addr
	ctx      context.Context // ends when it is closed
	cancel   context.CancelFunc
}

// Accept is called by one goroutine.
func (l *LimitListener) Accept() (net.Conn, error) {
	time.Sleep(acceptInterval - time.Since(l.lastAccept))
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.lastAccept = time.Now()
	at, _ := netip.ParseAddrPort(c.RemoteAddr().String())
	if l.readTurn == nil {
		l.readTurn = make(chan struct{}, 1)
	}
	p := &limitedConn{Conn: c, listener: l, from: at.Addr()}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns = append(l.conns, p); len(l.conns) > l.MaxConns {
		most := IndexOfBusiestSource(l.conns, func(o *limitedConn) netip.Addr { return o.from })
		l.conns[most].cancel()
		l.conns[most].Conn.Close()
		l.conns = slices.Delete(l.conns, most, most+1)
	}
	return p, nil
}

// SourcePrefix is the range from which one machine can choose its addresses: an IPv4 address, or the /64 of IPv6.
func SourcePrefix(a netip.Addr) netip.Prefix {
	a = a.Unmap()
	p, _ := a.Prefix(min(a.BitLen(), 64))
	return p
}

// IndexOfBusiestSource returns the index of the first element that comes from the Source with the most elements.
func IndexOfBusiestSource[T any](all []T, from func(T) netip.Addr) (first int) {
	count := map[netip.Prefix]int{}
	for _, one := range all {
		count[SourcePrefix(from(one))]++
	}
	for i, one := range all {
		if count[SourcePrefix(from(one))] > count[SourcePrefix(from(all[first]))] {
			first = i
		}
	}
	return first
}

// Read waits for its turn after it has read, so a connection that is silent delays nobody.
func (p *limitedConn) Read(b []byte) (int, error) {
	n, err := p.Conn.Read(b[:min(len(b), maxReadSize)])
	if n == 0 {
		return 0, err
	}
	select {
	case p.listener.readTurn <- struct{}{}:
		time.Sleep(time.Duration(n) * delayPerByte)
		<-p.listener.readTurn
		return n, err
	case <-p.ctx.Done():
		return 0, net.ErrClosed
	}
}

// Close frees the place.
func (p *limitedConn) Close() error {
	p.cancel()
	p.listener.mu.Lock()
	p.listener.conns = slices.DeleteFunc(p.listener.conns, func(o *limitedConn) bool { return o == p })
	p.listener.mu.Unlock()
	return p.Conn.Close()
}

var listenRetryInterval = 10 * time.Second // between two attempts to open a port; tests have less patience

// Serve has the server answer at some addresses until ctx ends, to most connections at each, by TLS if it has a
// configuration for that. A port that cannot be opened is tried again, because its address may come later than the
// agent. tell hears when a port is shut, and with nil when it is open after that.
func Serve(ctx context.Context, listen []string, most int, server *http.Server, tell func(at string, err error)) {
	defer context.AfterFunc(ctx, func() { server.Close() })()
	serve := server.Serve
	if server.TLSConfig != nil { // asked before the first Serve, which gives each server one
		serve = func(l net.Listener) error { return server.ServeTLS(l, "", "") }
	}
	var all sync.WaitGroup
	defer all.Wait()
	for _, at := range listen {
		all.Go(func() {
			shut := false
			is := func(err error) {
				if ctx.Err() == nil && shut != (err != nil) {
					shut = !shut
					tell(at, err)
				}
			}
			for ; ctx.Err() == nil; clock.Sleep(ctx, listenRetryInterval) {
				l, err := new(net.ListenConfig).Listen(ctx, "tcp", at)
				if is(err); err == nil {
					is(serve(&LimitListener{Listener: l, MaxConns: most}))
				}
			}
		})
	}
}
