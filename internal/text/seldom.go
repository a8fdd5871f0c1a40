// This file keeps a log from repeating itself.

package text

import (
	"sync"
	"time"
)

const (
	every = 30 * time.Second
	kinds = 256 // that are remembered: a stranger may cause ever new ones
)

// Filter lets each kind of message pass once in 30 s. The zero value is ready, and safe for concurrent use.
type Filter struct {
	mu   sync.Mutex
	last map[string]passed
}

type passed struct {
	at   time.Time
	more int // left out since
}

// Passes reports whether a message of that kind is to be logged now, and how many were left out since the last one.
func (f *Filter) Passes(kind string, now time.Time) (unlogged int, yes bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p, ok := f.last[kind]
	if ok && now.Sub(p.at) < every {
		f.last[kind] = passed{p.at, p.more + 1}
		return 0, false
	}
	if f.last == nil || len(f.last) >= kinds {
		f.last = map[string]passed{}
	}
	f.last[kind] = passed{at: now}
	return p.more, true
}
