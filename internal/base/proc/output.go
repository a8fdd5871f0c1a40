package proc

import (
	"bytes"
	"context"
	"os/exec"
	"regexp"
	"sync"
	"time"

	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
)

// TailLimit is how many bytes are kept from the end of a command's output.
const TailLimit = 4096

var (
	connectErrorPattern = regexp.MustCompile(`^(Caused by: )?java\.net\.(Connect|SocketTimeout|NoRouteToHost)Exception`)
	serverPattern       = regexp.MustCompile(`Exception: .*(\w:\d{2,5}\b|\bport[ =]\d)`)
)

// OmitsServer reports whether the cause of a Java exception is a failed connection, whose server only the outer
// exception names. The outer exception is then the better explanation.
func OmitsServer(cause, outer string) bool {
	return connectErrorPattern.MatchString(cause) && serverPattern.MatchString(outer)
}

// TailBuffer keeps the end of a program's output. It is not safe for concurrent use.
type TailBuffer struct {
	Limit     int // in bytes
	truncated bool
	buf       []byte

	OnLine  func()            // if set, called for each write that completes a line
	Secrets map[string]string // values to mask, by name, because the output may end up in the event log
}

func (t *TailBuffer) Write(p []byte) (int, error) {
	if t.OnLine != nil && bytes.IndexByte(p, '\n') >= 0 {
		t.OnLine()
	}
	t.buf = append(t.buf, p...)
	if n := len(t.buf) - t.Limit; n > 0 {
		t.buf = append(t.buf[:0], t.buf[n:]...)
		t.truncated = true
	}
	return len(p), nil
}

// Text returns the buffered output with secrets masked.
func (t *TailBuffer) Text() string {
	return secret.Redact(secret.RedactKnown(string(t.buf), t.Secrets))
}

// String formats the masked output as a one-line suffix for an error message. It returns "" if there was no
// output.
func (t *TailBuffer) String() string {
	s := text.OneLine(t.Text())
	if s == "" {
		return ""
	}
	if t.truncated {
		s = "..." + s
	}
	return ": output: " + s
}

// HeadBuffer keeps the beginning of a program's output and discards the rest, so that the program never
// blocks on a full pipe. It is safe for concurrent use, because package exec may still write after its
// WaitDelay.
type HeadBuffer struct {
	Limit int // in bytes; 0 means 4 KiB

	mu        sync.Mutex
	buf       []byte
	truncated bool
}

func (h *HeadBuffer) Write(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.Limit == 0 {
		h.Limit = 4 << 10
	}
	n := min(len(p), h.Limit-len(h.buf))
	h.buf = append(h.buf, p[:n]...)
	h.truncated = h.truncated || n < len(p)
	return len(p), nil
}

// Text returns the buffered output and reports whether further output was discarded.
func (h *HeadBuffer) Text() (text string, truncated bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return string(h.buf), h.truncated
}

func (h *HeadBuffer) String() string {
	text, _ := h.Text()
	return text
}

// Output runs a program with normal priority and returns the last limit bytes of its standard output, even if
// the program fails. It does not mask secrets.
func Output(ctx context.Context, limit int, program string, args ...string) string {
	out := &TailBuffer{Limit: limit}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout = out
	cmd.WaitDelay = time.Second
	if err := WithNormalPriority(cmd.Start); err == nil {
		_ = cmd.Wait()
	}
	return string(out.buf)
}
