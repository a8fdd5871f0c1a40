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

// ErrConnectionLost is returned by calls that were in flight when their connection broke.
var ErrConnectionLost = errors.New("the connection to the peer was lost")

// peerClient multiplexes calls over one connection to a peer, which it opens on demand. A call that times out
// closes the connection, so that the next call can try the peer's other addresses.
type peerClient struct {
	dial        func(ctx context.Context) (net.Conn, error)
	dialReverse func(alpn string) // may be nil; see Client.DialReverse

	smallResponses bool // see Client.SmallResponses

	mu           sync.Mutex
	dials        dialGroup
	conn         net.Conn
	lastID       uint64
	waiting      map[uint64]chan frame
	outstanding  int // responses still expected on conn, including those of abandoned calls
	wg           sync.WaitGroup
	reverseDials atomic.Int32 // number in progress
	closed       bool
}

// call sends a request and waits up to timeout for the response.
func (c *peerClient) call(ctx context.Context, f frame, timeout time.Duration) (frame, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := c.connect(ctx)
	if err != nil {
		return frame{}, err
	}
	sent := time.Now()
	response := make(chan frame, 1)
	c.mu.Lock()
	if c.conn != conn {
		c.mu.Unlock()
		return frame{}, ErrConnectionLost
	}
	c.lastID++
	c.outstanding++
	f.ID = c.lastID
	c.waiting[f.ID] = response
	conn.SetWriteDeadline(sent.Add(timeout))
	err = writeFrame(conn, f)
	c.mu.Unlock()
	if err != nil {
		c.dropConn(conn)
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
		c.mu.Lock()
		delete(c.waiting, f.ID)
		c.mu.Unlock()
		// A call that spent most of its time waiting for the dial is no evidence that the new connection is
		// dead.
		//safeguard:new-connection-dropped
		if errors.Is(ctx.Err(), context.DeadlineExceeded) && time.Since(sent) >= timeout/2 {
			c.dropConn(conn)
		}
		return frame{}, ctx.Err()
	}
}

// A dial outlives the call that started it, because connecting to a distant or relayed peer takes longer than
// a heartbeat waits. Dials overlap, because the kernel retransmits a lost SYN only after a second.
const (
	rpcDialTimeout = time.Second
	redialInterval = 50 * time.Millisecond
)

// dialGroup holds the dials in progress. The first that succeeds cancels the others.
type dialGroup struct {
	ctx    context.Context // nil before the first dial and after cancelAll
	cancel context.CancelFunc
	latest *dialAttempt // nil once that dial has finished
}

func (d *dialGroup) cancelAll() {
	if d.ctx != nil {
		d.cancel()
	}
	*d = dialGroup{}
}

type dialAttempt struct {
	started time.Time
	done    chan struct{}
	err     error // valid once done is closed
}

// connect returns the current connection or establishes one. If another call has just started a dial, connect
// waits for that dial first. It fails when a dial that it started itself has failed.
func (c *peerClient) connect(ctx context.Context) (net.Conn, error) {
	var ownDial *dialAttempt
	for ctx.Err() == nil {
		c.mu.Lock()
		switch {
		case c.closed:
			c.mu.Unlock()
			return nil, net.ErrClosed
		case c.conn != nil:
			conn := c.conn
			c.mu.Unlock()
			return conn, nil
		case ownDial != nil:
			c.mu.Unlock()
			return nil, cmp.Or(ownDial.err, ErrConnectionLost)
		}
		attempt := c.dials.latest
		if attempt == nil || time.Since(attempt.started) >= redialInterval {
			ownDial = c.startDial()
			attempt = ownDial
		}
		c.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-attempt.done:
		}
	}
	return nil, ctx.Err()
}

// startDial dials in the background. The caller must hold c.mu.
func (c *peerClient) startDial() *dialAttempt {
	if c.dials.ctx == nil {
		c.dials.ctx, c.dials.cancel = context.WithCancel(context.Background())
	}
	ctx, cancel := context.WithTimeout(c.dials.ctx, rpcDialTimeout)
	a := &dialAttempt{started: time.Now(), done: make(chan struct{})}
	c.dials.latest = a
	c.wg.Go(func() {
		defer close(a.done)
		defer cancel()
		conn, err := c.dial(ctx)
		c.mu.Lock()
		a.err = err
		if c.dials.latest == a {
			c.dials.latest = nil
		}
		first := err == nil && !c.closed && c.conn == nil
		if first {
			c.dials.cancelAll()
			c.conn = conn
			c.waiting = map[uint64]chan frame{}
			c.outstanding = 0
			c.wg.Go(func() { c.readLoop(conn) })
		}
		c.mu.Unlock()
		if err == nil && !first {
			conn.Close()
		}
	})
	return a
}

