package netutil

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/clock"
)

// acceptInterval is the minimum time between two accepted connections. It limits a flood to a tenth of a
// core.
const acceptInterval = 2 * time.Millisecond

// All connections of a listener share a read rate of 250 kB/s and take turns. Without the limit, an
// unauthenticated client could consume half a second of CPU time with one megabyte of tiny HTTP frames or
// chunks.
const (
	delayPerByte = 4 * time.Microsecond
	maxReadSize  = 2 << 10
)

// LimitListener limits the number of connections and the rate at which they are accepted and read, because an
// agent that runs out of file descriptors or memory loses its lease.
//
// Above MaxConns it closes the oldest connection of the source that has the most. A host that floods the port
// therefore evicts only its own connections.
type LimitListener struct {
	net.Listener
	MaxConns   int
	lastAccept time.Time
	readTurn   chan struct{} // held while a connection sleeps for the bytes that it has read

	mu    sync.Mutex
	conns []*limitedConn // oldest first
}

type limitedConn struct {
	net.Conn
	listener *LimitListener
	from     netip.Addr
	ctx      context.Context // canceled when the connection is closed
	cancel   context.CancelFunc
}

// Accept implements net.Listener. It is not safe for concurrent use.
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
	l.conns = append(l.conns, p)
	if len(l.conns) > l.MaxConns {
		victim := IndexOfBusiestSource(l.conns, func(o *limitedConn) netip.Addr { return o.from })
		l.conns[victim].cancel()
		l.conns[victim].Conn.Close()
		l.conns = slices.Delete(l.conns, victim, victim+1)
	}
	return p, nil
}

// SourcePrefix returns the range of addresses that a single host can use: one IPv4 address, or an IPv6 /64.
func SourcePrefix(a netip.Addr) netip.Prefix {
	a = a.Unmap()
	p, _ := a.Prefix(min(a.BitLen(), 64))
	return p
}

// IndexOfBusiestSource groups the elements by SourcePrefix and returns the index of the first element of the
// largest group.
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

// Read applies the rate limit after reading, so that an idle connection does not delay the others.
func (c *limitedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), maxReadSize)])
	if n == 0 {
		return 0, err
	}
	select {
	case c.listener.readTurn <- struct{}{}:
		time.Sleep(time.Duration(n) * delayPerByte)
		<-c.listener.readTurn
		return n, err
	case <-c.ctx.Done():
		return 0, net.ErrClosed
	}
}

// Close closes the connection and removes it from the listener's count.
func (c *limitedConn) Close() error {
	c.cancel()
	c.listener.mu.Lock()
	c.listener.conns = slices.DeleteFunc(c.listener.conns, func(o *limitedConn) bool { return o == c })
	c.listener.mu.Unlock()
	return c.Conn.Close()
}

var listenRetryInterval = 10 * time.Second // Tests shorten it.

// Serve runs server on the given addresses until ctx is done, with at most maxConns connections on each. It
// uses TLS if server.TLSConfig is set.
//
// Serve retries a port that it cannot open, because the address may be assigned after the agent starts. It
// calls report once with the error when a port fails, and with nil when the port has recovered.
func Serve(ctx context.Context, addrs []string, maxConns int, server *http.Server,
	report func(addr string, err error)) {
	defer context.AfterFunc(ctx, func() { server.Close() })()
	serve := server.Serve
	if server.TLSConfig != nil { // Check this first: server.Serve sets TLSConfig as a side effect.
		serve = func(l net.Listener) error { return server.ServeTLS(l, "", "") }
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, addr := range addrs {
		wg.Go(func() { serveWithRetry(ctx, addr, maxConns, serve, report) })
	}
}

// serveWithRetry keeps one port open until ctx is done, and reports each change between failing and working.
func serveWithRetry(ctx context.Context, addr string, maxConns int, serve func(net.Listener) error,
	report func(addr string, err error)) {
	wasFailing := false
	reportChange := func(err error) {
		failing := err != nil
		if failing != wasFailing && ctx.Err() == nil {
			wasFailing = failing
			report(addr, err)
		}
	}
	for ctx.Err() == nil {
		ln, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
		reportChange(err)
		if err == nil {
			err = serve(&LimitListener{Listener: ln, MaxConns: maxConns})
			reportChange(err)
		}
		clock.Sleep(ctx, listenRetryInterval)
	}
}
