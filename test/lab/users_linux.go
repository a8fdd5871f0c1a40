package lab

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/cookiejar"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// UserOptions configures simulated browser users.
type UserOptions struct {
	From    *Node         // the node to connect from; nil for the namespace of this process
	URL     string        // required: a page like that of examples/tomcat-sessions/counter
	Count   int           // number of users; default 50
	Pause   time.Duration // think time between a response and the next request; default 1s
	Timeout time.Duration // for each request; default 30s

	// RepeatsPosts makes the users repeat a request after the reset of a reused connection, as browsers do.
	RepeatsPosts bool
}

// Users simulates people who repeatedly request a page, each with their own cookies and connections. The page
// counts the requests of each session, which reveals lost sessions, stale sessions and requests that were
// executed twice. All requests use POST, which proxies must not retry.
type Users struct {
	opts   UserOptions
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu           sync.Mutex // guards the fields below
	mark         time.Time
	report       UserReport
	lastResponse []time.Time // for each user; equal to mark until the first response
}

// A UserReport summarizes the requests of all users since the last Mark.
type UserReport struct {
	OK, Failed int
	Errors     map[string]int // failed requests by class
	Nodes      map[string]int // successful requests by node
	Lost       int            // sessions whose counter restarted
	Stale      int            // sessions that were missing an acknowledged request
	Repeated   int            // requests that were executed twice
	Slowest    time.Duration  // duration of the slowest request
	Outage     time.Duration  // longest time between two responses to one user, minus the pause
}

func (r UserReport) String() string {
	var b strings.Builder
	fmt.Fprintf(&b,
		"failed %d of %d, longest outage of a user %s, slowest request %s, sessions lost %d, old %d, repeated %d",
		r.Failed, r.OK+r.Failed, r.Outage.Round(time.Millisecond), r.Slowest.Round(time.Millisecond), r.Lost, r.Stale,
		r.Repeated)
	for _, m := range []map[string]int{r.Errors, r.Nodes} {
		for _, k := range slices.Sorted(maps.Keys(m)) {
			fmt.Fprintf(&b, ", %s %d", k, m[k])
		}
	}
	return b.String()
}

// StartUsers starts the simulated users. They run until Close is called.
func StartUsers(o UserOptions) *Users {
	if o.Count == 0 {
		o.Count = 50
	}
	if o.Pause == 0 {
		o.Pause = time.Second
	}
	if o.Timeout == 0 {
		o.Timeout = 30 * time.Second
	}
	ctx, cancel := context.WithCancel(context.Background())
	u := &Users{opts: o, cancel: cancel, lastResponse: make([]time.Time, o.Count)}
	u.Mark()
	for i := range o.Count {
		u.wg.Go(func() { u.browse(ctx, i) })
	}
	return u
}

// Close stops all users. Requests in flight are not counted.
func (u *Users) Close() error {
	u.cancel()
	u.wg.Wait()
	return nil
}

// Mark resets the report.
func (u *Users) Mark() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.report = UserReport{Errors: map[string]int{}, Nodes: map[string]int{}}
	u.mark = time.Now()
	for i := range u.lastResponse {
		u.lastResponse[i] = u.mark
	}
}

// Report returns the results since the last Mark. Outage includes the time that users have been waiting so
// far.
func (u *Users) Report() UserReport {
	u.mu.Lock()
	defer u.mu.Unlock()
	r := u.report
	r.Errors, r.Nodes = maps.Clone(r.Errors), maps.Clone(r.Nodes)
	for _, at := range u.lastResponse {
		r.Outage = max(r.Outage, time.Since(at)-u.opts.Pause)
	}
	return r
}

// Answered reports whether every user has received a response that is both newer than the last Mark and at
// most within old.
func (u *Users) Answered(within time.Duration) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, at := range u.lastResponse {
		if !at.After(u.mark) || time.Since(at) > within {
			return false
		}
	}
	return true
}

