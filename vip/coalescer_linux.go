package vip

import (
	"runtime"
	"sync"
)

// coalescer merges concurrent reads of the same data. Unlike with singleflight, a caller never joins a read
// that has already started, so the result is never older than the call. Checking a hundred VIPs at once takes
// two address dumps instead of a hundred, which would delay renewals. The zero value is ready to use.
type coalescer[T any] struct {
	mu      sync.Mutex
	running *sharedCall[T] // the most recently started call
	next    *sharedCall[T] // the call that new callers join; not started yet
}

type sharedCall[T any] struct {
	done chan struct{}
	v    T
	err  error
}

// get returns the result of a fetch that starts after get was called. The result is shared and must not be
// modified.
func (c *coalescer[T]) get(fetch func() (T, error)) (T, error) {
	c.mu.Lock()
	call, previous := c.next, c.running
	if call != nil {
		c.mu.Unlock()
		<-call.done
		return call.v, call.err
	}
	call = &sharedCall[T]{done: make(chan struct{})}
	c.next = call
	c.mu.Unlock()
	defer close(call.done)
	if previous != nil {
		<-previous.done
	}
	runtime.Gosched() // fetch may never block, so give runnable callers a chance to join first
	c.mu.Lock()
	c.running, c.next = call, nil // later callers need a newer result
	c.mu.Unlock()
	call.v, call.err = fetch()
	return call.v, call.err
}
