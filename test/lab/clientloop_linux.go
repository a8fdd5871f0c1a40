package lab

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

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
			for n := 0; !c.nextRequestAt.After(now); n++ {
				if n == 10 {
					c.nextRequestAt = now.Add(c.opts.Interval)
					break
				}
				c.startRequest(now)
				c.nextRequestAt = c.nextRequestAt.Add(c.opts.Interval)
			}
			c.publishProgress()
		}
	}
}

// publishProgress updates the fields that IsSettled reads.
func (c *Client) publishProgress() {
	for len(c.pending) > 0 && c.pending[0].done {
		c.pending = c.pending[1:]
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inFlight, c.oldestStart = len(c.byFD), time.Time{}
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
	if !req.sent {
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
		return
	}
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
		if done, problem := c.answer(req, n == 0); done {
			c.finishRequest(req, now, problem)
			return
		}
	}
}

// checkResponse reports whether the data received so far finishes the request. If so, errClass is the value
// for Request.Err.
func (c *Client) answer(k *pendingRequest, eof bool) (done bool, problem string) {
	head, body, ok := bytes.Cut(k.response, []byte("\r\n\r\n"))
	if !ok {
		return eof || len(k.response) == maxResponseBytes, "closed"
	}
	status, length := parseHead(head)
	if length >= 0 && k.size-len(k.response)+len(body) < length {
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
func parseNodeName(answer []byte) []byte {
	_, rest, ok := bytes.Cut(answer, []byte("node="))
	if !ok {
		return nil
	}
	end := bytes.IndexFunc(rest, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_' || r == '.')
	})
	if end >= 0 {
		rest = rest[:end]
	}
	return rest
}

// classifySocketError maps an error to a short class by which reports count failures.
func classifySocketError(err error) string {
	for _, c := range []struct {
		errno unix.Errno
		name  string
	}{
		{unix.ECONNREFUSED, "refused"}, {unix.ECONNRESET, "reset"}, {unix.EPIPE, "reset"}, {unix.EHOSTUNREACH, "unreachable"},
		{unix.ENETUNREACH, "unreachable"}, {unix.ETIMEDOUT, "timeout"},
	} {
		if errors.Is(err, c.errno) {
			return c.name
		}
	}
	return err.Error()
}

func (c *Client) finishRequest(req *pendingRequest, now time.Time, errClass string) {
	req.done = true
	delete(c.byFD, req.fd)
	unix.Close(req.fd) // This also removes the socket from epoll.
	r := Request{Start: req.start, End: now, Err: errClass}
	if errClass == "" {
		name := parseNodeName(req.response)
		node, ok := c.internedNames[string(name)] // This conversion does not allocate.
		if !ok && len(c.internedNames) < 1000 {
			node = string(name)
			c.internedNames[node] = node
		}
		r.Node = node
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
