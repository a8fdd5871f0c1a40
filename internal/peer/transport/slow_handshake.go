package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"
)

// slowHandshakes holds the TLS handshakes that have outlasted their dials.
//
// Dials are short and repeated, so that a returning node is reached quickly. But a node that lacks processor time would
// spend all of it on handshakes that their callers have abandoned. One handshake per route and protocol therefore
// continues, and later dials wait for its connection instead of starting another.
type slowHandshakes struct {
	mu      sync.Mutex
	pending map[handshakeKey]*clientAttempt
	closed  bool
	wg      sync.WaitGroup
}

// handshakeKey identifies dials whose connections are interchangeable. The route is an address or the name of a relay.
type handshakeKey struct{ node, route, alpn string }

// clientAttempt is a handshake in the background.
type clientAttempt struct {
	cancel context.CancelFunc
	result chan handshakeResult // unbuffered; closed when the result has been received or discarded
	done   chan struct{}        // closed after result
}

type handshakeResult struct {
	conn *Conn
	err  error
}

// connectTLS returns the connection of an earlier slow handshake, or else calls connect and runs a new handshake.
func (d *Dialer) connectTLS(ctx context.Context, key handshakeKey, cfg *tls.Config, connect func() (net.Conn, error)) (*Conn, error) {
	if earlier := d.slow.lookup(key); earlier != nil {
		select {
		case r := <-earlier.result:
			if r.conn != nil {
				return r.conn, nil
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}

	raw, err := connect()
	if err != nil {
		return nil, err
	}
	attempt := startHandshake(raw, cfg)
	select {
	case r := <-attempt.result:
		return r.conn, r.err
	case <-ctx.Done():
	}

	// After a cancellation the connection is no longer needed, usually because another route has won.
	kept := false
	if d.SlowHandshakeTimeout > 0 && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		kept = d.slow.keep(key, attempt, d.SlowHandshakeTimeout)
	}
	if !kept {
		attempt.cancel()
		<-attempt.done
	}
	return nil, ctx.Err()
}

// startHandshake runs a handshake on raw and offers the result until the attempt is canceled. It closes raw unless a
// receiver gets the connection.
func startHandshake(raw net.Conn, cfg *tls.Config) *clientAttempt {
	ctx, cancel := context.WithCancel(context.Background())
	attempt := &clientAttempt{cancel: cancel, result: make(chan handshakeResult), done: make(chan struct{})}
	abort := (&Conn{raw: raw}).abort
	go func() {
		defer close(attempt.done)
		defer close(attempt.result)
		defer cancel()

		c, err := clientHandshake(ctx, raw, cfg)
		if err != nil {
			c = nil
			abort()
		}
		select {
		case attempt.result <- handshakeResult{conn: c, err: err}:
		case <-ctx.Done():
			abort()
		}
	}()
	return attempt
}

func (s *slowHandshakes) lookup(key handshakeKey) *clientAttempt {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pending[key]
}

// keep makes an attempt available to later dials until the timeout. It returns false if the key already has one.
func (s *slowHandshakes) keep(key handshakeKey, attempt *clientAttempt, timeout time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.pending[key] != nil {
		return false
	}
	if s.pending == nil {
		s.pending = map[handshakeKey]*clientAttempt{}
	}
	s.pending[key] = attempt

	s.wg.Go(func() {
		expiry := time.AfterFunc(timeout, attempt.cancel)
		<-attempt.done
		expiry.Stop()

		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.pending, key)
	})
	return true
}

// Close aborts the handshakes that continue in the background, and waits for them.
func (d *Dialer) Close() {
	d.slow.mu.Lock()
	d.slow.closed = true
	for _, attempt := range d.slow.pending {
		attempt.cancel()
	}
	d.slow.mu.Unlock()
	d.slow.wg.Wait()
}
