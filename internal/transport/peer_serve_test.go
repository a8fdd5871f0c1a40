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

// pipe is a listener whose connections are dialed in the same process. Who dials is b.
type pipe struct {
	conns chan net.Conn
	done  chan struct{}
}

func newPipe() *pipe { return &pipe{make(chan net.Conn), make(chan struct{})} }

func (p *pipe) dial(context.Context, string) (net.Conn, error) {
	near, far := net.Pipe()
	p.conns <- far
	return near, nil
}

func (p *pipe) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}
func (p *pipe) Close() error   { close(p.done); return nil }
func (p *pipe) Addr() net.Addr { return &net.TCPAddr{} }

// serving runs a server in a bubble, with a link to it.
func serving(t *testing.T, s *Server, run func(t *testing.T, l *Links)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p, l := newPipe(), &Links{}
		l.Dial = p.dial
		s.Who = func(net.Conn) (string, bool) { return "b", true }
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
	double = Kind[int, int]{Name: "double"}
	wait   = Kind[time.Duration, struct{}]{Name: "wait"}
	prompt = Kind[string, string]{Name: "prompt", Prompt: true}
)

func newServer() *Server {
	s := &Server{}
	Handle(s, double, func(_ context.Context, from string, n int) (int, error) {
		if n < 0 {
			return 0, errors.New(from + " asks for nonsense")
		}
		return 2 * n, nil
	})
	Handle(s, wait, func(ctx context.Context, _ string, d time.Duration) (_ struct{}, err error) {
		select {
		case <-time.After(d):
		case <-ctx.Done():
			err = ctx.Err()
		}
		return
	})
	Handle(s, prompt, func(_ context.Context, from, text string) (string, error) { return from + " says " + text, nil })
	return s
}

func TestQuestionsAreAnswered(t *testing.T) {
	serving(t, newServer(), func(t *testing.T, l *Links) {
		if n, err := Ask(t.Context(), l, "a", double, 21, time.Second); n != 42 || err != nil {
			t.Errorf("%d, %v", n, err)
		}
		if text, err := Ask(t.Context(), l, "a", prompt, "hello", time.Second); text != "b says hello" || err != nil {
			t.Errorf("%q, %v", text, err)
		}
		var no Refusal
		if _, err := Ask(t.Context(), l, "a", double, -1, time.Second); !errors.As(err, &no) ||
			no.Why != "b asks for nonsense" {
			t.Errorf("%v", err)
		}
		unknown := Kind[int, int]{Name: "of a later version"}
		for range 2 { // the connection lives on
			if _, err := Ask(t.Context(), l, "a", unknown, 1, time.Second); !errors.As(err, &no) ||
				!strings.Contains(no.Why, "upgrade") {
				t.Errorf("%v", err)
			}
		}
		if _, err := Ask(t.Context(), l, "a", Kind[string, int]{Name: "double"}, "x", time.Second); !errors.As(err, &no) {
			t.Errorf("a question of another form: %v", err)
		}
	})
}

// What waits holds up nothing that comes after it on the same connection.
func TestAQuestionThatWaitsHoldsUpNoOther(t *testing.T) {
	serving(t, newServer(), func(t *testing.T, l *Links) {
		done := make(chan error)
		go func() { _, err := Ask(t.Context(), l, "a", wait, time.Minute, time.Hour); done <- err }()
		synctest.Wait()
		begun := time.Now()
		if _, err := Ask(t.Context(), l, "a", double, 1, time.Second); err != nil || time.Since(begun) > 0 {
			t.Errorf("a question behind it: %v after %v", err, time.Since(begun))
		}
		if err := <-done; err != nil || time.Since(begun) != time.Minute {
			t.Errorf("%v after %v", err, time.Since(begun))
		}
	})
}

// Whoever has the key of a witness must not keep a member from its heartbeats, over however many connections it asks.
func TestAPeerHasAFewQuestions(t *testing.T) {
	serving(t, newServer(), func(t *testing.T, l *Links) {
		var asked sync.WaitGroup
		for i := range maxServed {
			asked.Go(func() { Ask(t.Context(), l, strconv.Itoa(i), wait, time.Minute, time.Hour) })
		}
		synctest.Wait()
		var no Refusal
		if _, err := Ask(t.Context(), l, "a", double, 1, time.Second); !errors.As(err, &no) {
			t.Errorf("one more: %v", err)
		}
		if _, err := Ask(t.Context(), l, "a", prompt, "hello", time.Second); err != nil {
			t.Errorf("a heartbeat: %v", err)
		}
		asked.Wait()
		synctest.Wait()
		if _, err := Ask(t.Context(), l, "a", double, 1, time.Second); err != nil {
			t.Errorf("afterwards: %v", err)
		}
	})
}

