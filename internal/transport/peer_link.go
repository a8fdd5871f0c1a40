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

// ErrLinkDown ends the calls in flight when their connection breaks.
var ErrLinkDown = errors.New("connection to the peer broke")

// link is one connection to a peer, made when first needed and again after a fault. A call without an answer in
// time closes it, so that the next one tries the peer's other addresses.
type link struct {
	dial func(ctx context.Context) (net.Conn, error) // required
	back func(alpn string)                           // calls the peer, which asked for it; nil: such requests are ignored

	small bool // as Links.Small

	mu      sync.Mutex
	dials   dials
	conn    net.Conn
	next    uint64
	waiting map[uint64]chan frame
	owed    int // answers that conn has yet to bring, also those that nobody waits for any more
	readers sync.WaitGroup
	calls   atomic.Int32 // that the peer has asked for, in progress
	closed  bool
}

// call sends a question and waits for its answer, at most for limit.
func (l *link) call(ctx context.Context, f frame, limit time.Duration) (frame, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := l.connect(ctx)
	if err != nil {
		return frame{}, err
	}
	sent := time.Now()
	answer := make(chan frame, 1)
	l.mu.Lock()
	if l.conn != conn {
		l.mu.Unlock()
		return frame{}, ErrLinkDown
	}
	l.next++
	l.owed++
	f.ID = l.next
	l.waiting[f.ID] = answer
	conn.SetWriteDeadline(sent.Add(limit))
	err = writeFrame(conn, f)
	l.mu.Unlock()
	if err != nil {
		l.broke(conn)
		return frame{}, err
	}
	select {
	case a, ok := <-answer:
		if !ok {
			return frame{}, ErrLinkDown
		}
		if a.Refused != "" {
			return a, Refusal{a.Refused}
		}
		return a, nil
	case <-ctx.Done():
		l.mu.Lock()
		delete(l.waiting, f.ID)
		l.mu.Unlock()
		// a question that has spent its time waiting for the connection says nothing about it
		//safeguard:new-connection-dropped
		if errors.Is(ctx.Err(), context.DeadlineExceeded) && time.Since(sent) >= limit/2 {
			l.broke(conn)
		}
		return frame{}, ctx.Err()
	}
}

// A dial does not end with the question that has begun it: a distant peer, or one behind a third node, needs longer
// than a heartbeat waits. Dials overlap, because the kernel repeats a lost first packet only after a second.
const (
	dialTime  = time.Second
	dialAgain = 50 * time.Millisecond
)

// dials are those under way. The first one that succeeds ends the others.
type dials struct {
	ctx    context.Context // nil: none was begun since
	cancel context.CancelFunc
	newest *attempt // nil: it has ended
}

func (d *dials) end() {
	if d.ctx != nil {
		d.cancel()
	}
	*d = dials{}
}

// attempt is one dial.
type attempt struct {
	begun time.Time
	done  chan struct{}
	err   error // once it is done
}

// connect waits for the connection. It makes one attempt of its own, unless another one has just begun and succeeds.
func (l *link) connect(ctx context.Context) (net.Conn, error) {
	for own := (*attempt)(nil); ctx.Err() == nil; {
		l.mu.Lock()
		conn, closed, a, tried := l.conn, l.closed, l.dials.newest, own != nil
		if conn == nil && !closed && !tried && (a == nil || time.Since(a.begun) >= dialAgain) {
			own = l.begin()
			a = own
		}
		l.mu.Unlock()
		switch {
		case closed:
			return nil, net.ErrClosed
		case conn != nil:
			return conn, nil
		case tried:
			return nil, cmp.Or(own.err, ErrLinkDown)
		}
		select {
		case <-ctx.Done():
		case <-a.done:
		}
	}
	return nil, ctx.Err()
}

// begin dials in the background. The caller holds mu.
func (l *link) begin() *attempt {
	if l.dials.ctx == nil {
		l.dials.ctx, l.dials.cancel = context.WithCancel(context.Background())
	}
	ctx, cancel := context.WithTimeout(l.dials.ctx, dialTime)
	a := &attempt{begun: time.Now(), done: make(chan struct{})}
	l.dials.newest = a
	l.readers.Go(func() {
		defer close(a.done)
		defer cancel()
		conn, err := l.dial(ctx)
		l.mu.Lock()
		if a.err = err; l.dials.newest == a {
			l.dials.newest = nil
		}
		first := err == nil && !l.closed && l.conn == nil
		if first {
			l.dials.end()
			l.conn, l.waiting, l.owed = conn, map[uint64]chan frame{}, 0
			l.readers.Go(func() { l.read(conn) })
		}
		l.mu.Unlock()
		if err == nil && !first {
			conn.Close()
		}
	})
	return a
}

