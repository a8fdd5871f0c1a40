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
	maxConcurrentRequests = 64          // per peer; further requests are rejected
	writeTimeout          = time.Second // per frame
)

var errBusy = fmt.Errorf("the peer is already handling %d requests from this node", maxConcurrentRequests)

// Server handles RPC requests from peers. Register all handlers with Handle before calling Serve. A member may
// call every method, and a witness only those with AllowsWitness.
type Server struct {
	// Authenticate is required and returns the name in the peer's certificate. It is called before every request.
	Authenticate func(net.Conn) (peer string, ok bool)
	// IsWitness reports whether a peer has only the rights of a witness. If it is nil, all peers are members. The
	// requests of a witness are also limited in size and rate, because a compromised witness could otherwise keep a
	// member busy until its lease expires.
	IsWitness func(peer string) bool
	limiter   *rate.Limiter // bytes from all witnesses

	handlers map[string]handler

	mu       sync.Mutex
	conns    map[string][]*serverConn // by peer, oldest first
	inFlight map[string]int           // number of running handlers, by peer
}

type handler struct {
	inline        bool
	allowsWitness bool
	serve         func(ctx context.Context, from string, body json.RawMessage) (any, error)
}

// Handle registers the handler for a method. The caller receives an error from serve as a RemoteError.
func Handle[Req, Resp any](s *Server, method Method[Req, Resp],
	serve func(ctx context.Context, from string, request Req) (Resp, error)) {
	if s.handlers == nil {
		s.handlers = map[string]handler{}
		s.limiter = rate.NewLimiter(restrictedBytesPerSecond, 2*maxRestrictedFrameSize)
	}
	s.handlers[method.Name] = handler{
		inline:        method.Inline,
		allowsWitness: method.AllowsWitness,
		serve: func(ctx context.Context, from string, body json.RawMessage) (any, error) {
			var request Req
			if err := json.Unmarshal(body, &request); err != nil {
				return nil, fmt.Errorf("decoding the request: %w", err)
			}
			return serve(ctx, from, request)
		},
	}
}

// Serve accepts connections until ln is closed, and then waits until they have closed too.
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

// serverConn is a connection that a peer has opened.
type serverConn struct {
	conn net.Conn
	mu   sync.Mutex // serializes writes
}

func (sc *serverConn) write(f frame) error {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	sc.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	return writeFrame(sc.conn, f)
}

// ServeConn handles the requests on one connection until it fails or ctx is done.
func (s *Server) ServeConn(ctx context.Context, conn net.Conn) {
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	defer conn.Close()
	peer, ok := s.Authenticate(conn)
	if !ok {
		return
	}
	var handlers sync.WaitGroup
	defer handlers.Wait()
	sc := &serverConn{conn: conn}
	untrack := s.trackConn(peer, sc)
	defer untrack()
	var broken atomic.Bool
	write := func(f frame) {
		if err := sc.write(f); err != nil {
			broken.Store(true)
			conn.Close()
		}
	}
	r := bufio.NewReader(conn)
	maxSize := uint32(maxFrameSize)
	restricted := s.isWitness(peer)
	if restricted {
		maxSize = maxRestrictedFrameSize
	}
	for {
		f, size, err := readFrame(r, maxSize)
		if err != nil {
			return
		}
		//safeguard:witness-talks
		if restricted {
			if ok := s.waitForRateLimit(ctx, frameOverhead+size); !ok {
				return
			}
		}
		// The socket buffers can hold thousands of requests. Under the rate limit, they would still be served
		// minutes after the peer was removed.
		if _, ok := s.Authenticate(conn); !ok || broken.Load() {
			return
		}
		if s.handlers[f.Method].inline { // An idle cluster sends only these. A new goroutine would have to grow its stack.
			write(s.dispatch(ctx, peer, f))
			continue
		}
		if ok := s.acquireSlot(peer); !ok {
			write(frame{ID: f.ID, Error: errBusy.Error()})
			continue
		}
		handlers.Go(func() {
			defer s.releaseSlot(peer)
			write(s.dispatch(ctx, peer, f))
		})
	}
}

func (s *Server) isWitness(peer string) bool { return s.IsWitness != nil && s.IsWitness(peer) }

// waitForRateLimit waits until a restricted peer may send size bytes. It returns false if that would take
// longer than maxRateLimitDelay. Otherwise a compromised witness could reserve minutes of capacity and so
// block its replacement.
func (s *Server) waitForRateLimit(ctx context.Context, size int) bool {
	ctx, cancel := context.WithTimeout(ctx, maxRateLimitDelay)
	defer cancel()
	return s.limiter.WaitN(ctx, size) == nil
}

// acquireSlot counts a new request from peer, across all its connections. It returns false if the peer is at
// its limit.
func (s *Server) acquireSlot(peer string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inFlight[peer] >= maxConcurrentRequests {
		return false
	}
	if s.inFlight == nil {
		s.inFlight = map[string]int{}
	}
	s.inFlight[peer]++
	return true
}

func (s *Server) releaseSlot(peer string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight[peer]--
}

// dispatch runs the handler for a request and returns the response frame.
func (s *Server) dispatch(ctx context.Context, peer string, f frame) frame {
	h, known := s.handlers[f.Method]
	if !known {
		return frame{ID: f.ID, Error: ErrUnknownMethod.Error()}
	}
	// The role is checked for each request, because it can change while the connection is open.
	//safeguard:witness-calls-any-method
	if !h.allowsWitness && s.isWitness(peer) {
		return frame{ID: f.ID, Error: ErrWitnessRefused.Error()}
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

// trackConn registers a connection until untrack is called.
func (s *Server) trackConn(peer string, sc *serverConn) (untrack func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		s.conns = map[string][]*serverConn{}
	}
	s.conns[peer] = append(s.conns[peer], sc)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.conns[peer] = slices.DeleteFunc(s.conns[peer], func(o *serverConn) bool { return o == sc })
	}
}

// HasConnFrom reports whether a peer has an open connection to this server.
func (s *Server) HasConnFrom(peer string) bool { return len(s.connsFrom(peer)) > 0 }

func (s *Server) connsFrom(peer string) []*serverConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.conns[peer])
}

// RequestReverseDial requests that a peer open a connection to this node, for example because the peer's
// firewall blocks incoming connections. It fails unless the peer is already connected.
//
// The request goes out on every connection from the peer, newest first, because some may be dead or belong to
// a Client without DialReverse.
func (s *Server) RequestReverseDial(peer, alpn string) error {
	conns := s.connsFrom(peer)
	if len(conns) == 0 {
		return fmt.Errorf("cannot request a reverse connection, because %s is not connected to this node", peer)
	}
	start := time.Now()
	newest := len(conns) - 1
	if err := conns[newest].write(frame{ReverseALPN: alpn}); err != nil {
		return err
	}
	for _, sc := range slices.Backward(conns[:newest]) {
		if time.Since(start) >= writeTimeout {
			break // A slow reader must not cost writeTimeout on each of its connections.
		}
		if err := sc.write(frame{ReverseALPN: alpn}); err != nil {
			break
		}
	}
	return nil
}
