package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// ClientOptions configures a Client.
type ClientOptions struct {
	Target   netip.AddrPort // required
	Interval time.Duration  // time between new connections; default 5ms
	Timeout  time.Duration  // for each connection; default 1s
}

// A Request is the result of one finished request.
type Request struct {
	Start, End time.Time
	Err        string // "" on success, or a class: refused, reset, unreachable, timeout, closed, status NNN
	Node       string // the value of "node=" in the response
}

// maxRequests limits the results that a Client keeps. It covers 100 minutes at the default interval. When the
// limit is reached, the older half is dropped.
const maxRequests = 1_200_000

// A Client measures downtime. It sends HTTP requests at a fixed rate, each on a new connection, and records
// the results.
//
// It runs on one thread with nonblocking sockets, so that goroutine scheduling does not distort the
// measurement, and uses about 2% of a core. Its network namespace gives it its own neighbor cache.
type Client struct {
	opts      ClientOptions
	poll      *poller
	done      chan struct{}
	closeOnce sync.Once

	// Only the client's thread uses these fields.
	target        unix.Sockaddr
	family        int
	payload       []byte
	byFD          map[int]*pendingRequest
	pending       []*pendingRequest // oldest first; may still contain finished requests
	nextRequestAt time.Time
	readBuf       [4096]byte
	internedNames map[string]string // lets all results share one string per node

	mu          sync.Mutex // guards the fields below
	requests    []Request  // sorted by End
	inFlight    int
	oldestStart time.Time // start of the oldest request in flight
	mark        time.Time
	err         error // a failure of the client itself
}

// StartClient starts a Client in the lab's client namespace. It runs until the Client or the lab is closed.
func (l *Lab) StartClient(o ClientOptions) (*Client, error) {
	if l.client == nil {
		return nil, errors.New("starting a client: the lab was made without Options.Client")
	}
	c, err := StartClientIn(l.client.NetNS(), o)
	if err == nil {
		l.onClose(c.Close)
	}
	return c, err
}

// StartClientIn starts a Client in the network namespace whose file is netns. The caller must close the
// Client.
func StartClientIn(netns string, o ClientOptions) (*Client, error) {
	if !o.Target.IsValid() {
		return nil, errors.New("starting a client: no target given")
	}
	if o.Interval == 0 {
		o.Interval = 5 * time.Millisecond
	}
	if o.Timeout == 0 {
		o.Timeout = time.Second
	}
	c := &Client{opts: o, done: make(chan struct{}), byFD: map[int]*pendingRequest{}, internedNames: map[string]string{}}
	c.payload = []byte("GET / HTTP/1.1\r\nHost: " + o.Target.String() + "\r\nConnection: close\r\n\r\n")
	if a := o.Target.Addr(); a.Is4() {
		c.family, c.target = unix.AF_INET, &unix.SockaddrInet4{Port: int(o.Target.Port()), Addr: a.As4()}
	} else {
		c.family, c.target = unix.AF_INET6, &unix.SockaddrInet6{Port: int(o.Target.Port()), Addr: a.As16()}
	}
	ns, err := os.Open(netns)
	if err != nil {
		return nil, fmt.Errorf("starting a client: %w", err)
	}
	if c.poll, err = newPoller(unix.NsecToTimespec(int64(o.Interval))); err != nil {
		ns.Close()
		return nil, fmt.Errorf("starting a client: %w", err)
	}
	entered := make(chan error, 1)
	onInstrumentThread(func() {
		defer close(c.done)
		err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET)
		ns.Close()
		entered <- err
		if err == nil {
			c.loop()
		}
		c.poll.close()
	})
	if err := <-entered; err != nil {
		return nil, fmt.Errorf("entering the client's network namespace: %w", err)
	}
	return c, nil
}

// Close stops the client and discards the requests in flight. Report can still be called afterward.
func (c *Client) Close() error {
	c.closeOnce.Do(func() {
		c.poll.stop()
		<-c.done
	})
	return nil
}

// Mark records and returns the current time. Call it just before injecting a fault.
func (c *Client) Mark() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mark = time.Now()
	return c.mark
}

// Marked returns the time of the last call to Mark.
func (c *Client) Marked() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mark
}

// IsSettled reports whether all requests started before the given time have finished, so that Report includes
// them.
func (c *Client) IsSettled(at time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.inFlight == 0 || c.oldestStart.After(at)
}

// WaitSteady waits for a period of the given duration, starting at since or later, in which all requests
// succeeded. It returns an error if ctx is done first or the client itself fails.
func (c *Client) WaitSteady(ctx context.Context, since time.Time, duration time.Duration) error {
	for last := (ClientReport{}); ; {
		select {
		case <-ctx.Done():
			return fmt.Errorf("clients are not answered steadily: %s: %w", last, ctx.Err())
		case <-time.After(10 * time.Millisecond):
		}
		if time.Since(since) < duration || !c.IsSettled(since.Add(duration)) {
			continue
		}
		r, err := c.Report(since)
		if err != nil || r.Failed == 0 && r.OK > 0 {
			return err
		}
		since, last = time.Now(), r
	}
}

// AnsweredBy reports whether node answered a request that started after since. An empty name matches any
// node.
func (c *Client) AnsweredBy(node string, since time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range slices.Backward(c.requests) {
		if r.End.Before(since) {
			return false
		}
		if r.Err == "" && r.Start.After(since) && (node == "" || node == r.Node) {
			return true
		}
	}
	return false
}

// Requests returns the requests that finished at or after since.
func (c *Client) Requests(since time.Time) []Request {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.requests[c.indexSinceLocked(since):])
}

// indexSinceLocked returns the index of the first request that finished at or after since.
func (c *Client) indexSinceLocked(since time.Time) int {
	i, _ := slices.BinarySearchFunc(c.requests, since, func(r Request, t time.Time) int { return r.End.Compare(t) })
	return i
}

// Report summarizes the requests that finished at or after since. An error means that the client itself
// failed, for example because it ran out of file descriptors, and that the report is invalid.
func (c *Client) Report(since time.Time) (ClientReport, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	// An outage that is in progress at since began with the last successful request before it.
	last := time.Time{}
	first := c.indexSinceLocked(since)
	for i := first - 1; i >= 0; i-- {
		if c.requests[i].Err == "" {
			last = c.requests[i].End
			break
		}
	}
	return summarizeRequests(c.requests[first:], last, since, now), c.err
}
