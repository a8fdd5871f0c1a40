package main

import (
	"bytes"
	"sync"
)

// logBufferSize is how much of its log the agent keeps in memory, in bytes.
const logBufferSize = 256 << 10

// logBuffer keeps the most recent log lines, so that `hactl bundle` can fetch them from another node. It is
// safe for concurrent use.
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

// recentLines returns the whole lines within the last logBufferSize bytes. The caller must hold mu.
func (t *logBuffer) recentLines() []byte {
	if len(t.text) <= logBufferSize {
		return t.text
	}
	text := t.text[len(t.text)-logBufferSize:]
	return text[bytes.IndexByte(text, '\n')+1:]
}

// String returns the most recent lines.
func (t *logBuffer) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.recentLines())
}
