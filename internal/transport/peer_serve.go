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
	maxConcurrentRequests = 64          // questions of one peer that are answered at the same time; more are refused
	writeTimeout          = time.Second // of an answer, to a peer that does not read
)

var errBusy = fmt.Errorf("it answers %d questions of this node already", maxConcurrentRequests)

// Server answers the questions of peers. Who is required: it returns the name in a peer's certificate, never one that
// the peer claims. It is asked before each answer. Handle comes before Serve.
type Server struct {
	Authenticate func(net.Conn) (peer string, ok bool)
	// IsRestricted reports that a peer has little to say, as witnesses have. Its questions are bounded in size and rate: a stolen
	// witness could otherwise keep a member busy until its lease ends. nil: no peer is bounded.
	IsRestricted func(peer string) bool
	limiter      *rate.Limiter // bytes of such peers

	handlers map[string]handler

	mu       sync.Mutex
	conns    map[string][]*serverConn // peer -> open connections, oldest first
	inFlight map[string]int           // peer -> its questions that are being answered
}

type handler struct {
	inline bool
	serve  func(ctx context.Context, from string, body json.RawMessage) (any, error)
}

// Handle sets the answer to a kind of question. An error refuses it.
func Handle[Q, A any](s *Server, method Method[Q, A], serve func(ctx context.Context, from string, request Q) (A, error)) {
	if s.handlers == nil {
		s.handlers, s.limiter = map[string]handler{}, rate.NewLimiter(restrictedBytesPerSecond, 2*maxRestrictedFrameSize)
	}
	s.handlers[method.Name] = handler{method.Inline,
		func(ctx context.Context, from string, body json.RawMessage) (any, error) {
			var request Q
			if err := json.Unmarshal(body, &request); err != nil {
				return nil, fmt.Errorf("decoding question: %w", err)
			}
			return serve(ctx, from, request)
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
		conns.Go(func() { s.ServeConn(ctx, conn) })
	}
}

// serverConn is a connection that a peer has made.
type serverConn struct {
	conn net.Conn
	mu   sync.Mutex // of writing
}

func (l *serverConn) write(f frame) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	return writeFrame(l.conn, f)
}

// ServeConn answers on one connection until it ends, or ctx does.
func (s *Server) ServeConn(ctx context.Context, conn net.Conn) {
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	defer conn.Close()
	peer, ok := s.Authenticate(conn)
	if !ok {
		return
	}
	var answers sync.WaitGroup
	defer answers.Wait()
	l := &serverConn{conn: conn}
	defer s.trackConn(peer, l)()
	var broken atomic.Bool
	write := func(f frame) {
		if l.write(f) != nil {
			broken.Store(true)
			conn.Close()
		}
	}
	r, maxSize := bufio.NewReader(conn), uint32(maxFrameSize)
	small := s.IsRestricted != nil && s.IsRestricted(peer)
	if small {
		maxSize = maxRestrictedFrameSize
	}
	for {
		f, size, err := readFrame(r, maxSize)
		//safeguard:witness-talks
		if err != nil || small && !s.waitForRateLimit(ctx, frameOverhead+size) {
			return
		}
		// The buffers hold thousands of questions. At this pace they would outlast the removal of the peer by minutes.
		if _, ok := s.Authenticate(conn); !ok || broken.Load() {
			return
		}
		if s.handlers[f.Method].inline { // at rest all are: a goroutine for each would have to grow its stack first
			write(s.dispatch(ctx, peer, f))
			continue
		}
		if !s.takes(peer, 1) {
			write(frame{ID: f.ID, Error: errBusy.Error()})
			continue
		}
		answers.Go(func() {
			defer s.takes(peer, -1)
			write(s.dispatch(ctx, peer, f))
		})
	}
}

// waitForRateLimit waits until it is the turn of so many bytes of a peer that has little to say. False: too many wait already.
// Without that bound a stolen witness could book minutes in advance, which the one that replaces it would have to wait.
func (s *Server) waitForRateLimit(ctx context.Context, size int) bool {
	ctx, cancel := context.WithTimeout(ctx, maxRateLimitDelay)
	defer cancel()
	return s.limiter.WaitN(ctx, size) == nil
}

// takes adds n to the open questions of a peer, over all of its connections; false: there are too many.
func (s *Server) takes(peer string, n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n > 0 && s.inFlight[peer] >= maxConcurrentRequests {
		return false
	}
	if s.inFlight == nil {
		s.inFlight = map[string]int{}
	}
	s.inFlight[peer] += n
	return true
}

func (s *Server) dispatch(ctx context.Context, peer string, f frame) frame {
	h, known := s.handlers[f.Method]
	if !known {
		return frame{ID: f.ID, Error: ErrUnknownMethod.Error()}
	}
	a, err := h.serve(ctx, peer, f.Body)
	if err != nil {
		return frame{ID: f.ID, Error: err.Error()}
	}
	body, err := json.Marshal(a)
	if err != nil {
		return frame{ID: f.ID, Error: err.Error()}
	}
	return frame{ID: f.ID, Body: body}
}

// trackConn registers a connection until the returned function is called.
func (s *Server) trackConn(peer string, l *serverConn) (untrack func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		s.conns = map[string][]*serverConn{}
	}
	s.conns[peer] = append(s.conns[peer], l)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.conns[peer] = slices.DeleteFunc(s.conns[peer], func(o *serverConn) bool { return o == l })
	}
}

// HasConnFrom reports whether a peer has an open connection to this node.
func (s *Server) HasConnFrom(peer string) bool { return len(s.connsFrom(peer)) > 0 }

func (s *Server) connsFrom(peer string) []*serverConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.conns[peer])
}

// RequestReverseDial asks a peer to make a connection to this node by a protocol, because this node cannot, as after a change of that
// peer's firewall. It needs a connection that the peer has made. It asks on each of them, the newest first: the peer
// ignores it on some (Links.Back), and others may be dead.
func (s *Server) RequestReverseDial(peer, alpn string) error {
	conns := s.connsFrom(peer)
	if len(conns) == 0 {
		return fmt.Errorf("%s has no connection to this node over which it could be asked to call", peer)
	}
	newest, began := len(conns)-1, time.Now()
	if err := conns[newest].write(frame{ReverseALPN: alpn}); err != nil {
		return err
	}
	for _, l := range slices.Backward(conns[:newest]) {
		if time.Since(began) >= writeTimeout || l.write(frame{ReverseALPN: alpn}) != nil {
			break // a peer that reads slowly, or not at all, would cost writeTimeout for each
		}
	}
	return nil
}
