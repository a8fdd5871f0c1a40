package proc

import (
	"bytes"
	"context"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
)

// The last output of a program often explains a failure better than its exit status does.
const (
	ErrorSearchLines   = 20  // number of lines that LastErrorLine searches
	maxErrorLineLength = 160 // maximum length of its result, in bytes
)

// TailLimit is how many bytes are kept from the end of a command's output.
const TailLimit = 4096

// errorPattern matches log lines that report an error.
var errorPattern = regexp.MustCompile(`(?i)error|exception|fatal|severe|panic|cannot|failed|denied|expired|in use|no such`)

var (
	connectErrorPattern = regexp.MustCompile(`^(Caused by: )?java\.net\.(Connect|SocketTimeout|NoRouteToHost)Exception`)
	serverPattern       = regexp.MustCompile(`Exception: .*(\w:\d{2,5}\b|\bport[ =]\d)`)
)

// OmitsServer reports whether the cause of a Java exception is a failed connection, whose server only the outer
// exception names. The outer exception is then the better explanation.
func OmitsServer(cause, outer string) bool {
	return connectErrorPattern.MatchString(cause) && serverPattern.MatchString(outer)
}

// LastErrorLine returns the last line near the end of log that reports an error, or "" if there is none. It
// skips the frames of Java stack traces.
func LastErrorLine(log string) (last string) {
	lines := strings.Split(strings.TrimRight(log, "\n"), "\n")
	for _, line := range lines[max(0, len(lines)-ErrorSearchLines):] {
		line = text.OneLine(line)
		if !strings.HasPrefix(line, "at ") && errorPattern.MatchString(line) && !OmitsServer(line, last) {
			last = line
		}
	}
	return text.Abbreviate(last, maxErrorLineLength)
}

// RunSearchLines is the number of lines that SummarizeFailedRun needs. It allows for a few Java stack traces.
const RunSearchLines = 200

// firstErrorPatterns find the error that began a failure, best first. They are stricter than errorPattern, because the
// beginning of a log lists options such as -XX:+ExitOnOutOfMemoryError.
var firstErrorPatterns = []*regexp.Regexp{
	regexp.MustCompile(`\.\w+Exception[:;] `),
	regexp.MustCompile(`(?i)\b(error|fatal|severe)\b`),
}

// SummarizeFailedRun explains in one line why a program exited with an error, given the last RunSearchLines lines of
// that run. The last error is often only a consequence, so the first one is included if the log is complete. Without a
// recognizable error, the result is the end of the log.
func SummarizeFailedRun(log string) string {
	const fallbackLines, maxLength = 5, 2 * maxErrorLineLength
	lines := strings.Split(strings.TrimSpace(log), "\n")
	last := LastErrorLine(log)
	if last == "" {
		return text.Abbreviate(text.OneLine(strings.Join(lines[max(0, len(lines)-fallbackLines):], " ")), maxLength)
	}
	if len(lines) >= RunSearchLines {
		return last
	}
	for _, pattern := range firstErrorPatterns {
		i := slices.IndexFunc(lines, pattern.MatchString)
		if i < 0 {
			continue
		}
		first := text.OneLine(lines[i])
		if text.Abbreviate(first, maxErrorLineLength) == last {
			break
		}
		return text.Abbreviate(first, maxLength) + " ... " + last
	}
	return last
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
