// Package seldom keeps a log from repeating itself.
package seldom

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
	last map[string]time.Time
}

// Passes reports whether a message of that kind is to be logged now.
func (f *Filter) Passes(kind string, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if t, ok := f.last[kind]; ok && now.Sub(t) < every {
		return false
	}
	if f.last == nil || len(f.last) >= kinds {
		f.last = map[string]time.Time{}
	}
	f.last[kind] = now
	return true
}
