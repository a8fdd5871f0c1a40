package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// pipeListener is an in-memory listener.
type pipeListener struct {
	conns chan net.Conn
	done  chan struct{}
}

func newPipeListener() *pipeListener { return &pipeListener{make(chan net.Conn), make(chan struct{})} }

func (p *pipeListener) dial(context.Context, string) (net.Conn, error) {
	near, far := net.Pipe()
	p.conns <- far
	return near, nil
}

func (p *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}
func (p *pipeListener) Close() error   { close(p.done); return nil }
func (p *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// withServer runs s in a synctest bubble and passes run a client that authenticates as "b".
func withServer(t *testing.T, s *Server, run func(t *testing.T, l *Client)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p, l := newPipeListener(), &Client{}
		l.Dial = p.dial
		s.Authenticate = func(net.Conn) (string, bool) { return "b", true }
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); s.Serve(ctx, p) }()
		run(t, l)
		l.Close()
		cancel()
		p.Close()
		<-done
	})
}

var (
	doubleMethod = Method[int, int]{Name: "double"}
	waitMethod   = Method[time.Duration, struct{}]{Name: "wait"}
	inlineMethod = Method[string, string]{Name: "prompt", Inline: true}
)

func newServer() *Server {
	s := &Server{}
	Handle(s, doubleMethod, func(_ context.Context, from string, n int) (int, error) {
		if n < 0 {
			return 0, errors.New(from + " asks for nonsense")
		}
		return 2 * n, nil
	})
	Handle(s, waitMethod, func(ctx context.Context, _ string, d time.Duration) (_ struct{}, err error) {
		select {
		case <-time.After(d):
		case <-ctx.Done():
			err = ctx.Err()
		}
		return
	})
	Handle(s, inlineMethod, func(_ context.Context, from, text string) (string, error) {
		return from + " says " + text, nil
	})
	return s
}

func TestServerDispatchesRequests(t *testing.T) {
	withServer(t, newServer(), func(t *testing.T, l *Client) {
		if n, err := Call(t.Context(), l, "a", doubleMethod, 21, time.Second); n != 42 || err != nil {
			t.Errorf("%d, %v", n, err)
		}
		if text, err := Call(t.Context(), l, "a", inlineMethod, "hello", time.Second); text != "b says hello" || err != nil {
			t.Errorf("%q, %v", text, err)
		}
		var no RemoteError
		if _, err := Call(t.Context(), l, "a", doubleMethod, -1, time.Second); !errors.As(err, &no) ||
			no.Message != "b asks for nonsense" {
			t.Errorf("%v", err)
		}
		unknown := Method[int, int]{Name: "of a later version"}
		for range 2 { // The connection stays usable.
			if _, err := Call(t.Context(), l, "a", unknown, 1, time.Second); !errors.As(err, &no) ||
				!strings.Contains(no.Message, "Upgrade") {
				t.Errorf("%v", err)
			}
		}
		if _, err := Call(t.Context(), l, "a", Method[string, int]{Name: "double"}, "x", time.Second); !errors.As(err, &no) {
			t.Errorf("a question of another form: %v", err)
		}
	})
}

func TestSlowRequestDoesNotBlockOthers(t *testing.T) {
	withServer(t, newServer(), func(t *testing.T, l *Client) {
		done := make(chan error)
		go func() { _, err := Call(t.Context(), l, "a", waitMethod, time.Minute, time.Hour); done <- err }()
		synctest.Wait()
		started := time.Now()
		if _, err := Call(t.Context(), l, "a", doubleMethod, 1, time.Second); err != nil || time.Since(started) > 0 {
			t.Errorf("a question behind it: %v after %v", err, time.Since(started))
		}
		if err := <-done; err != nil || time.Since(started) != time.Minute {
			t.Errorf("%v after %v", err, time.Since(started))
		}
	})
}

// A compromised witness must not delay a member's heartbeats, however many connections it uses.
func TestConcurrentRequestsPerPeerAreLimited(t *testing.T) {
	withServer(t, newServer(), func(t *testing.T, l *Client) {
		var asked sync.WaitGroup
		for i := range maxConcurrentRequests {
			asked.Go(func() { Call(t.Context(), l, strconv.Itoa(i), waitMethod, time.Minute, time.Hour) })
		}
		synctest.Wait()
		var no RemoteError
		if _, err := Call(t.Context(), l, "a", doubleMethod, 1, time.Second); !errors.As(err, &no) {
			t.Errorf("one more: %v", err)
		}
		if _, err := Call(t.Context(), l, "a", inlineMethod, "hello", time.Second); err != nil {
			t.Errorf("a heartbeat: %v", err)
		}
		asked.Wait()
		synctest.Wait()
		if _, err := Call(t.Context(), l, "a", doubleMethod, 1, time.Second); err != nil {
			t.Errorf("afterwards: %v", err)
		}
	})
}

