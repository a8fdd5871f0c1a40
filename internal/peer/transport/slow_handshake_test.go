package transport

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// starvedPeer is a TCP proxy that stands for a node whose kernel accepts connections while its agent does not run.
type starvedPeer struct {
	addr     string
	accepted atomic.Int32
	resume   func()
}

func startStarvedPeer(t *testing.T, to string) *starvedPeer {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	resumed := make(chan struct{})
	p := &starvedPeer{addr: ln.Addr().String(), resume: sync.OnceFunc(func() { close(resumed) })}

	var wg sync.WaitGroup
	wg.Go(func() {
		for near, err := ln.Accept(); err == nil; near, err = ln.Accept() {
			p.accepted.Add(1)
			wg.Go(func() {
				defer near.Close()
				<-resumed
				far, err := net.Dial("tcp", to)
				if err != nil {
					t.Error(err)
					return
				}
				wg.Go(func() { io.Copy(far, near); far.Close() })
				io.Copy(near, far)
			})
		}
	})
	t.Cleanup(func() { p.resume(); ln.Close(); wg.Wait() })
	return p
}

func (s *slowHandshakes) hasPendingFor(node string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.pending {
		if key.node == node {
			return true
		}
	}
	return false
}

func TestRepeatedDialsShareOneSlowHandshake(t *testing.T) {
	for _, route := range []string{"direct", "relay"} {
		t.Run(route, func(t *testing.T) {
			w := newFixture(t)
			m, addr := w.listen(Config{Credentials: w.creds("n1")})
			w.serveGreeting(m, ALPNLease)
			peer := startStarvedPeer(t, addr)
			d := w.dialer("n2", peer.addr)
			dial := d.DialDirect
			if route == "relay" {
				relay, relayAddr := w.listen(Config{Credentials: w.creds("n3")})
				serveOpenRelay(relay, w.dialer("n3", peer.addr))
				d = w.dialer("n2", relayAddr)
				dial = func(ctx context.Context, node, alpn string) (*Conn, error) {
					return d.dialViaRelay(ctx, "n3", node, alpn)
				}
			}
			d.SlowHandshakeTimeout = time.Hour
			defer d.Close()
			dialBriefly := func() {
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				defer cancel()
				if _, err := dial(ctx, "n1", ALPNLease); err == nil {
					t.Fatal("connected to a peer that does not respond")
				}
			}

			// On a busy machine, a dial may time out before its handshake begins.
			dials := 0
			for ; dials < 20 && !d.slow.hasPendingFor("n1"); dials++ {
				dialBriefly()
			}
			for range 5 {
				dialBriefly()
			}

			peer.resume()
			c, err := dial(t.Context(), "n1", ALPNLease)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := readAll(t, c); got != ALPNLease+" for n2" {
				t.Errorf("got %q, %v", got, err)
			}
			if got := int(peer.accepted.Load()); got > dials {
				t.Errorf("the peer had to start %d handshakes, want at most %d", got, dials)
			}
		})
	}
}
