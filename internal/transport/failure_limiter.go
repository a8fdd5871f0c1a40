package transport

import (
	"cmp"
	"net/netip"
	"sync"
	"time"

	"hacluster/internal/netutil"
)

const (
	failureWindow = time.Minute // starts at a source's first failure
	maxSources    = 1000        // limits memory
)

// FailureLimiter locks out a source (see netutil.SourcePrefix) that fails too often within a minute, until
// that minute is over. The zero value is ready to use, and it is safe for concurrent use.
type FailureLimiter struct {
	MaxFailures int // per source; defaults to 10

	mu      sync.Mutex
	sources map[netip.Prefix]failureCount
}

type failureCount struct {
	n      int
	expiry time.Time
}

// RetryAfter returns how long a source remains locked out, or 0 if it is not locked out.
func (t *FailureLimiter) RetryAfter(from netip.Addr, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.sources[netutil.SourcePrefix(from)]; s.n >= cmp.Or(t.MaxFailures, 10) {
		return max(0, s.expiry.Sub(now))
	}
	return 0
}

// RecordFailure counts a failed attempt.
func (t *FailureLimiter) RecordFailure(from netip.Addr, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	source := netutil.SourcePrefix(from)
	s := t.sources[source]
	if !s.expiry.After(now) {
		s = failureCount{expiry: now.Add(failureWindow)}
	}
	s.n++
	if t.sources == nil {
		t.sources = map[netip.Prefix]failureCount{}
	}
	t.sources[source] = s
	if len(t.sources) > maxSources {
		t.evict(source, now)
	}
}

// evict removes the expired entries. If that is not enough, it also removes the oldest entry other than
// except.
func (t *FailureLimiter) evict(except netip.Prefix, now time.Time) {
	var oldest netip.Prefix
	for source, s := range t.sources {
		switch {
		case !s.expiry.After(now):
			delete(t.sources, source)
		case source != except && (!oldest.IsValid() || s.expiry.Before(t.sources[oldest].expiry)):
			oldest = source
		}
	}
	if len(t.sources) > maxSources {
		delete(t.sources, oldest)
	}
}
