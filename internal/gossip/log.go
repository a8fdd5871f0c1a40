package gossip

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"hacluster/internal/text"
)

// truncateForLog bounds a text of another node in the log.
func truncateForLog(text string) string { return fmt.Sprintf("%.300s", text) }

// logWriter passes memberlist's lines to slog. Any host can cause them with garbage on the port, so each kind of
// warning is logged once in 30 s; everything else is for debugging.
type logWriter struct {
	log     *slog.Logger
	limiter text.LogLimiter
}

// Write implements io.Writer; memberlist writes "[LEVEL] memberlist: text".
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
	if i := strings.IndexAny(line, ":'("); i >= 0 { // the name of a node is in quotes or brackets
		kind = strings.TrimSpace(line[:i])
	}
	if level >= slog.LevelWarn {
		words := strings.Fields(kind) // after the first ones the sender may choose them
		if _, allowed := w.limiter.Allow(fmt.Sprint(words[:min(3, len(words))]), time.Now()); !allowed {
			return len(b), nil
		}
	}
	w.log.Log(context.Background(), level, "gossip: "+kind, "detail", line)
	return len(b), nil
}
