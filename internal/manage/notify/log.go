package notify

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// IncidentLogger writes the start and the end of each incident to the log of one node. All fields are required.
type IncidentLogger struct {
	// File holds the sequence number of the last event that was logged. Raft replays its log after a restart, and the
	// incidents in it must not be logged again.
	File string
	Log  *slog.Logger
	Raft interface {
		State() cluster.State
		Changed() <-chan struct{}
		IsCaughtUp(index uint64) bool // Whether a state at index includes the whole log on this node's disk.
	}
}

// Run logs incidents until ctx is canceled.
func (l *IncidentLogger) Run(ctx context.Context) {
	last, known := l.loadPosition()
	var notBefore time.Time
	if !known { // A node that has just joined does not log the history of the cluster.
		notBefore = time.Now()
	}
	for {
		changed := l.Raft.Changed()
		st := l.Raft.State()
		if st.Seq < last && st.Index > 0 && l.Raft.IsCaughtUp(st.Index) {
			last = st.Seq // The position belongs to a history that was replaced, as after a forced quorum.
		}
		logged := false
		for _, e := range eventsAfter(st.Events, last) {
			if e.Incident != nil && !e.Time.Before(notBefore) {
				logTransition(l.Log, *e.Incident, e.Time)
				logged = true
			}
			last = e.Seq
		}
		if logged {
			l.savePosition(last)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

func (l *IncidentLogger) loadPosition() (seq uint64, known bool) {
	content, err := fsutil.ReadFile(l.File)
	if err != nil {
		return 0, false
	}
	seq, err = strconv.ParseUint(strings.TrimSpace(string(content)), 10, 64)
	if err != nil {
		return 0, false
	}
	return seq, true
}

func (l *IncidentLogger) savePosition(seq uint64) {
	if err := fsutil.WritePrivateFile(l.File, fmt.Appendln(nil, seq)); err != nil {
		l.Log.Warn("failed to save the position in the event history; incidents may be logged again after a restart", "err", err)
	}
}

// EventIDKey is the key of the log attribute that holds the ID for the Windows event log. It is the first attribute
// of its line.
const EventIDKey = "event_id"

// logTransition logs that an incident was opened or resolved. The sender logs notifications, so Alerted is left out.
func logTransition(log *slog.Logger, change incident.Change, now time.Time) {
	kind, d := change.Incident.Kind(), change.Incident.Describe(now, nil)
	switch change.Transition {
	case incident.Opened:
		log.Log(context.Background(), logLevel(d.Severity), "incident opened", EventIDKey, kind.EventID,
			"summary", d.Summary, "code", d.Code, "severity", d.Severity, "id", d.ID, "start", timefmt.Timestamp(d.Start),
			"cause", d.Cause, "remedy", d.Remedy)
	case incident.Resolved:
		attrs := []any{EventIDKey, kind.EventID + catalog.ResolvedEventIDOffset,
			"summary", d.Resolution, "code", d.Code, "severity", d.Severity, "id", d.ID, "start", timefmt.Timestamp(d.Start),
			"end", timefmt.Timestamp(d.End), "cause", d.Cause}
		if d.Downtime > 0 {
			attrs = append(attrs, "downtime", timefmt.Duration(d.Downtime))
		}
		log.Info("incident resolved", attrs...)
	}
}

func logLevel(severity catalog.Severity) slog.Level {
	switch severity {
	case catalog.Critical:
		return slog.LevelError
	case catalog.Warning:
		return slog.LevelWarn
	}
	return slog.LevelInfo
}
