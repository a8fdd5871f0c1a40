package transport

import (
	"cmp"
	"net/netip"
	"sync"
	"time"

	"hacluster/internal/base/netutil"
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
func (l *FailureLimiter) RetryAfter(from netip.Addr, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.sources[netutil.SourcePrefix(from)]; s.n >= cmp.Or(l.MaxFailures, 10) {
		return max(0, s.expiry.Sub(now))
	}
	return 0
}

// RecordFailure counts a failed attempt.
func (l *FailureLimiter) RecordFailure(from netip.Addr, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	source := netutil.SourcePrefix(from)
	s := l.sources[source]
	if !s.expiry.After(now) {
		s = failureCount{expiry: now.Add(failureWindow)}
	}
	s.n++
	if l.sources == nil {
		l.sources = map[netip.Prefix]failureCount{}
	}
	l.sources[source] = s
	if len(l.sources) > maxSources {
		l.evict(source, now)
	}
}

// evict removes the expired entries. If that is not enough, it also removes the oldest entry other than
// except.
func (l *FailureLimiter) evict(except netip.Prefix, now time.Time) {
	var oldest netip.Prefix
	for source, s := range l.sources {
		switch {
		case !s.expiry.After(now):
			delete(l.sources, source)
		case source != except && (!oldest.IsValid() || s.expiry.Before(l.sources[oldest].expiry)):
			oldest = source
		}
	}
	if len(l.sources) > maxSources {
		delete(l.sources, oldest)
	}
}
