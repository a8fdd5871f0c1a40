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

// fake is a listener whose callers have an address each.
type fake struct {
	net.Listener
	callers []*caught
}

type caught struct {
	net.Conn
	from   net.TCPAddr
	closed bool
}

func (c *caught) RemoteAddr() net.Addr { return &c.from }
func (c *caught) Close() error         { c.closed = true; return nil }

func (f *fake) Accept() (net.Conn, error) {
	from := net.TCPAddr{IP: net.ParseIP("2001:db8:2::1"), Port: 1}
	if len(f.callers) == 0 {
		from.IP = net.ParseIP("2001:db8:1::1")
	}
	from.IP[15] = byte(len(f.callers))
	f.callers = append(f.callers, &caught{from: from})
	return f.callers[len(f.callers)-1], nil
}

func TestAMachineWithManyAddressesDrivesOutItself(t *testing.T) {
	f := &fake{}
	l := &Listener{Listener: f, Most: 8}
	for range l.Most + 1 {
		if _, err := l.Accept(); err != nil {
			t.Fatal(err)
		}
	}
	if f.callers[0].closed || !f.callers[1].closed {
		t.Error("somebody else was driven out")
	}
}

// TestAPortThatIsTakenIsTriedAgain: an agent may start before its address is there. Another port serves meanwhile.
func TestAPortThatIsTakenIsTriedAgain(t *testing.T) {
	again = time.Millisecond
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	at, told, serving := l.Addr().String(), make(chan error, 2), make(chan struct{}, 2)
	server := &http.Server{BaseContext: func(net.Listener) context.Context { serving <- struct{}{}; return t.Context() }}
	ctx, end := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		Serve(ctx, []string{at, "127.0.0.1:0"}, 1, server, func(_ string, err error) { told <- err })
	}()
	if err := <-told; err == nil {
		t.Error("two listen on one port")
	}
	<-serving
	l.Close()
	if err := <-told; err != nil {
		t.Error("the port is open, and what is told is", err)
	}
	if answer, err := http.Get("http://" + at); err != nil {
		t.Error(err)
	} else {
		answer.Body.Close()
	}
	end()
	<-done
	if len(told) > 0 {
		t.Error("it was told twice")
	}
}

func TestWhatAllConnectionsSendIsReadSlowly(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := &Listener{Listener: ln, Most: 8}
	defer l.Close()
	const each = 10_000
	var read sync.WaitGroup
	began := time.Now()
	for range l.Most {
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
	if took, least := time.Since(began), time.Duration(l.Most*each)*perByte; took < least {
		t.Errorf("read in %s, want at least %s", took, least)
	}
}
