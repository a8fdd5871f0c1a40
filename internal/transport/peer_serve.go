package transport

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

const (
	maxServed  = 64          // questions of one peer that are answered at the same time; more are refused
	writeLimit = time.Second // of an answer, to a peer that does not read
)

var errBusy = fmt.Errorf("it answers %d questions of this node already", maxServed)

// Server answers the questions of peers. Who is required: it returns the name in a peer's certificate, never one that
// the peer claims. It is asked before each answer. Handle comes before Serve.
type Server struct {
	Who func(net.Conn) (peer string, ok bool)
	// Small reports that a peer has little to say, as witnesses have. Its questions are bounded in size and rate: a stolen
	// witness could otherwise keep a member busy until its lease ends. nil: no peer is bounded.
	Small func(peer string) bool
	pace  *rate.Limiter // bytes of such peers

	handlers map[string]handler

	mu    sync.Mutex
	lines map[string][]*line // peer -> open connections, oldest first
	busy  map[string]int     // peer -> its questions that are being answered
}

type handler struct {
	prompt bool
	answer func(ctx context.Context, from string, body json.RawMessage) (any, error)
}

// Handle sets the answer to a kind of question. An error refuses it.
func Handle[Q, A any](s *Server, kind Kind[Q, A], answer func(ctx context.Context, from string, q Q) (A, error)) {
	if s.handlers == nil {
		s.handlers, s.pace = map[string]handler{}, rate.NewLimiter(smallPace, 2*maxSmall)
	}
	s.handlers[kind.Name] = handler{kind.Prompt,
		func(ctx context.Context, from string, body json.RawMessage) (any, error) {
			var q Q
			if err := json.Unmarshal(body, &q); err != nil {
				return nil, fmt.Errorf("decoding question: %w", err)
			}
			return answer(ctx, from, q)
		}}
}

// Serve answers until the listener is closed.
func (s *Server) Serve(ctx context.Context, ln net.Listener) {
	var conns sync.WaitGroup
	defer conns.Wait()
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		conns.Go(func() { s.Conn(ctx, conn) })
	}
}

// line is a connection that a peer has made.
type line struct {
	conn net.Conn
	mu   sync.Mutex // of writing
}

func (l *line) write(f frame) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conn.SetWriteDeadline(time.Now().Add(writeLimit))
	return writeFrame(l.conn, f)
}

// Conn answers on one connection until it ends, or ctx does.
func (s *Server) Conn(ctx context.Context, conn net.Conn) {
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	defer conn.Close()
	peer, ok := s.Who(conn)
	if !ok {
		return
	}
	var answers sync.WaitGroup
	defer answers.Wait()
	l := &line{conn: conn}
	defer s.add(peer, l)()
	var broken atomic.Bool
	write := func(f frame) {
		if l.write(f) != nil {
			broken.Store(true)
			conn.Close()
		}
	}
	r, most := bufio.NewReader(conn), uint32(maxFrame)
	small := s.Small != nil && s.Small(peer)
	if small {
		most = maxSmall
	}
	for {
		f, size, err := readFrame(r, most)
		//safeguard:witness-talks
		if err != nil || small && !s.await(ctx, smallCost+size) {
			return
		}
		// The buffers hold thousands of questions. At this pace they would outlast the removal of the peer by minutes.
		if _, ok := s.Who(conn); !ok || broken.Load() {
			return
		}
		if s.handlers[f.Kind].prompt { // at rest all are: a goroutine for each would have to grow its stack first
			write(s.answer(ctx, peer, f))
			continue
		}
		if !s.takes(peer, 1) {
			write(frame{ID: f.ID, Refused: errBusy.Error()})
			continue
		}
		answers.Go(func() {
			defer s.takes(peer, -1)
			write(s.answer(ctx, peer, f))
		})
	}
}

// await waits until it is the turn of so many bytes of a peer that has little to say. False: too many wait already.
// Without that bound a stolen witness could book minutes in advance, which the one that replaces it would have to wait.
func (s *Server) await(ctx context.Context, size int) bool {
	ctx, cancel := context.WithTimeout(ctx, smallWait)
	defer cancel()
	return s.pace.WaitN(ctx, size) == nil
}

// takes adds n to the open questions of a peer, over all of its connections; false: there are too many.
func (s *Server) takes(peer string, n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n > 0 && s.busy[peer] >= maxServed {
		return false
	}
	if s.busy == nil {
		s.busy = map[string]int{}
	}
	s.busy[peer] += n
	return true
}

func (s *Server) answer(ctx context.Context, peer string, f frame) frame {
	h, known := s.handlers[f.Kind]
	if !known {
		return frame{ID: f.ID, Refused: ErrUnknown.Error()}
	}
	a, err := h.answer(ctx, peer, f.Body)
	if err != nil {
		return frame{ID: f.ID, Refused: err.Error()}
	}
	body, err := json.Marshal(a)
	if err != nil {
		return frame{ID: f.ID, Refused: err.Error()}
	}
	return frame{ID: f.ID, Body: body}
}

// add registers a connection until the returned function is called.
func (s *Server) add(peer string, l *line) (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lines == nil {
		s.lines = map[string][]*line{}
	}
	s.lines[peer] = append(s.lines[peer], l)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.lines[peer] = slices.DeleteFunc(s.lines[peer], func(o *line) bool { return o == l })
	}
}

// Called reports whether a peer has an open connection to this node.
func (s *Server) Called(peer string) bool { return len(s.linesOf(peer)) > 0 }

func (s *Server) linesOf(peer string) []*line {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.lines[peer])
}

// Call asks a peer to make a connection to this node by a protocol, because this node cannot, as after a change of that
// peer's firewall. It needs a connection that the peer has made. It asks on each of them, the newest first: the peer
// ignores it on some (Links.Back), and others may be dead.
func (s *Server) Call(peer, alpn string) error {
	lines := s.linesOf(peer)
	if len(lines) == 0 {
		return fmt.Errorf("%s has no connection to this node over which it could be asked to call", peer)
	}
	newest, began := len(lines)-1, time.Now()
	if err := lines[newest].write(frame{Call: alpn}); err != nil {
		return err
	}
	for _, l := range slices.Backward(lines[:newest]) {
		if time.Since(began) >= writeLimit || l.write(frame{Call: alpn}) != nil {
			break // a peer that reads slowly, or not at all, would cost writeLimit for each
		}
	}
	return nil
}
