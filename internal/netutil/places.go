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

// pace is the least time between two connections: a flood costs a tenth of a core.
const pace = 2 * time.Millisecond

// What the connections of a port send is read at 250 kB a second in all, a piece of each in turn. A megabyte of tiny
// frames or chunks costs half a second of a core, and needs no login.
const (
	perByte = 4 * time.Microsecond
	piece   = 2 << 10
)

// Listener has places for Most connections. When all are taken, the oldest connection of the machine that has the most
// is closed. So a machine that floods the port only displaces its own connections.
type Listener struct {
	net.Listener
	Most int
	last time.Time     // when the newest was accepted
	turn chan struct{} // full while a connection pays for what was read

	mu   sync.Mutex
	open []*place // oldest first
}

type place struct {
	net.Conn
	of   *Listener
	from netip.Addr
	gone context.Context // ends when it is closed
	end  context.CancelFunc
}

// Accept is called by one goroutine.
func (l *Listener) Accept() (net.Conn, error) {
	time.Sleep(pace - time.Since(l.last))
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.last = time.Now()
	at, _ := netip.ParseAddrPort(c.RemoteAddr().String())
	if l.turn == nil {
		l.turn = make(chan struct{}, 1)
	}
	p := &place{Conn: c, of: l, from: at.Addr()}
	p.gone, p.end = context.WithCancel(context.Background())
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open = append(l.open, p); len(l.open) > l.Most {
		most := Crowded(l.open, func(o *place) netip.Addr { return o.from })
		l.open[most].end()
		l.open[most].Conn.Close()
		l.open = slices.Delete(l.open, most, most+1)
	}
	return p, nil
}

// Source is the range from which one machine can choose its addresses: an IPv4 address, or the /64 of IPv6.
func Source(a netip.Addr) netip.Prefix {
	a = a.Unmap()
	p, _ := a.Prefix(min(a.BitLen(), 64))
	return p
}

// Crowded returns the index of the first element that comes from the Source with the most elements.
func Crowded[T any](all []T, from func(T) netip.Addr) (first int) {
	count := map[netip.Prefix]int{}
	for _, one := range all {
		count[Source(from(one))]++
	}
	for i, one := range all {
		if count[Source(from(one))] > count[Source(from(all[first]))] {
			first = i
		}
	}
	return first
}

// Read waits for its turn after it has read, so a connection that is silent delays nobody.
func (p *place) Read(b []byte) (int, error) {
	n, err := p.Conn.Read(b[:min(len(b), piece)])
	if n == 0 {
		return 0, err
	}
	select {
	case p.of.turn <- struct{}{}:
		time.Sleep(time.Duration(n) * perByte)
		<-p.of.turn
		return n, err
	case <-p.gone.Done():
		return 0, net.ErrClosed
	}
}

// Close frees the place.
func (p *place) Close() error {
	p.end()
	p.of.mu.Lock()
	p.of.open = slices.DeleteFunc(p.of.open, func(o *place) bool { return o == p })
	p.of.mu.Unlock()
	return p.Conn.Close()
}

var again = 10 * time.Second // between two attempts to open a port; tests have less patience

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
			for ; ctx.Err() == nil; clock.For(ctx, again) {
				l, err := new(net.ListenConfig).Listen(ctx, "tcp", at)
				if is(err); err == nil {
					is(serve(&Listener{Listener: l, Most: most}))
				}
			}
		})
	}
}
