package transport

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"
)

// TestDialFallsBackToRelay: n2 does not reach n1, and n3 reaches both.
func TestDialFallsBackToRelay(t *testing.T) {
	w := newFixture(t)
	n1, at1 := w.listen(Config{Credentials: w.creds("n1")})
	n3, at3 := w.listen(Config{Credentials: w.creds("n3")})
	w.serveGreeting(n1, ALPNLease)
	serveOpenRelay(n3, &Dialer{Resolve: func(node string) []string {
		if node == "n1" {
			return []string{closedPort, at1}
		}
		return nil
	}})
	d := w.dialer("n2")
	route := closedPort
	d.Resolve = func(node string) []string { return []string{map[string]string{"n1": route, "n3": at3}[node]} }
	d.RequestReverse = func(context.Context, string, string) (*Conn, error) {
		return nil, errors.New("it has no connection to here")
	}
	d.Relays = func(string) []string { return []string{"n3"} }
	d.Paths = &Paths{Resolve: d.Resolve}
	mustGreet(t, d, "n1", ALPNLease, ALPNLease+" for n2")
	c, err := d.Dial(t.Context(), "n1", ALPNLease)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if id, ok := PeerOf(c); !ok || id.Name != "n1" || c.(*Conn).relay != "n3" {
		t.Errorf("the peer is %v by way of %q", id, c.(*Conn).relay)
	}

	// The way is free again: what is carried ends, and the next connection is direct.
	route = at1
	d.PreferDirect("n1")
	if _, err := c.Write([]byte("x")); !errors.Is(err, net.ErrClosed) {
		t.Errorf("the carried connection lives on: %v", err)
	}
	next, err := d.Dial(t.Context(), "n1", ALPNLease)
	if err != nil {
		t.Fatal(err)
	}
	defer next.Close()
	if relay := next.(*Conn).relay; relay != "" {
		t.Errorf("still by way of %s", relay)
	}
}

// TestRelayPrefersLastGoodAddress: n1 has two networks and one of them is out, which n3 has noticed. n2 has no time to wait for
// n3 to notice it again.
func TestRelayPrefersLastGoodAddress(t *testing.T) {
	w := newFixture(t)
	n1, at1 := w.listen(Config{Credentials: w.creds("n1")})
	n3, at3 := w.listen(Config{Credentials: w.creds("n3")})
	w.serveGreeting(n1, ALPNLease)
	silent, err := net.Listen("tcp", "127.0.0.1:0") // accepts, and never says a word
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	d3 := w.dialer("n3")
	d3.Resolve = func(string) []string { return []string{silent.Addr().String(), at1} }
	mustGreet(t, d3, "n1", ALPNLease, ALPNLease+" for n3")
	serveOpenRelay(n3, d3)
	d := w.dialer("n2")
	d.Resolve = func(string) []string { return []string{at3} }
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	c, err := d.tryRelay(ctx, "n3", "n1", ALPNLease)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
}

// TestRelayRejectsUnknownTarget: who is no member is not called, and the fault names the caller's own attempt. The log
// of the carrier is not filled by it: a node may be down for weeks.
func TestRelayRejectsUnknownTarget(t *testing.T) {
	w := newFixture(t)
	var log bytes.Buffer
	n3, at3 := w.listen(Config{Credentials: w.creds("n3"), Log: slog.New(slog.NewTextHandler(&log, nil))})
	serveOpenRelay(n3, &Dialer{Resolve: func(string) []string { return nil }})
	d := w.dialer("n2")
	d.Resolve = func(node string) []string { return []string{map[string]string{"n1": closedPort, "n3": at3}[node]} }
	d.RequestReverse = func(context.Context, string, string) (*Conn, error) {
		return nil, errors.New("it has no connection to here")
	}
	d.Relays = func(string) []string { return []string{"n3"} }
	if _, err := d.Dial(t.Context(), "n1", ALPNLease); err == nil || !strings.Contains(err.Error(), closedPort) {
		t.Errorf("got %v", err)
	}
	_, err := d.tryRelay(t.Context(), "n3", "n1", ALPNLease)
	if err == nil || !strings.Contains(err.Error(), "a moment ago") {
		t.Errorf("n3 is asked again at once: %v", err)
	}
	d.relayFailedAt[[2]string{"n3", "n1"}] = time.Now().Add(-350 * time.Millisecond) // Raft's next dial, after a far carrier
	if _, err = d.tryRelay(t.Context(), "n3", "n1", ALPNLease); err == nil || strings.Contains(err.Error(), "moment") {
		t.Errorf("n3 is not asked again in time for an agent that restarts: %v", err)
	}
	if err := n3.Close(); err != nil || strings.Contains(log.String(), "refusing") {
		t.Errorf("n3: %v, and its log: %s", err, &log)
	}
}

// The kernel of a frozen node accepts connections, and each one takes a place of the carrier until its dial ends.
func TestRelayDialsToFrozenNodeAreLimited(t *testing.T) {
	w := newFixture(t)
	n3, at3 := w.listen(Config{Credentials: w.creds("n3")})
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	serveOpenRelay(n3, &Dialer{Resolve: func(string) []string { return []string{frozen.Addr().String()} }})
	d := w.dialer("n2")
	d.Resolve = func(string) []string { return []string{at3} }
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	ended := make(chan error)
	for range maxRelayDials + 1 {
		go func() {
			_, err := d.tryRelay(ctx, "n3", "n1", ALPNLease)
			ended <- err
		}()
	}
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "already") {
		t.Errorf("one more than may be: %v", err)
	}
	cancel()
	for range maxRelayDials {
		<-ended
	}
	if left := d.addRelayDials([2]string{"n3", "n1"}, 0); left != 0 {
		t.Errorf("%d are still counted", left)
	}
}

// serveOpenRelay has a node carry connections of anybody to the addresses that its dialer knows.
func serveOpenRelay(m *Mux, d *Dialer) {
	m.ServeRelay(d, func(_, node string) []string { return d.Resolve(node) })
}

func TestRelayAuthorizesCaller(t *testing.T) {
	w := newFixture(t)
	n1, at1 := w.listen(Config{Credentials: w.creds("n1")})
	n3, at3 := w.listen(Config{Credentials: w.creds("n3")})
	w.serveGreeting(n1, ALPNLease)
	n3.ServeRelay(&Dialer{Resolve: func(string) []string { return []string{at1} }},
		func(caller, _ string) []string { return map[string][]string{"n2": {at1}}[caller] })
	for caller, want := range map[string]bool{"n2": true, "witness": false} {
		d := w.dialer(caller)
		d.Resolve = func(string) []string { return []string{at3} }
		c, err := d.tryRelay(t.Context(), "n3", "n1", ALPNLease)
		if err == nil {
			c.Close()
		}
		if (err == nil) != want {
			t.Errorf("%s: %v", caller, err)
		}
	}
}

// Its length is sent in one byte. A name that somebody has made up could hold bytes for any port.
func TestRelayDialRejectsLongName(t *testing.T) {
	w := newFixture(t)
	n3, at3 := w.listen(Config{Credentials: w.creds("n3")})
	n3.ServeRelay(&Dialer{}, func(_, node string) []string {
		t.Errorf("the carrier was asked for %q", node)
		return nil
	})
	d := w.dialer("n2")
	d.Resolve = func(string) []string { return []string{at3} }
	if _, err := d.tryRelay(t.Context(), "n3", strings.Repeat("x", 257), ALPNLease); err == nil {
		t.Error("it was carried")
	}
}
