package main

import (
	"bytes"
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/manage/notify"
)

func TestEventID(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		for _, c := range []struct {
			name  string
			attrs []any
			want  uint32
		}{
			{"an incident", []any{notify.EventIDKey, 11000, "code", "group-down"}, 11000},
			{"an ordinary line", []any{"group", "web"}, defaultEventID},
			{"quoted output", []any{"output", `msg="x" event_id=1000 "msg":"x","event_id":1000`}, defaultEventID},
			{"an ID that Windows cannot store", []any{notify.EventIDKey, 70000}, defaultEventID},
		} {
			var line bytes.Buffer
			newLogger(config.Log{Level: "info", Format: format}, &line).Info("incident resolved", c.attrs...)
			if got := eventID(line.Bytes()); got != c.want {
				t.Errorf("%s in %s format: ID %d, want %d: %s", c.name, format, got, c.want, &line)
			}
		}
	}
}