// read passes answers to their callers until the connection ends.
func (l *link) read(conn net.Conn) {
	r, most := bufio.NewReader(conn), uint32(maxFrame)
	if l.small {
		most = maxSmall
	}
	pace := rate.NewLimiter(smallPace, 2*maxSmall)
	for {
		f, size, err := readFrame(r, most)
		if err != nil || !l.admits(conn, f, size, pace) {
			l.broke(conn)
			return
		}
		if f.Call != "" {
			l.asked(f.Call)
			continue
		}
		l.mu.Lock()
		answer := l.waiting[f.ID]
		delete(l.waiting, f.ID)
		l.mu.Unlock()
		if answer != nil {
			answer <- f
		}
	}
}

// admits lets one answer for each question pass at once. Other frames wait their turn, 250 ms at most: a stolen witness
// could take all time of a member with them. False: the frame is too long for that, or the connection was dropped.
func (l *link) admits(conn net.Conn, f frame, size int, pace *rate.Limiter) bool {
	l.mu.Lock()
	current := l.conn == conn
	owed := current && f.Call == "" && l.owed > 0
	if owed {
		l.owed--
	}
	l.mu.Unlock()
	return owed || current && pace.WaitN(context.Background(), smallCost+size) == nil
}

// broke drops a connection and ends the calls on it.
func (l *link) broke(conn net.Conn) {
	l.mu.Lock()
	if l.conn == conn {
		l.conn = nil
		for _, answer := range l.waiting {
			close(answer)
		}
		l.waiting = nil
	}
	l.mu.Unlock()
	conn.Close()
}

func (l *link) close() {
	l.mu.Lock()
	l.closed = true
	conn := l.conn
	l.dials.end()
	l.mu.Unlock()
	if conn != nil {
		l.broke(conn)
	}
	l.readers.Wait()
}

// maxCalls bounds the simultaneous calls that a peer has asked for.
const maxCalls = 8

// asked calls the peer because it cannot call this node.
func (l *link) asked(alpn string) {
	if l.back == nil {
		return
	}
	if l.calls.Add(1) > maxCalls {
		l.calls.Add(-1)
		return
	}
	l.readers.Go(func() {
		defer l.calls.Add(-1)
		l.back(alpn)
	})
}

// Dial connects to a peer.
type Dial func(ctx context.Context, peer string) (net.Conn, error)

// Links keeps one connection to each peer, made when first needed. Dial is required.
type Links struct {
	Dial  Dial
	Back  func(peer, alpn string) // calls a peer that asked for it; nil: such requests are ignored
	Small bool                    // all answers are short: a peer cannot make this node keep a long one

	mu     sync.Mutex
	all    map[string]*link
	closed bool
}

func (l *Links) to(peer string) *link {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = map[string]*link{}
	}
	if l.all[peer] == nil {
		l.all[peer] = &link{closed: l.closed, small: l.Small,
			dial: func(ctx context.Context) (net.Conn, error) { return l.Dial(ctx, peer) }}
		if l.Back != nil {
			l.all[peer].back = func(alpn string) { l.Back(peer, alpn) }
		}
	}
	return l.all[peer]
}

// Conn is the current connection to a peer; nil: there is none.
func (l *Links) Conn(peer string) net.Conn {
	one := l.to(peer)
	one.mu.Lock()
	defer one.mu.Unlock()
	return one.conn
}

// Keep ends the connections to all peers but these. A later question makes a new one.
func (l *Links) Keep(peers map[string]bool) {
	var gone []*link
	l.mu.Lock()
	for peer, one := range l.all {
		if !peers[peer] {
			gone = append(gone, one)
			delete(l.all, peer)
		}
	}
	l.mu.Unlock()
	for _, one := range gone {
		one.close()
	}
}

// Close ends all calls and connections. Later questions fail.
func (l *Links) Close() {
	l.mu.Lock()
	l.closed = true
	all := maps.Clone(l.all)
	l.mu.Unlock() // a dial that is waited for may ask for Conn
	for _, one := range all {
		one.close()
	}
}
