package transport

import (
	"cmp"
	"net/netip"
	"sync"
	"time"

	"hacluster/internal/netutil"
)

const (
	triesPeriod = time.Minute // from the first of them on
	maxSources  = 1000        // that are remembered
)

// Tries counts the failed attempts of each source of connections. A source with too many must wait. The zero value is
// ready.
type Tries struct {
	Most int // failed attempts of one source; 0: 10

	mu sync.Mutex
	by map[netip.Prefix]tries
}

type tries struct {
	n   int
	end time.Time // when they are forgotten
}

// Left is how long a source has to wait; 0: it may try.
func (t *Tries) Left(from netip.Addr, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.by[netutil.SourcePrefix(from)]; s.n >= cmp.Or(t.Most, 10) {
		return max(0, s.end.Sub(now))
	}
	return 0
}

// Failed counts a failed attempt.
func (t *Tries) Failed(from netip.Addr, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := netutil.SourcePrefix(from)
	s := t.by[at]
	if !s.end.After(now) {
		s = tries{end: now.Add(triesPeriod)}
	}
	s.n++
	if t.by == nil {
		t.by = map[netip.Prefix]tries{}
	}
	t.by[at] = s
	if len(t.by) > maxSources {
		t.forget(at, now)
	}
}

// forget drops what no longer counts, or else the source that may try again first.
func (t *Tries) forget(except netip.Prefix, now time.Time) {
	var first netip.Prefix
	for at, s := range t.by {
		switch {
		case !s.end.After(now):
			delete(t.by, at)
		case at != except && (!first.IsValid() || s.end.Before(t.by[first].end)):
			first = at
		}
	}
	if len(t.by) > maxSources {
		delete(t.by, first)
	}
}
