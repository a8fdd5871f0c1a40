package main

import (
	"bytes"
	"sync"
)

// logBufferSize is how much of the log an agent keeps in memory, in bytes.
const logBufferSize = 256 << 10

// logBuffer keeps the newest part of the log, for `hactl bundle` on another node. It is safe for concurrent use.
type logBuffer struct {
	mu   sync.Mutex
	text []byte
}

func (t *logBuffer) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.text = append(t.text, p...); len(t.text) > 2*logBufferSize {
		t.text = append([]byte(nil), t.recentLines()...)
	}
	return len(p), nil
}

// recentLines returns whole lines. The caller holds mu.
func (t *logBuffer) recentLines() []byte {
	if len(t.text) <= logBufferSize {
		return t.text
	}
	text := t.text[len(t.text)-logBufferSize:]
	return text[bytes.IndexByte(text, '\n')+1:]
}

// String returns the newest lines, as many as are kept.
func (t *logBuffer) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.recentLines())
}
