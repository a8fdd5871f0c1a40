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

// n2 cannot reach n1, but n3 can reach both.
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
	d.Router = fakeRouter{relays: []string{"n3"}}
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

	// Once the direct route works again, the relayed connection is aborted and the next one is direct.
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

// The relay n3 already knows that one of n1's two addresses is dead, and must not make n2 wait for it.
func TestRelayPrefersLastGoodAddress(t *testing.T) {
	w := newFixture(t)
	n1, at1 := w.listen(Config{Credentials: w.creds("n1")})
	n3, at3 := w.listen(Config{Credentials: w.creds("n3")})
	w.serveGreeting(n1, ALPNLease)
	silent, err := net.Listen("tcp", "127.0.0.1:0") // The kernel accepts connections, but nothing responds.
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
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	c, err := d.tryRelay(ctx, "n3", "n1", ALPNLease)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
}

// The dial reports the error of the direct route. The relay logs nothing, because a node may be down for
// weeks.
func TestRelayRejectsUnknownTarget(t *testing.T) {
	w := newFixture(t)
	var log bytes.Buffer
	n3, at3 := w.listen(Config{Credentials: w.creds("n3"), Log: slog.New(slog.NewTextHandler(&log, nil))})
	serveOpenRelay(n3, &Dialer{Resolve: func(string) []string { return nil }})
	d := w.dialer("n2")
	d.Resolve = func(node string) []string { return []string{map[string]string{"n1": closedPort, "n3": at3}[node]} }
	d.Router = fakeRouter{relays: []string{"n3"}}
	if _, err := d.Dial(t.Context(), "n1", ALPNLease); err == nil || !strings.Contains(err.Error(), closedPort) {
		t.Errorf("got %v", err)
	}
	route := relayRoute{"n3", "n1"}
	d.relayFailedAt[route] = d.relayFailedAt[route].Add(time.Minute) // The failure stays recent if the test is delayed.
	_, err := d.tryRelay(t.Context(), "n3", "n1", ALPNLease)
	if err == nil || !strings.Contains(err.Error(), "recently failed to reach") {
		t.Errorf("n3 is asked again at once: %v", err)
	}
	d.relayFailedAt[route] = time.Now().Add(-350 * time.Millisecond) // as at Raft's next dial
	if _, err = d.tryRelay(t.Context(), "n3", "n1", ALPNLease); err == nil || strings.Contains(err.Error(), "recently failed") {
		t.Errorf("n3 is not asked again in time for an agent that restarts: %v", err)
	}
	if err := n3.Close(); err != nil || strings.Contains(log.String(), "refusing") {
		t.Errorf("n3: %v, and its log: %s", err, &log)
	}
}

// The kernel of a frozen node still accepts connections, and each occupies a relay slot until its dial times
// out.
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
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "too many connections") {
		t.Errorf("one more than may be: %v", err)
	}
	cancel()
	for range maxRelayDials {
		<-ended
	}
	if left := d.addRelayDials(relayRoute{"n3", "n1"}, 0); left != 0 {
		t.Errorf("%d are still counted", left)
	}
}

// serveOpenRelay relays any caller to the addresses that d resolves.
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

// The length is sent as one byte, so the rest of a crafted name would be sent to the target as data.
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