func TestRequestReverseDial(t *testing.T) {
	s := newServer()
	withServer(t, s, func(t *testing.T, l *Client) {
		if s.HasConnFrom("b") || s.RequestReverseDial("b", "raft") == nil {
			t.Error("it has no connection of b")
		}
		calls := make(chan string, 1)
		l.DialReverse = func(peer, alpn string) { calls <- peer + " " + alpn }
		if _, err := Call(t.Context(), l, "a", doubleMethod, 1, time.Second); err != nil {
			t.Fatal(err)
		}
		if err := s.RequestReverseDial("b", "raft"); !s.HasConnFrom("b") || err != nil {
			t.Errorf("%v", err)
		}
		if got := <-calls; got != "a raft" {
			t.Errorf("called %q", got)
		}
	})
}

// A compromised witness opens 100 connections and reads from each just before the write timeout.
func TestSlowReaderDoesNotBlockReverseDialRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{Authenticate: func(net.Conn) (string, bool) { return "w", true }}
		for range 100 {
			near, far := net.Pipe()
			go s.ServeConn(t.Context(), slowWriter{far})
			go io.Copy(io.Discard, near)
		}
		synctest.Wait()
		began := time.Now()
		if err := s.RequestReverseDial("w", "raft"); err != nil || time.Since(began) > 2*writeTimeout {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

type slowWriter struct{ net.Conn }

func (c slowWriter) Write(b []byte) (int, error) {
	time.Sleep(writeTimeout / 3)
	return c.Conn.Write(b)
}

func TestUnauthenticatedConnectionIsClosed(t *testing.T) {
	p, s := newPipeListener(), newServer()
	s.Authenticate = func(net.Conn) (string, bool) { return "", false }
	done := make(chan struct{})
	go func() { defer close(done); s.Serve(t.Context(), p) }()
	c, err := p.dial(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	if b, err := io.ReadAll(c); len(b) > 0 || err != nil {
		t.Errorf("%q, %v", b, err)
	}
	p.Close()
	<-done
}

// A compromised witness sends requests as fast as the network allows.
func TestRestrictedPeerIsRateLimited(t *testing.T) {
	s := &Server{IsWitness: func(string) bool { return true }}
	length := Method[string, int]{Name: "length", AllowsWitness: true}
	Handle(s, length, func(_ context.Context, _, q string) (int, error) { return len(q), nil })
	withServer(t, s, func(t *testing.T, l *Client) {
		if _, err := Call(t.Context(), l, "a", length, strings.Repeat("x", maxRestrictedFrameSize), time.Second); err == nil {
			t.Error("a long question was answered")
		}
		started := time.Now()
		for range 10 * restrictedBytesPerSecond / frameOverhead {
			if n, err := Call(t.Context(), l, "a", length, "x", time.Second); n != 1 || err != nil {
				t.Fatal(n, err)
			}
		}
		if took := time.Since(started); took < 9*time.Second || took > 11*time.Second {
			t.Errorf("the questions of 10 s were answered in %v", took)
		}
	})
}

func TestRateLimitCountsWholeFrame(t *testing.T) {
	s := &Server{IsWitness: func(string) bool { return true }}
	padded := Method[int, int]{Name: strings.Repeat("x", 31*frameOverhead), AllowsWitness: true}
	Handle(s, padded, func(context.Context, string, int) (int, error) { return 0, nil })
	withServer(t, s, func(t *testing.T, l *Client) {
		started := time.Now()
		for range 10 * restrictedBytesPerSecond / (32 * frameOverhead) {
			if _, err := Call(t.Context(), l, "a", padded, 0, time.Second); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(started); took < 9*time.Second {
			t.Errorf("the bytes of 10 s were read in %v", took)
		}
	})
}

// Buffered requests of a removed node would otherwise run with the permissions of the next node that has its
// name.
func TestBufferedRequestsAreDroppedAfterDisconnect(t *testing.T) {
	for name, removed := range map[string]bool{"the peer was removed": true, "it has hung up": false} {
		s, answered := &Server{}, 0
		s.Authenticate = func(net.Conn) (string, bool) { return "b", answered == 0 || !removed }
		Handle(s, inlineMethod, func(context.Context, string, string) (string, error) { answered++; return "", nil })
		var questions bytes.Buffer
		for range 10 {
			if err := writeFrame(&questions, frame{Method: inlineMethod.Name, Body: []byte(`""`)}); err != nil {
				t.Fatal(err)
			}
		}
		near, far := net.Pipe()
		var peer sync.WaitGroup
		peer.Go(func() {
			defer far.Close()
			if _, err := far.Write(questions.Bytes()); err == nil && removed {
				io.Copy(io.Discard, far)
			}
		})
		stop := time.AfterFunc(5*time.Second, func() { near.Close() })
		s.ServeConn(t.Context(), near)
		stop.Stop()
		peer.Wait()
		if answered != 1 {
			t.Errorf("%s: %d questions were answered", name, answered)
		}
	}
}

func TestRateLimitCannotBeReservedFarAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, started := newServer(), time.Now()
		var attacker sync.WaitGroup
		for range 1000 {
			attacker.Go(func() { s.waitForRateLimit(t.Context(), maxRestrictedFrameSize) })
		}
		attacker.Wait()
		if !s.waitForRateLimit(t.Context(), frameOverhead) || time.Since(started) > 2*maxRateLimitDelay {
			t.Errorf("the next witness is not heard, or after %v", time.Since(started))
		}
	})
}