// A node that cannot call another one asks it, over a connection that it has made, to call.
func TestAPeerIsAskedToCall(t *testing.T) {
	s := newServer()
	serving(t, s, func(t *testing.T, l *Links) {
		if s.Called("b") || s.Call("b", "raft") == nil {
			t.Error("it has no connection of b")
		}
		calls := make(chan string, 1)
		l.Back = func(peer, alpn string) { calls <- peer + " " + alpn }
		if _, err := Ask(t.Context(), l, "a", double, 1, time.Second); err != nil {
			t.Fatal(err)
		}
		if err := s.Call("b", "raft"); !s.Called("b") || err != nil {
			t.Errorf("%v", err)
		}
		if got := <-calls; got != "a raft" {
			t.Errorf("called %q", got)
		}
	})
}

// Who has stolen a witness has a hundred connections to a member, and reads from each at the last moment.
func TestAPeerThatReadsSlowlyDoesNotHoldWhoAsksItToCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{Who: func(net.Conn) (string, bool) { return "w", true }}
		for range 100 {
			near, far := net.Pipe()
			go s.Conn(t.Context(), slowWriter{far})
			go io.Copy(io.Discard, near)
		}
		synctest.Wait()
		began := time.Now()
		if err := s.Call("w", "raft"); err != nil || time.Since(began) > 2*writeLimit {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

type slowWriter struct{ net.Conn }

func (c slowWriter) Write(b []byte) (int, error) {
	time.Sleep(writeLimit / 3)
	return c.Conn.Write(b)
}

func TestWhoIsNobodyGetsNothing(t *testing.T) {
	p, s := newPipe(), newServer()
	s.Who = func(net.Conn) (string, bool) { return "", false }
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

// Who has stolen a witness has a hundred connections to a member, and asks as much as the network carries.
func TestAPeerWithLittleToSayIsNotHeardOutOfTurn(t *testing.T) {
	s := &Server{Small: func(string) bool { return true }}
	length := Kind[string, int]{Name: "length"}
	Handle(s, length, func(_ context.Context, _, q string) (int, error) { return len(q), nil })
	serving(t, s, func(t *testing.T, l *Links) {
		if _, err := Ask(t.Context(), l, "a", length, strings.Repeat("x", maxSmall), time.Second); err == nil {
			t.Error("a long question was answered")
		}
		begun := time.Now()
		for range 10 * smallPace / smallCost {
			if n, err := Ask(t.Context(), l, "a", length, "x", time.Second); n != 1 || err != nil {
				t.Fatal(n, err)
			}
		}
		if took := time.Since(begun); took < 9*time.Second || took > 11*time.Second {
			t.Errorf("the questions of 10 s were answered in %v", took)
		}
	})
}

func TestAllOfAQuestionCountsForThePace(t *testing.T) {
	s := &Server{Small: func(string) bool { return true }}
	padded := Kind[int, int]{Name: strings.Repeat("x", 31*smallCost)}
	Handle(s, padded, func(context.Context, string, int) (int, error) { return 0, nil })
	serving(t, s, func(t *testing.T, l *Links) {
		begun := time.Now()
		for range 10 * smallPace / (32 * smallCost) {
			if _, err := Ask(t.Context(), l, "a", padded, 0, time.Second); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(begun); took < 9*time.Second {
			t.Errorf("the bytes of 10 s were read in %v", took)
		}
	})
}

// They would be answered long after the peer was removed, with the rights of the next node of its name.
func TestWhatIsLeftInTheBuffersIsNotAnswered(t *testing.T) {
	for name, removed := range map[string]bool{"the peer was removed": true, "it has hung up": false} {
		s, answered := &Server{}, 0
		s.Who = func(net.Conn) (string, bool) { return "b", answered == 0 || !removed }
		Handle(s, prompt, func(context.Context, string, string) (string, error) { answered++; return "", nil })
		var questions bytes.Buffer
		for range 10 {
			if err := writeFrame(&questions, frame{Kind: prompt.Name, Body: []byte(`""`)}); err != nil {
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
		s.Conn(t.Context(), near)
		stop.Stop()
		if peer.Wait(); answered != 1 {
			t.Errorf("%s: %d questions were answered", name, answered)
		}
	}
}

func TestNobodyBooksThePaceInAdvance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, begun := newServer(), time.Now()
		var thief sync.WaitGroup
		for range 1000 {
			thief.Go(func() { s.await(t.Context(), maxSmall) })
		}
		if thief.Wait(); !s.await(t.Context(), smallCost) || time.Since(begun) > 2*smallWait {
			t.Errorf("the next witness is not heard, or after %v", time.Since(begun))
		}
	})
}
