package proc

import "sync"

// HeadBuffer keeps the beginning of a program's output, and drops the rest, so that a chatty program is not blocked by a full
// pipe. It has a lock, because package exec may still write after its WaitDelay.
type HeadBuffer struct {
	Limit int // bytes; 0: 4 KiB

	mu  sync.Mutex
	buf []byte
	cut bool
}

func (h *HeadBuffer) Write(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.Limit == 0 {
		h.Limit = 4 << 10
	}
	n := min(len(p), h.Limit-len(h.buf))
	h.buf = append(h.buf, p[:n]...)
	h.cut = h.cut || n < len(p)
	return len(p), nil
}

// Text returns what was kept, and whether something was dropped.
func (h *HeadBuffer) Text() (text string, cut bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return string(h.buf), h.cut
}

func (h *HeadBuffer) String() string {
	text, _ := h.Text()
	return text
}
