package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

func TestEachTransitionIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		var out bytes.Buffer
		logger := IncidentLogger{File: filepath.Join(t.TempDir(), "position"), Log: slog.New(slog.NewJSONHandler(&out, nil)),
			Raft: member{c, "a"}}
		runWhile := func(play func()) {
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() { logger.Run(ctx) })
			synctest.Wait()
			play()
			synctest.Wait()
			cancel()
			running.Wait()
		}
		open := func(in incident.Incident) {
			e := alert(in)
			e.Incident.Transition = incident.Opened
			c.record(e)
		}

		open(nodeDown(1)) // before this node has joined
		time.Sleep(time.Second)
		runWhile(func() {
			open(groupDown(2, "web"))
			c.record(alert(groupDown(2, "web")))
		})
		c.record(resolution(groupDown(2, "web"))) // while the agent is stopped
		complete := member{c, "a"}.State()
		c.set(func() { c.st, c.behind = history(complete.Events[0]), true })
		runWhile(func() { // Raft replays its log.
			c.set(func() { c.st, c.behind = complete, false })
			open(nodeDown(3))
		})

		type line struct {
			Level   string
			EventID uint32 `json:"event_id"`
		}
		var got []line
		for decoder := json.NewDecoder(&out); decoder.More(); {
			var l line
			if err := decoder.Decode(&l); err != nil {
				t.Fatal(err)
			}
			got = append(got, l)
		}
		down, node := groupDown(0, "").Kind().EventID, nodeDown(0).Kind().EventID
		if want := []line{{"ERROR", down}, {"INFO", down + catalog.ResolvedEventIDOffset}, {"WARN", node}}; !slices.Equal(got, want) {
			t.Errorf("logged %v, want %v", got, want)
		}
	})
}

// The message file that had registers on Windows defines the IDs up to 65535.
func TestEventIDsFitWindowsEventLog(t *testing.T) {
	for _, kind := range catalog.Kinds() {
		if kind.EventID >= catalog.ResolvedEventIDOffset || kind.EventID+catalog.ResolvedEventIDOffset > 65535 {
			t.Errorf("%s has the event ID %d", kind.Code, kind.EventID)
		}
	}
}
