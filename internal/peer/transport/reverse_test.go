package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// closedPort is an address that refuses connections.
const closedPort = "127.0.0.1:1"

// n2 cannot connect to n1, but n1 can connect to n2.
func TestDialFallsBackToReverseConnection(t *testing.T) {
	w := newFixture(t)
	n1, _ := w.listen(Config{Credentials: w.creds("n1")})
	n2, at2 := w.listen(Config{Credentials: w.creds("n2")})
	w.serveGreeting(n1, ALPNLease)
	from1, from2 := w.dialer("n1", at2), w.dialer("n2", closedPort)
	asked := 0
	from2.Router = fakeRouter{reverse: func(ctx context.Context, node, alpn string) (*Conn, error) {
		return n2.AwaitReverse(ctx, node, alpn, func() error {
			asked++
			return n1.DialReverse(ctx, from1, "n2", alpn)
		})
	}}
	for range 2 {
		c, err := from2.Dial(t.Context(), "n1", ALPNLease)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(c)
		if id, ok := PeerOf(c); err != nil || !ok || id.Name != "n1" || string(got) != ALPNLease+" for n2" {
			t.Errorf("got %q from %v, %v", got, id, err)
		}
		c.Close()
	}
	if asked != 2 || from2.fallbacks["n1"].at.IsZero() {
		t.Errorf("asked %d times, blocked since %v", asked, from2.fallbacks["n1"])
	}
	if _, err := from2.Dial(t.Context(), "n1", ALPNRaft); err == nil || !strings.Contains(err.Error(), closedPort) {
		t.Errorf("a protocol that n1 does not serve: %v, want what became of the own attempt", err)
	}
}

// The direct dial hangs, and the caller times out before the reverse route starts. The next dial starts that
// route early.
func TestDialTimeoutSpeedsUpNextFallback(t *testing.T) {
	w := newFixture(t)
	n1, _ := w.listen(Config{Credentials: w.creds("n1")})
	n2, at2 := w.listen(Config{Credentials: w.creds("n2")})
	w.serveGreeting(n1, ALPNLease)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	from1, from2 := w.dialer("n1", at2), w.dialer("n2", silent.Addr().String())
	from2.Timeout = time.Minute
	from2.Stagger = 10 * time.Second // The second dial uses a tenth of this.
	from2.Router = fakeRouter{reverse: func(ctx context.Context, node, alpn string) (*Conn, error) {
		return n2.AwaitReverse(ctx, node, alpn, func() error { return n1.DialReverse(ctx, from1, "n2", alpn) })
	}}
	soon, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := from2.Dial(soon, "n1", ALPNLease); err == nil {
		t.Fatal("who answers nothing was reached")
	}
	soon, cancel = context.WithTimeout(t.Context(), from2.Stagger*9/10)
	defer cancel()
	c, err := from2.Dial(soon, "n1", ALPNLease)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
}

// An AwaitReverse that timed out leaves no waiter behind.
func TestUnrequestedReverseConnectionIsRejected(t *testing.T) {
	w := newFixture(t)
	n1, _ := w.listen(Config{Credentials: w.creds("n1")})
	n2, at2 := w.listen(Config{Credentials: w.creds("n2")})
	w.serveGreeting(n1, ALPNLease)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := n2.AwaitReverse(ctx, "n1", ALPNLease, func() error { return nil }); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
	if len(n2.reverseWaiters) != 0 {
		t.Errorf("left behind: %v", n2.reverseWaiters)
	}
	c, err := w.dialer("n1", at2).DialDirect(t.Context(), "n2", reversePrefix+ALPNLease)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Read(make([]byte, 1)); err == nil {
		t.Error("a connection that nobody waits for stays open")
	}
}

// The protocol name is sent in clear text, and an unrelated server might execute it as a command.
func TestDialReverseRejectsUnknownProtocol(t *testing.T) {
	w := newFixture(t)
	n1, _ := w.listen(Config{Credentials: w.creds("n1")})
	d := &Dialer{Credentials: w.creds("n1"), Resolve: func(string) []string {
		t.Error("it is called")
		return nil
	}}
	if err := n1.DialReverse(t.Context(), d, "witness", "\r\nflush_all\r\n"); err == nil {
		t.Error("no error")
	}
}

// fakeRouter offers fixed relays. Reverse connections fail unless reverse is set.
type fakeRouter struct {
	reverse func(ctx context.Context, node, alpn string) (*Conn, error)
	relays  []string
}

func (r fakeRouter) RequestReverse(ctx context.Context, node, alpn string) (*Conn, error) {
	if r.reverse == nil {
		return nil, errors.New("the peer is not connected")
	}
	return r.reverse(ctx, node, alpn)
}

func (r fakeRouter) Relays(string) []string { return r.relays }
func (r fakeRouter) NotifyIndirect()        {}
