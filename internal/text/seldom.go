// This file keeps a log from repeating itself.

package text

import (
	"sync"
	"time"
)

const (
	logInterval = 30 * time.Second
	maxLogKinds = 256 // that are remembered: a stranger may cause ever new ones
)

// LogLimiter lets each kind of message pass once in 30 s. The zero value is ready, and safe for concurrent use.
type LogLimiter struct {
	mu   sync.Mutex
	last map[string]logRecord
}

type logRecord struct {
	at         time.Time
	suppressed int // left out since
}

// Allow reports whether a message of that kind is to be logged now, and how many were left out since the last one.
func (f *LogLimiter) Allow(kind string, now time.Time) (suppressed int, allowed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p, ok := f.last[kind]
	if ok && now.Sub(p.at) < logInterval {
		f.last[kind] = logRecord{p.at, p.suppressed + 1}
		return 0, false
	}
	if f.last == nil || len(f.last) >= maxLogKinds {
		f.last = map[string]logRecord{}
	}
	f.last[kind] = logRecord{at: now}
	return p.suppressed, true
}
