package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
)

const (
	pollInterval      = 400 * time.Millisecond
	keepAliveInterval = 2 * time.Second  // lets a page detect that it has lost its node
	writeTimeout      = 10 * time.Second // drops a browser that has stopped reading

	handoverInterval = handoverTTL / 4
)

// streamStatus sends server-sent events until the client disconnects or its session ends: the status whenever
// it changes, empty keep-alive messages in between, and periodically a fresh handover token.
func (c *Console) streamStatus(w http.ResponseWriter, r *http.Request) {
	rc := http.NewResponseController(w)
	w.Header().Set("Content-Type", "text/event-stream")
	_ = rc.SetReadDeadline(time.Time{}) // The stream outlasts the server's read timeout.

	first, _ := c.authenticateSession(r) // The loop below handles an invalid session.
	// A laptop that wakes up in another network has left its old streams open.
	from, _, _ := net.SplitHostPort(r.RemoteAddr)
	who, browser := api.CallerName(r.Context()), first.KeyDigest+" "+from
	if !c.acquireStream(who, browser) {
		fmt.Fprint(w, "event: over\ndata: busy\n\n")
		return
	}
	defer c.releaseStream(who, browser)
	last := ""
	var sentAt, handoverAt time.Time
	for {
		p, err := c.authenticateSession(r)
		if err != nil { // The person signed out or was removed, or the session expired.
			var reason string
			if first.User != "" && c.tokens.currentRole(first) == "" {
				reason = "credentials"
			}
			fmt.Fprintf(w, "event: over\ndata: %s\n\n", reason)
			return
		}
		if time.Since(handoverAt) >= handoverInterval {
			fmt.Fprintf(w, "event: handover\ndata: %s\n\n", c.issueHandover(p))
			handoverAt = time.Now()
		}
		text := last
		if st, err := c.cachedStatus(r.Context()); err == nil {
			text = c.encodePageState(st, p, browserTimeFormat(r))
		}
		if text != last || time.Since(sentAt) >= keepAliveInterval {
			data := ""
			if text != last {
				data = text
			}
			_ = rc.SetWriteDeadline(time.Now().Add(writeTimeout))
			if _, err := fmt.Fprintf(w, "data: %s\n\n", data); err != nil {
				return
			}
			if err := rc.Flush(); err != nil {
				return
			}
			last, sentAt = text, time.Now()
		}
		if !clock.Sleep(r.Context(), pollInterval) {
			return
		}
	}
}

// acquireStream counts a new stream for a person and a browser. It returns false if either has reached its
// limit.
func (c *Console) acquireStream(user, browser string) bool {
	c.streamsMu.Lock()
	defer c.streamsMu.Unlock()
	if c.streams[user] >= maxStreamsPerPerson || c.streams[browser] >= maxStreamsPerBrowser {
		return false
	}
	c.streams[user]++
	c.streams[browser]++
	return true
}

// releaseStream undoes a successful acquireStream.
func (c *Console) releaseStream(user, browser string) {
	c.streamsMu.Lock()
	defer c.streamsMu.Unlock()
	for _, key := range []string{user, browser} {
		c.streams[key]--
		if c.streams[key] == 0 {
			delete(c.streams, key)
		}
	}
}

// cachedStatus returns the status, querying the leader once for all streams. The query ignores the
// cancellation of ctx, because the other streams share its result.
func (c *Console) cachedStatus(ctx context.Context) (api.Status, error) {
	c.statusMu.Lock()
	defer c.statusMu.Unlock()
	if time.Since(c.statusAt) < pollInterval*3/4 {
		return c.status, c.statusErr
	}
	c.status, c.statusErr = c.cfg.Backend.Status(context.WithoutCancel(ctx))
	c.status = c.status.WithoutArguments() // Streams of all roles share the result.
	c.statusAt = time.Now()
	return c.status, c.statusErr
}

// encodePageState returns the pageState as JSON, or "" if it cannot be encoded.
func (c *Console) encodePageState(st api.Status, p token, formatTime catalog.TimeFormat) string {
	page := newPageState(st, formatTime)
	page.Role, page.Person, page.Others = c.tokens.currentRole(p), p.Who, c.peerURLs()
	text, err := json.Marshal(api.WithTexts(page))
	if err != nil {
		return ""
	}
	return string(text)
}