// readLoop passes responses to the waiting calls until the connection fails.
func (c *peerClient) readLoop(conn net.Conn) {
	r := bufio.NewReader(conn)
	maxSize := uint32(maxFrameSize)
	if c.smallResponses {
		maxSize = maxRestrictedFrameSize
	}
	limiter := rate.NewLimiter(restrictedBytesPerSecond, 2*maxRestrictedFrameSize)
	for {
		f, size, err := readFrame(r, maxSize)
		if err == nil {
			err = c.throttle(conn, f, size, limiter)
		}
		if err != nil {
			c.dropConn(conn)
			return
		}
		if f.ReverseALPN != "" {
			c.startReverseDial(f.ReverseALPN)
			continue
		}
		c.mu.Lock()
		response := c.waiting[f.ID]
		delete(c.waiting, f.ID)
		c.mu.Unlock()
		if response != nil {
			response <- f
		}
	}
}

// throttle delays unsolicited frames by up to 250 ms each, so that a compromised witness cannot use them to
// consume a member's CPU time. One response per request passes immediately. It returns an error if the frame
// exceeds the limiter's burst or conn has been dropped.
func (c *peerClient) throttle(conn net.Conn, f frame, size int, limiter *rate.Limiter) error {
	c.mu.Lock()
	current := c.conn == conn
	solicited := current && f.ReverseALPN == "" && c.outstanding > 0
	if solicited {
		c.outstanding--
	}
	c.mu.Unlock()
	if !current {
		return ErrConnectionLost
	}
	if solicited {
		return nil
	}
	return limiter.WaitN(context.Background(), frameOverhead+size)
}

// dropConn closes conn and fails the calls that are waiting on it.
func (c *peerClient) dropConn(conn net.Conn) {
	c.mu.Lock()
	if c.conn == conn {
		c.conn = nil
		for _, response := range c.waiting {
			close(response)
		}
		c.waiting = nil
	}
	c.mu.Unlock()
	conn.Close()
}

func (c *peerClient) close() {
	c.mu.Lock()
	c.closed = true
	conn := c.conn
	c.dials.cancelAll()
	c.mu.Unlock()
	if conn != nil {
		c.dropConn(conn)
	}
	c.wg.Wait()
}

// maxReverseDials limits the concurrent reverse dials that one peer can request.
const maxReverseDials = 8

// startReverseDial handles the peer's request for a reverse connection in the background.
func (c *peerClient) startReverseDial(alpn string) {
	if c.dialReverse == nil {
		return
	}
	if c.reverseDials.Add(1) > maxReverseDials {
		c.reverseDials.Add(-1)
		return
	}
	c.wg.Go(func() {
		defer c.reverseDials.Add(-1)
		c.dialReverse(alpn)
	})
}

// DialFunc connects to a peer.
type DialFunc func(ctx context.Context, peer string) (net.Conn, error)

// Client is the RPC client that Call uses. It keeps one connection to each peer, opened on demand. Only Dial
// is required.
type Client struct {
	Dial           DialFunc
	DialReverse    func(peer, alpn string) // opens a reverse connection at a peer's request; nil ignores such requests
	SmallResponses bool                    // limits responses to 64 KiB, so that a peer cannot tie up much memory

	mu     sync.Mutex
	peers  map[string]*peerClient
	closed bool
}

func (c *Client) forPeer(peer string) *peerClient {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.peers == nil {
		c.peers = map[string]*peerClient{}
	}
	if c.peers[peer] == nil {
		c.peers[peer] = &peerClient{closed: c.closed, smallResponses: c.SmallResponses,
			dial: func(ctx context.Context) (net.Conn, error) { return c.Dial(ctx, peer) }}
		if c.DialReverse != nil {
			c.peers[peer].dialReverse = func(alpn string) { c.DialReverse(peer, alpn) }
		}
	}
	return c.peers[peer]
}

// Conn returns the current connection to a peer, or nil if there is none.
func (c *Client) Conn(peer string) net.Conn {
	client := c.forPeer(peer)
	client.mu.Lock()
	defer client.mu.Unlock()
	return client.conn
}

// Retain closes the connections to all peers except the given ones. A later call reconnects.
func (c *Client) Retain(peers map[string]bool) {
	var removed []*peerClient
	c.mu.Lock()
	for peer, client := range c.peers {
		if !peers[peer] {
			removed = append(removed, client)
			delete(c.peers, peer)
		}
	}
	c.mu.Unlock()
	for _, client := range removed {
		client.close()
	}
}

// Close closes all connections. Pending and later calls fail.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	all := maps.Clone(c.peers)
	c.mu.Unlock() // Closing waits for dials, which may call Conn.
	for _, client := range all {
		client.close()
	}
}
