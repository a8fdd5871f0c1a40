package raft

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	hraft "github.com/hashicorp/raft"

	"hacluster/internal/base/text"
)

// newLibraryLogger forwards the library's log to slog. Warnings and errors are rate limited per message and
// peer, because the library repeats them several times per second while a peer is down.
func newLibraryLogger(log *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Off, Output: io.Discard})
	l.RegisterSink(&logSink{log: log})
	return l
}

type logSink struct {
	log     *slog.Logger
	limiter text.LogLimiter // by message and peer
}

// routineMessages describe normal events and are logged at debug level.
var routineMessages = []string{
	"failed to get previous log", // A follower is lagging.
	"previous log term mis-match",
	"appendEntries rejected, sending older logs",
	"failed to decode incoming command", // A connection was closed, and the peer logs the reason.
	"skipping application of old log",
	"no known peers, aborting election", // This node is joining.
	"not part of stable configuration, aborting election",
	"not part of a stable configuration or a non-voter",
}

// unreachablePeerMessages only mean that a peer is down, and are logged as warnings.
var unreachablePeerMessages = []string{"failed to heartbeat to", "failed to appendEntries to",
	"failed to make requestVote RPC"}

// Accept implements hclog.SinkAdapter.
func (s *logSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	l := slogLevel(level, msg)
	if !s.log.Enabled(context.Background(), l) {
		return
	}
	if isAboutWitnessStore(args) || slices.Contains(args, any(errSteppedDown)) {
		return
	}
	attrs, peer := slogAttrs(args)
	if l >= slog.LevelWarn {
		if _, allowed := s.limiter.Allow(msg+peer, time.Now()); !allowed {
			return
		}
	}
	s.log.Log(context.Background(), l, "raft: "+msg, attrs...)
}

// isAboutWitnessStore reports whether the arguments of a message name the voter of a witness store. The library regards
// that voter as unreachable whenever the witness vote is not in use, which is the normal state.
func isAboutWitnessStore(args []any) bool {
	return slices.ContainsFunc(args, func(arg any) bool {
		switch v := arg.(type) {
		case hraft.ServerID:
			return isWitnessStore(v)
		case hraft.ServerAddress:
			return isWitnessStore(hraft.ServerID(v))
		case hraft.Server:
			return isWitnessStore(v.ID)
		}
		return false
	})
}

// slogLevel returns the level at which to log a library message.
func slogLevel(level hclog.Level, msg string) slog.Level {
	inMessage := func(part string) bool { return strings.Contains(msg, part) }
	switch {
	case slices.ContainsFunc(routineMessages, inMessage):
		return slog.LevelDebug
	case slices.ContainsFunc(unreachablePeerMessages, inMessage):
		return slog.LevelWarn
	case level >= hclog.Error:
		return slog.LevelError
	case level >= hclog.Warn:
		return slog.LevelWarn
	default:
		return slog.LevelDebug
	}
}

// slogAttrs converts hclog's key-value pairs, and also returns the peer that they name, if any.
func slogAttrs(args []any) (attrs []any, peer string) {
	for i := 0; i+1 < len(args); i += 2 {
		name, ok := args[i].(string)
		if !ok {
			continue
		}
		if name == "error" {
			name = "err"
		}
		v := args[i+1]
		if f, ok := v.(hclog.Format); ok && len(f) > 0 {
			v = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
		if name == "peer" || name == "target" || name == "from" {
			peer += fmt.Sprint(v)
		}
		attrs = append(attrs, name, v)
	}
	return attrs, peer
}