// NewBrowser returns an HTTP client with its own cookies and connections. It connects from the node from, or from this
// process's network namespace if from is nil. timeout limits a whole request. connectLimit limits the TCP handshake, unless it is 0.
func NewBrowser(from *Node, timeout, connectLimit time.Duration) *http.Client {
	jar, _ := cookiejar.New(nil) // New cannot fail.
	dial := (&net.Dialer{Timeout: connectLimit}).DialContext
	transport := &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 1,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}} // No trusted CA signs the lab's certificates.
	if from != nil {
		transport.DialContext = func(ctx context.Context, network, address string) (c net.Conn, err error) {
			err = from.Do(func() error {
				c, err = dial(ctx, network, address)
				return err
			})
			return c, err
		}
	}
	return &http.Client{Jar: jar, Timeout: timeout, Transport: transport}
}

// allowRepeat makes net/http repeat a POST as browsers do. The entry is not sent.
func allowRepeat(request *http.Request) { request.Header["Idempotency-Key"] = nil }

// A session is what one user knows about the server's request counter.
type session struct {
	lastCount int // the counter in the latest response; 0 before the first
	failures  int // failed requests since then, each of which the server may have counted
}

// browse sends the requests of one user until ctx is done.
func (u *Users) browse(ctx context.Context, user int) {
	const requestsPerConnection = 5
	browser := NewBrowser(u.opts.From, u.opts.Timeout, 0)
	defer browser.CloseIdleConnections()
	var s session
	// Starting at the user's index keeps the users from reconnecting all at the same time.
	for n := user; ctx.Err() == nil; n++ {
		if n%requestsPerConnection == 0 {
			browser.CloseIdleConnections()
		}
		start := time.Now()
		page, err := fetchCounterPage(ctx, browser, u.opts)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			u.recordFailure(err, time.Since(start))
			s.failures++
		} else {
			u.recordResponse(user, s, page, time.Since(start))
			s = session{lastCount: page.seen}
		}
		select {
		case <-ctx.Done():
		case <-time.After(u.opts.Pause):
		}
	}
}

func (u *Users) recordFailure(err error, latency time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.report.Slowest = max(u.report.Slowest, latency)
	u.report.Failed++
	u.report.Errors[classifyHTTPError(err)]++
}

// recordResponse counts a successful request and checks the page's counter against what the user saw before.
func (u *Users) recordResponse(user int, before session, page counterPage, latency time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.report.Slowest = max(u.report.Slowest, latency)
	u.report.OK++
	u.report.Nodes[page.node]++

	hadSession := before.lastCount > 0
	switch {
	case hadSession && page.seen == 1:
		u.report.Lost++
	case page.seen <= before.lastCount:
		u.report.Stale++
	case hadSession && page.seen > before.lastCount+before.failures+1:
		u.report.Repeated++
	}

	now := time.Now()
	u.report.Outage = max(u.report.Outage, now.Sub(u.lastResponse[user])-u.opts.Pause)
	u.lastResponse[user] = now
}

// counterPage is the parsed response of the session counter.
type counterPage struct {
	node string
	seen int // number of requests in the session, including this one
}

var counterPagePattern = regexp.MustCompile(`(?m)^node=(\S+)\s+seen=(\d+)`)

// StatusError is an HTTP status other than 200.
type StatusError int

func (s StatusError) Error() string { return fmt.Sprintf("status %d", int(s)) }

func fetchCounterPage(ctx context.Context, c *http.Client, o UserOptions) (counterPage, error) {
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, o.URL, nil)
	if err != nil {
		return counterPage{}, err
	}
	if o.RepeatsPosts {
		allowRepeat(q)
	}
	r, err := c.Do(q)
	if err != nil {
		return counterPage{}, err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(io.LimitReader(r.Body, 4096))
	switch {
	case err != nil:
		return counterPage{}, err
	case r.StatusCode != http.StatusOK:
		return counterPage{}, StatusError(r.StatusCode)
	}
	m := counterPagePattern.FindSubmatch(body)
	if m == nil {
		return counterPage{}, errors.New("unexpected page")
	}
	seen, err := strconv.Atoi(string(m[2]))
	return counterPage{string(m[1]), seen}, err
}

// classifyHTTPError maps an error to a class without addresses or ports, by which reports count failures.
func classifyHTTPError(err error) string {
	var status StatusError
	var timeout net.Error
	switch {
	case errors.As(err, &status):
		return status.Error()
	case errors.As(err, &timeout) && timeout.Timeout():
		return "timeout"
	}
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err.Error()
}
