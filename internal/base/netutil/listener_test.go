package netutil

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"
)

// fakeListener returns one connection from one /64 prefix, and all later ones from different addresses of
// another.
type fakeListener struct {
	net.Listener
	conns []*fakeConn
}

type fakeConn struct {
	net.Conn
	from   net.TCPAddr
	closed bool
}

func (c *fakeConn) RemoteAddr() net.Addr { return &c.from }
func (c *fakeConn) Close() error         { c.closed = true; return nil }

func (f *fakeListener) Accept() (net.Conn, error) {
	from := net.TCPAddr{IP: net.ParseIP("2001:db8:2::1"), Port: 1}
	if len(f.conns) == 0 {
		from.IP = net.ParseIP("2001:db8:1::1")
	}
	from.IP[15] = byte(len(f.conns))
	f.conns = append(f.conns, &fakeConn{from: from})
	return f.conns[len(f.conns)-1], nil
}

func TestFloodEvictsOnlyItsOwnPrefix(t *testing.T) {
	f := &fakeListener{}
	l := &LimitListener{Listener: f, MaxConns: 8}
	for range l.MaxConns + 1 {
		if _, err := l.Accept(); err != nil {
			t.Fatal(err)
		}
	}
	if f.conns[0].closed || !f.conns[1].closed {
		t.Error("somebody else was driven out")
	}
}

// An agent may start before its port is available. Its other ports must work in the meantime.
func TestServeRetriesPortInUse(t *testing.T) {
	listenRetryInterval = time.Millisecond
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	at, reports, serving := l.Addr().String(), make(chan error, 2), make(chan struct{}, 2)
	server := &http.Server{BaseContext: func(net.Listener) context.Context { serving <- struct{}{}; return t.Context() }}
	ctx, end := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		Serve(ctx, []string{at, "127.0.0.1:0"}, 1, server, func(_ string, err error) { reports <- err })
	}()
	if err := <-reports; err == nil {
		t.Error("two listen on one port")
	}
	<-serving
	l.Close()
	if err := <-reports; err != nil {
		t.Error("the port is open, and what is told is", err)
	}
	if answer, err := http.Get("http://" + at); err != nil {
		t.Error(err)
	} else {
		answer.Body.Close()
	}
	end()
	<-done
	if len(reports) > 0 {
		t.Error("it was told twice")
	}
}

func TestReadRateIsLimitedAcrossConnections(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := &LimitListener{Listener: ln, MaxConns: 8}
	defer l.Close()
	const each = 10_000
	var read sync.WaitGroup
	began := time.Now()
	for range l.MaxConns {
		far, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		far.Write(make([]byte, each))
		far.Close()
		near, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		read.Go(func() {
			defer near.Close()
			if n, err := io.Copy(io.Discard, near); n != each {
				t.Errorf("%d bytes: %v", n, err)
			}
		})
	}
	read.Wait()
	if took, least := time.Since(began), time.Duration(l.MaxConns*each)*delayPerByte; took < least {
		t.Errorf("read in %s, want at least %s", took, least)
	}
}
