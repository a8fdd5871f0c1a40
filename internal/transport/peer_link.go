package transport

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// ErrConnectionLost ends the calls in flight when their connection breaks.
var ErrConnectionLost = errors.New("connection to the peer broke")

// peerClient is one connection to a peer, made when first needed and again after a fault. A call without an answer in
// time closes it, so that the next one tries the peer's other addresses.
type peerClient struct {
	dial        func(ctx context.Context) (net.Conn, error) // required
	dialReverse func(alpn string)                           // calls the peer, which asked for it; nil: such requests are ignored

	smallResponses bool // as Links.Small

	mu           sync.Mutex
	dials        dialGroup
	conn         net.Conn
	lastID       uint64
	waiting      map[uint64]chan frame
	outstanding  int // answers that conn has yet to bring, also those that nobody waits for any more
	wg           sync.WaitGroup
	reverseDials atomic.Int32 // that the peer has asked for, in progress
	closed       bool
}

// call sends a question and waits for its answer, at most for limit.
func (l *peerClient) call(ctx context.Context, f frame, timeout time.Duration) (frame, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := l.connect(ctx)
	if err != nil {
		return frame{}, err
	}
	sent := time.Now()
	response := make(chan frame, 1)
	l.mu.Lock()
	if l.conn != conn {
		l.mu.Unlock()
		return frame{}, ErrConnectionLost
	}
	l.lastID++
	l.outstanding++
	f.ID = l.lastID
	l.waiting[f.ID] = response
	conn.SetWriteDeadline(sent.Add(timeout))
	err = writeFrame(conn, f)
	l.mu.Unlock()
	if err != nil {
		l.dropConn(conn)
		return frame{}, err
	}
	select {
	case a, ok := <-response:
		if !ok {
			return frame{}, ErrConnectionLost
		}
		if a.Error != "" {
			return a, RemoteError{a.Error}
		}
		return a, nil
	case <-ctx.Done():
		l.mu.Lock()
		delete(l.waiting, f.ID)
		l.mu.Unlock()
		// a question that has spent its time waiting for the connection says nothing about it
		//safeguard:new-connection-dropped
		if errors.Is(ctx.Err(), context.DeadlineExceeded) && time.Since(sent) >= timeout/2 {
			l.dropConn(conn)
		}
		return frame{}, ctx.Err()
	}
}

// A dial does not end with the question that has begun it: a distant peer, or one behind a third node, needs longer
// than a heartbeat waits. Dials overlap, because the kernel repeats a lost first packet only after a second.
const (
	rpcDialTimeout = time.Second
	redialInterval = 50 * time.Millisecond
)

// dialGroup are those under way. The first one that succeeds ends the others.
type dialGroup struct {
	ctx    context.Context // nil: none was begun since
	cancel context.CancelFunc
	latest *dialAttempt // nil: it has ended
}

func (d *dialGroup) cancelAll() {
	if d.ctx != nil {
		d.cancel()
	}
	*d = dialGroup{}
}

// dialAttempt is one dial.
type dialAttempt struct {
	started time.Time
	done    chan struct{}
	err     error // once it is done
}

// connect waits for the connection. It makes one attempt of its own, unless another one has just begun and succeeds.
func (l *peerClient) connect(ctx context.Context) (net.Conn, error) {
	for own := (*dialAttempt)(nil); ctx.Err() == nil; {
		l.mu.Lock()
		conn, closed, a, tried := l.conn, l.closed, l.dials.latest, own != nil
		if conn == nil && !closed && !tried && (a == nil || time.Since(a.started) >= redialInterval) {
			own = l.startDial()
			a = own
		}
		l.mu.Unlock()
		switch {
		case closed:
			return nil, net.ErrClosed
		case conn != nil:
			return conn, nil
		case tried:
			return nil, cmp.Or(own.err, ErrConnectionLost)
		}
		select {
		case <-ctx.Done():
		case <-a.done:
		}
	}
	return nil, ctx.Err()
}

// startDial dials in the background. The caller holds mu.
func (l *peerClient) startDial() *dialAttempt {
	if l.dials.ctx == nil {
		l.dials.ctx, l.dials.cancel = context.WithCancel(context.Background())
	}
	ctx, cancel := context.WithTimeout(l.dials.ctx, rpcDialTimeout)
	a := &dialAttempt{started: time.Now(), done: make(chan struct{})}
	l.dials.latest = a
	l.wg.Go(func() {
		defer close(a.done)
		defer cancel()
		conn, err := l.dial(ctx)
		l.mu.Lock()
		if a.err = err; l.dials.latest == a {
			l.dials.latest = nil
		}
		first := err == nil && !l.closed && l.conn == nil
		if first {
			l.dials.cancelAll()
			l.conn, l.waiting, l.outstanding = conn, map[uint64]chan frame{}, 0
			l.wg.Go(func() { l.readLoop(conn) })
		}
		l.mu.Unlock()
		if err == nil && !first {
			conn.Close()
		}
	})
	return a
}

