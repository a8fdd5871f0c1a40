// This file passes on what the library for Raft logs, and does not repeat it.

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

	"hacluster/internal/text"
)

// Logger passes the library's warnings and errors to slog. The library repeats them several times a second while a
// peer is away, so each message about each peer is logged once in 30 s.
func Logger(log *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Off, Output: io.Discard})
	l.RegisterSink(&sink{log: log})
	return l
}

type sink struct {
	log    *slog.Logger
	seldom text.LogLimiter // by message and peer
}

// expected are warnings about normal events.
var expected = []string{
	"failed to get previous log", // a follower that lags
	"previous log term mis-match",
	"appendEntries rejected, sending older logs",
	"failed to decode incoming command", // a connection ended; the other end logs why
	"skipping application of old log",
	"no known peers, aborting election", // a joining node
	"not part of stable configuration, aborting election",
	"not part of a stable configuration or a non-voter",
}

// peerAway are errors that only mean that another node does not respond.
var peerAway = []string{"failed to heartbeat to", "failed to appendEntries to", "failed to make requestVote RPC"}

// Accept implements hclog.SinkAdapter.
func (s *sink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	l := slog.LevelDebug
	switch {
	case level >= hclog.Error:
		l = slog.LevelError
	case level >= hclog.Warn:
		l = slog.LevelWarn
	}
	contains := func(part string) bool { return strings.Contains(msg, part) }
	switch {
	case slices.ContainsFunc(expected, contains):
		l = slog.LevelDebug
	case slices.ContainsFunc(peerAway, contains):
		l = slog.LevelWarn
	}
	if !s.log.Enabled(context.Background(), l) {
		return
	}
	attrs := make([]any, 0, len(args))
	key := msg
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
			key += fmt.Sprint(v)
		}
		attrs = append(attrs, name, v)
	}
	if l >= slog.LevelWarn {
		if _, yes := s.seldom.Allow(key, time.Now()); !yes {
			return
		}
	}
	s.log.Log(context.Background(), l, "raft: "+msg, attrs...)
}
