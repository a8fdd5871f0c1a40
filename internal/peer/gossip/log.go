package gossip

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"hacluster/internal/base/text"
)

// truncateForLog limits text from another node to 300 characters.
func truncateForLog(text string) string { return fmt.Sprintf("%.300s", text) }

// logWriter forwards memberlist's log to slog. Warnings and errors are rate limited, because any host can
// cause them by sending garbage. Everything else is logged at debug level.
type logWriter struct {
	log     *slog.Logger
	limiter text.LogLimiter
}

// Write implements io.Writer. memberlist writes lines of the form "[LEVEL] memberlist: text".
func (w *logWriter) Write(b []byte) (int, error) {
	line := strings.TrimSpace(string(b))
	level := slog.LevelDebug
	if tag, rest, ok := strings.Cut(line, "] "); ok && strings.HasPrefix(tag, "[") {
		if tag == "[WARN" || tag == "[ERR" || tag == "[ERROR" {
			level = slog.LevelWarn
		}
		line = rest
	}
	line = truncateForLog(strings.TrimPrefix(line, "memberlist: "))
	kind := line
	if i := strings.IndexAny(line, ":'("); i >= 0 { // Node names follow in quotes or parentheses.
		kind = strings.TrimSpace(line[:i])
	}
	if level >= slog.LevelWarn {
		words := strings.Fields(kind) // The sender may control everything after the first three words.
		if _, allowed := w.limiter.Allow(fmt.Sprint(words[:min(3, len(words))]), time.Now()); !allowed {
			return len(b), nil
		}
	}
	w.log.Log(context.Background(), level, "gossip: "+kind, "detail", line)
	return len(b), nil
}
