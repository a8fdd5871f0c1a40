package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/localsock"
	"hacluster/internal/core/cluster"
)

// streamWriteTimeout limits each write to an event stream, so that a client that stops reading is
// disconnected.
const streamWriteTimeout = 10 * time.Second

// handleEvents lists the events, or streams them as server-sent events.
func (s *Server) handleEvents(w http.ResponseWriter, r *http.Request) {
	since, follow, err := parseEventsQuery(r)
	if err != nil {
		writeError(w, err)
		return
	}
	events, changed, err := s.backend.Events(r.Context(), since)
	if err != nil {
		writeError(w, err)
		return
	}
	if !follow {
		if events == nil {
			events = []cluster.Event{}
		}
		writeJSON(w, http.StatusOK, events)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no")
	if err := s.stream(w, r, since, events, changed); err != nil {
		s.opt.Log.Debug("event stream ended", "remote", r.RemoteAddr, "err", err)
	}
}

// stream writes events until the connection closes, the backend fails or the caller's role is revoked.
func (s *Server) stream(w http.ResponseWriter, r *http.Request, since uint64, events []cluster.Event,
	changed <-chan struct{}) error {
	rc := http.NewResponseController(w)
	send := func(b []byte) error {
		if !HasRole(r.Context(), localsock.Viewer) {
			return errors.New("the client no longer has permission to read events")
		}
		if err := rc.SetWriteDeadline(time.Now().Add(streamWriteTimeout)); err != nil {
			return fmt.Errorf("setting the write deadline: %w", err)
		}
		if _, err := w.Write(b); err != nil {
			return fmt.Errorf("writing to the client: %w", err)
		}
		return rc.Flush()
	}
	if err := send([]byte("retry: 1000\n\n")); err != nil {
		return err
	}
	keepAlive := time.NewTicker(s.opt.KeepAliveInterval)
	defer keepAlive.Stop()
	for {
		var buf bytes.Buffer
		for _, e := range events {
			if err := encodeEvent(&buf, e); err != nil {
				return err
			}
			since = max(since, e.Seq)
		}
		if buf.Len() > 0 {
			if err := send(buf.Bytes()); err != nil {
				return err
			}
		}
		events = nil
		select {
		case <-changed:
			var err error
			if events, changed, err = s.backend.Events(r.Context(), since); err != nil {
				return fmt.Errorf("reading events: %w", err)
			}
		case <-keepAlive.C:
			if err := send([]byte(": alive\n\n")); err != nil {
				return err
			}
		case <-r.Context().Done():
			return r.Context().Err()
		}
	}
}

// encodeEvent writes one server-sent event. Its JSON has no line feed, so one data line is enough.
func encodeEvent(buf *bytes.Buffer, e cluster.Event) error {
	b, err := json.Marshal(WithTexts(e))
	if err != nil {
		return fmt.Errorf("encoding event %d: %w", e.Seq, err)
	}
	fmt.Fprintf(buf, "id: %d\ndata: %s\n\n", e.Seq, b)
	return nil
}

// parseEventsQuery parses the parameters of GET /v1/events. The Last-Event-ID header overrides since, because
// a client that reconnects repeats its original URL.
func parseEventsQuery(r *http.Request) (since uint64, follow bool, err error) {
	q := r.URL.Query()
	for k := range q {
		if k != "since" && k != "follow" {
			return 0, false, Errorf(CodeInvalid, "the supported parameters are since=N and follow=1", "unknown parameter %q", k)
		}
	}
	since, err = parseEventNumber("since", cmp.Or(q.Get("since"), "0"))
	if lastID := r.Header.Get("Last-Event-ID"); lastID != "" && err == nil {
		since, err = parseEventNumber("Last-Event-ID", lastID)
	}
	switch v := q.Get("follow"); v {
	case "", "0", "false":
		follow = strings.Contains(r.Header.Get("Accept"), "text/event-stream")
	case "1", "true":
		follow = true
	default:
		err = Errorf(CodeInvalid, "use follow=1 or follow=0", "invalid value %q for the parameter follow", v)
	}
	return since, follow, err
}

func parseEventNumber(name, value string) (uint64, error) {
	n, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return 0, Errorf(CodeInvalid, "use the sequence number (seq) of an event, or 0 for all events",
			"%s %q is not an event sequence number", name, value)
	}
	return n, nil
}