// readLoop passes answers to their callers until the connection ends.
func (l *peerClient) readLoop(conn net.Conn) {
	r, maxSize := bufio.NewReader(conn), uint32(maxFrameSize)
	if l.smallResponses {
		maxSize = maxRestrictedFrameSize
	}
	limiter := rate.NewLimiter(restrictedBytesPerSecond, 2*maxRestrictedFrameSize)
	for {
		f, size, err := readFrame(r, maxSize)
		if err != nil || !l.throttle(conn, f, size, limiter) {
			l.dropConn(conn)
			return
		}
		if f.ReverseALPN != "" {
			l.startReverseDial(f.ReverseALPN)
			continue
		}
		l.mu.Lock()
		response := l.waiting[f.ID]
		delete(l.waiting, f.ID)
		l.mu.Unlock()
		if response != nil {
			response <- f
		}
	}
}

// throttle lets one answer for each question pass at once. Other frames wait their turn, 250 ms at most: a stolen witness
// could take all time of a member with them. False: the frame is too long for that, or the connection was dropped.
func (l *peerClient) throttle(conn net.Conn, f frame, size int, limiter *rate.Limiter) bool {
	l.mu.Lock()
	current := l.conn == conn
	owed := current && f.ReverseALPN == "" && l.outstanding > 0
	if owed {
		l.outstanding--
	}
	l.mu.Unlock()
	return owed || current && limiter.WaitN(context.Background(), frameOverhead+size) == nil
}

// dropConn drops a connection and ends the calls on it.
func (l *peerClient) dropConn(conn net.Conn) {
	l.mu.Lock()
	if l.conn == conn {
		l.conn = nil
		for _, response := range l.waiting {
			close(response)
		}
		l.waiting = nil
	}
	l.mu.Unlock()
	conn.Close()
}

func (l *peerClient) close() {
	l.mu.Lock()
	l.closed = true
	conn := l.conn
	l.dials.cancelAll()
	l.mu.Unlock()
	if conn != nil {
		l.dropConn(conn)
	}
	l.wg.Wait()
}

// maxReverseDials bounds the simultaneous calls that a peer has asked for.
const maxReverseDials = 8

// startReverseDial calls the peer because it cannot call this node.
func (l *peerClient) startReverseDial(alpn string) {
	if l.dialReverse == nil {
		return
	}
	if l.reverseDials.Add(1) > maxReverseDials {
		l.reverseDials.Add(-1)
		return
	}
	l.wg.Go(func() {
		defer l.reverseDials.Add(-1)
		l.dialReverse(alpn)
	})
}

// DialFunc connects to a peer.
type DialFunc func(ctx context.Context, peer string) (net.Conn, error)

// Client keeps one connection to each peer, made when first needed. Dial is required.
type Client struct {
	Dial           DialFunc
	DialReverse    func(peer, alpn string) // calls a peer that asked for it; nil: such requests are ignored
	SmallResponses bool                    // all answers are short: a peer cannot make this node keep a long one

	mu     sync.Mutex
	peers  map[string]*peerClient
	closed bool
}

func (l *Client) forPeer(peer string) *peerClient {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.peers == nil {
		l.peers = map[string]*peerClient{}
	}
	if l.peers[peer] == nil {
		l.peers[peer] = &peerClient{closed: l.closed, smallResponses: l.SmallResponses,
			dial: func(ctx context.Context) (net.Conn, error) { return l.Dial(ctx, peer) }}
		if l.DialReverse != nil {
			l.peers[peer].dialReverse = func(alpn string) { l.DialReverse(peer, alpn) }
		}
	}
	return l.peers[peer]
}

// Conn is the current connection to a peer; nil: there is none.
func (l *Client) Conn(peer string) net.Conn {
	client := l.forPeer(peer)
	client.mu.Lock()
	defer client.mu.Unlock()
	return client.conn
}

// Retain ends the connections to all peers but these. A later question makes a new one.
func (l *Client) Retain(peers map[string]bool) {
	var removed []*peerClient
	l.mu.Lock()
	for peer, client := range l.peers {
		if !peers[peer] {
			removed = append(removed, client)
			delete(l.peers, peer)
		}
	}
	l.mu.Unlock()
	for _, client := range removed {
		client.close()
	}
}

// Close ends all calls and connections. Later questions fail.
func (l *Client) Close() {
	l.mu.Lock()
	l.closed = true
	all := maps.Clone(l.peers)
	l.mu.Unlock() // a dial that is waited for may ask for Conn
	for _, client := range all {
		client.close()
	}
}
