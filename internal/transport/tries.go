package transport

import (
	"cmp"
	"net/netip"
	"sync"
	"time"

	"hacluster/internal/netutil"
)

const (
	failureWindow = time.Minute // from the first of them on
	maxSources    = 1000        // that are remembered
)

// FailureLimiter counts the failed attempts of each source of connections. A source with too many must wait. The zero value is
// ready.
type FailureLimiter struct {
	MaxFailures int // failed attempts of one source; 0: 10

	mu      sync.Mutex
	sources map[netip.Prefix]failureCount
}

type failureCount struct {
	n      int
	expiry time.Time // when they are forgotten
}

// RetryAfter is how long a source has to wait; 0: it may try.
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

// evict drops what no longer counts, or else the source that may try again first.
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
