package text

import (
	"sync"
	"time"
)

const (
	logInterval = 30 * time.Second
	maxLogKinds = 256 // limits memory, because a remote host can cause any number of kinds
)

// LogLimiter allows one log message of each kind every 30 seconds. The zero value is ready to use, and it is
// safe for concurrent use.
type LogLimiter struct {
	mu   sync.Mutex
	last map[string]logRecord
}

type logRecord struct {
	at         time.Time
	suppressed int // messages dropped since then
}

// Allow reports whether a message of the given kind may be logged now. If so, it also returns how many were
// suppressed since the previous one.
func (l *LogLimiter) Allow(kind string, now time.Time) (suppressed int, allowed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, ok := l.last[kind]
	if ok && now.Sub(p.at) < logInterval {
		l.last[kind] = logRecord{at: p.at, suppressed: p.suppressed + 1}
		return 0, false
	}
	if l.last == nil || len(l.last) >= maxLogKinds {
		l.last = map[string]logRecord{}
	}
	l.last[kind] = logRecord{at: now}
	return p.suppressed, true
}
