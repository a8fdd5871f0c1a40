package main

import (
	"bytes"
	"sync"
)

// logBufferSize is how much of its log the agent keeps in memory, in bytes.
const logBufferSize = 256 << 10

// logBuffer keeps the most recent log lines, so that `hactl support-bundle` can fetch them from another node. It is
// safe for concurrent use.
type logBuffer struct {
	mu   sync.Mutex
	text []byte
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text = append(b.text, p...)
	if len(b.text) > 2*logBufferSize { // Trim rarely, so that most writes copy nothing.
		b.text = append([]byte(nil), b.recentLines()...)
	}
	return len(p), nil
}

// recentLines returns the whole lines within the last logBufferSize bytes. The caller must hold mu.
func (b *logBuffer) recentLines() []byte {
	if len(b.text) <= logBufferSize {
		return b.text
	}
	text := b.text[len(b.text)-logBufferSize:]
	return text[bytes.IndexByte(text, '\n')+1:]
}

// String returns the most recent lines.
func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return string(b.recentLines())
}
