package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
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
	if c.poll, err = newPoller(o.Interval); err != nil {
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
	var last ClientReport
	for {
		select {
		case <-ctx.Done():
			return fmt.Errorf("waiting for a period without failed requests (last attempt: %s): %w", last, ctx.Err())
		case <-time.After(10 * time.Millisecond):
		}
		if time.Since(since) < duration || !c.IsSettled(since.Add(duration)) {
			continue
		}
		r, err := c.Report(since)
		if err != nil {
			return err
		}
		if r.Failed == 0 && r.OK > 0 {
			return nil
		}
		last = r
		since = time.Now()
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
		nodeMatches := node == "" || node == r.Node
		if r.Err == "" && r.Start.After(since) && nodeMatches {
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

// A pendingRequest is a request in flight.
type pendingRequest struct {
	fd       int
	start    time.Time
	sent     bool
	done     bool
	response []byte // the first maxResponseBytes bytes received
	size     int    // the total number of bytes received
}

// maxResponseBytes limits how much of a response is kept. The status line, the headers and the node name are
// near its start.
const maxResponseBytes = 4096

func (c *Client) loop() {
	c.nextRequestAt = time.Now()
	for {
		ready, tick, stop := c.poll.wait()
		if stop {
			c.closeAll()
			return
		}
		now := time.Now()
		for _, e := range ready {
			if req := c.byFD[int(e.Fd)]; req != nil {
				c.handleEvents(req, e.Events, now)
			}
		}
		if tick {
			c.expireRequests(now)
			c.startDueRequests(now)
			c.publishProgress()
		}
	}
}

// startDueRequests normally starts one request per tick. If the thread was delayed, it catches up with a limited
// burst and skips the rest.
func (c *Client) startDueRequests(now time.Time) {
	const maxBurst = 10
	for started := 0; !c.nextRequestAt.After(now); started++ {
		if started == maxBurst {
			c.nextRequestAt = now.Add(c.opts.Interval)
			return
		}
		c.startRequest(now)
		c.nextRequestAt = c.nextRequestAt.Add(c.opts.Interval)
	}
}

// publishProgress updates the fields that IsSettled reads.
func (c *Client) publishProgress() {
	for len(c.pending) > 0 && c.pending[0].done {
		c.pending = c.pending[1:]
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inFlight = len(c.byFD)
	c.oldestStart = time.Time{}
	if len(c.pending) > 0 {
		c.oldestStart = c.pending[0].start
	}
}

func (c *Client) startRequest(now time.Time) {
	req := &pendingRequest{start: now, fd: -1}
	fd, err := unix.Socket(c.family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		c.mu.Lock()
		c.err = fmt.Errorf("opening a client socket: %w", err)
		c.mu.Unlock()
		return
	}
	req.fd = fd
	if err := unix.Connect(fd, c.target); err != nil && err != unix.EINPROGRESS {
		c.finishRequest(req, now, classifySocketError(err))
		return
	}
	if err := c.poll.add(fd, unix.EPOLLOUT|unix.EPOLLIN|unix.EPOLLRDHUP); err != nil {
		c.finishRequest(req, now, classifySocketError(err))
		return
	}
	c.byFD[fd] = req
	c.pending = append(c.pending, req)
}

// expireRequests fails the requests that have timed out. All requests have the same timeout, so it stops at
// the first one that has time left.
func (c *Client) expireRequests(now time.Time) {
	for _, req := range c.pending {
		if now.Sub(req.start) < c.opts.Timeout {
			return
		}
		if !req.done {
			c.finishRequest(req, now, "timeout")
		}
	}
}

func (c *Client) handleEvents(req *pendingRequest, events uint32, now time.Time) {
	if req.sent {
		c.readResponse(req, now)
	} else {
		c.sendRequest(req, events, now)
	}
}

// sendRequest writes the HTTP request once the nonblocking connect has succeeded.
func (c *Client) sendRequest(req *pendingRequest, events uint32, now time.Time) {
	if code, err := unix.GetsockoptInt(req.fd, unix.SOL_SOCKET, unix.SO_ERROR); err != nil || code != 0 {
		c.finishRequest(req, now, classifySocketError(errors.Join(err, unix.Errno(code))))
		return
	}
	if events&unix.EPOLLOUT == 0 {
		return
	}
	if _, err := unix.Write(req.fd, c.payload); err != nil {
		c.finishRequest(req, now, classifySocketError(err))
		return
	}
	req.sent = true
	if err := c.poll.modify(req.fd, unix.EPOLLIN|unix.EPOLLRDHUP); err != nil {
		c.finishRequest(req, now, classifySocketError(err))
	}
}

// readResponse reads the available data and finishes the request if the response is complete.
func (c *Client) readResponse(req *pendingRequest, now time.Time) {
	for {
		n, err := unix.Read(req.fd, c.readBuf[:])
		if err == unix.EAGAIN {
			return
		}
		if err != nil {
			c.finishRequest(req, now, classifySocketError(err))
			return
		}
		req.response = append(req.response, c.readBuf[:min(n, maxResponseBytes-len(req.response))]...)
		req.size += n
		if done, errClass := req.checkResponse(n == 0); done {
			c.finishRequest(req, now, errClass)
			return
		}
	}
}

// checkResponse reports whether the data received so far finishes the request. If so, errClass is the value
// for Request.Err.
func (req *pendingRequest) checkResponse(eof bool) (done bool, errClass string) {
	head, body, ok := bytes.Cut(req.response, []byte("\r\n\r\n"))
	if !ok {
		return eof || len(req.response) == maxResponseBytes, "closed"
	}
	status, length := parseHead(head)
	discarded := req.size - len(req.response)
	if length >= 0 && len(body)+discarded < length {
		return eof, "closed"
	}
	if length < 0 && !eof {
		return false, ""
	}
	if status < 200 || status > 399 {
		return true, "status " + strconv.Itoa(status)
	}
	return true, ""
}

// parseHead returns the status code and the Content-Length of an HTTP response. status is 0 if the status
// line is invalid, and length is -1 if the header is missing.
func parseHead(head []byte) (status, length int) {
	length = -1
	for i, line := range bytes.Split(head, []byte("\r\n")) {
		if i == 0 {
			if f := bytes.Fields(line); len(f) >= 2 && bytes.HasPrefix(f[0], []byte("HTTP/1.")) {
				status, _ = strconv.Atoi(string(f[1]))
			}
			continue
		}
		if name, value, ok := bytes.Cut(line, []byte(":")); ok && bytes.EqualFold(name, []byte("Content-Length")) {
			if n, err := strconv.Atoi(string(bytes.TrimSpace(value))); err == nil && n >= 0 {
				length = n
			}
		}
	}
	return status, length
}

// parseNodeName returns NAME from "node=NAME" in a response, or nil if there is none.
func parseNodeName(response []byte) []byte {
	_, rest, ok := bytes.Cut(response, []byte("node="))
	if !ok {
		return nil
	}
	end := bytes.IndexFunc(rest, func(r rune) bool {
		isLetter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
		return !isLetter && !strings.ContainsRune("0123456789-_.", r)
	})
	if end >= 0 {
		rest = rest[:end]
	}
	return rest
}

// classifySocketError maps an error to a short class by which reports count failures.
func classifySocketError(err error) string {
	switch {
	case errors.Is(err, unix.ECONNREFUSED):
		return "refused"
	case errors.Is(err, unix.ECONNRESET), errors.Is(err, unix.EPIPE):
		return "reset"
	case errors.Is(err, unix.EHOSTUNREACH), errors.Is(err, unix.ENETUNREACH):
		return "unreachable"
	case errors.Is(err, unix.ETIMEDOUT):
		return "timeout"
	}
	return err.Error()
}

// finishRequest closes the connection and records the result. errClass is "" for a success.
func (c *Client) finishRequest(req *pendingRequest, now time.Time, errClass string) {
	req.done = true
	delete(c.byFD, req.fd)
	unix.Close(req.fd) // This also removes the socket from epoll.
	r := Request{Start: req.start, End: now, Err: errClass}
	if errClass == "" {
		r.Node = c.internName(parseNodeName(req.response))
	}
	req.response = nil
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.requests) >= maxRequests {
		c.requests = append(c.requests[:0], c.requests[maxRequests/2:]...)
	}
	c.requests = append(c.requests, r)
}

func (c *Client) closeAll() {
	for fd := range c.byFD {
		unix.Close(fd)
	}
	c.byFD = nil
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inFlight = 0
}

// internName converts a node name to a string without allocating for each response. It returns "" for new names
// once it has seen too many.
func (c *Client) internName(name []byte) string {
	const maxNames = 1000
	interned, known := c.internedNames[string(name)]
	if !known && len(c.internedNames) < maxNames {
		interned = string(name)
		c.internedNames[interned] = interned
	}
	return interned
}

// A ClientReport summarizes the requests of an interval.
type ClientReport struct {
	To         time.Time
	OK, Failed int            // excludes requests in flight, see Client.IsSettled
	Errors     map[string]int // failed requests by class
	Nodes      map[string]int // successful requests by node

	// Gap is the longest time between consecutive successful requests, including gaps that extend to either
	// end of the interval. If the interval contains one fault, Gap is the downtime that it caused.
	Gap      time.Duration
	P99, Max time.Duration // latency of successful requests
}

// String returns a one-line summary.
func (r ClientReport) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "gap %s, failed %d of %d", r.Gap.Round(100*time.Microsecond), r.Failed, r.OK+r.Failed)
	for _, k := range slices.Sorted(maps.Keys(r.Errors)) {
		fmt.Fprintf(&b, ", %s %d", k, r.Errors[k])
	}
	for _, k := range slices.Sorted(maps.Keys(r.Nodes)) {
		fmt.Fprintf(&b, ", %s answered %d", k, r.Nodes[k])
	}
	fmt.Fprintf(&b, ", p99 %s", r.P99.Round(10*time.Microsecond))
	return b.String()
}

// summarizeRequests builds a report from requests, which must be sorted by End. lastSuccess is the end of the
// last successful request before since, or zero if there was none.
func summarizeRequests(requests []Request, lastSuccess, since, now time.Time) ClientReport {
	r := ClientReport{To: now, Errors: map[string]int{}, Nodes: map[string]int{}}
	if lastSuccess.IsZero() {
		lastSuccess = since
	}
	var latencies []time.Duration
	for _, req := range requests {
		if req.Err != "" {
			r.Failed++
			r.Errors[req.Err]++
			continue
		}
		r.Gap = max(r.Gap, req.End.Sub(lastSuccess))
		lastSuccess = req.End
		r.OK++
		r.Nodes[req.Node]++
		latencies = append(latencies, req.End.Sub(req.Start))
	}
	r.Gap = max(r.Gap, now.Sub(lastSuccess))
	if n := len(latencies); n > 0 {
		slices.Sort(latencies)
		r.P99 = latencies[n*99/100]
		r.Max = latencies[n-1]
	}
	return r
}
