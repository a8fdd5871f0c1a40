package main

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

func TestEventsFollow(t *testing.T) {
	w := healthyBackend()
	addSampleEvents(w)
	d := newFixture(t, w)
	for _, asJSON := range []bool{false, true} {
		e := d.env()
		args := []string{"events", "--follow", "--since", "2"}
		node, want := "n9", " n9\n"
		if asJSON { // The first iteration has already added the event for n9.
			args, node, want = append(args, "-o", "json"), "n8", `"node":"n8"`
		}
		ctx, stop := context.WithCancel(testContext(t))
		done := make(chan int, 1)
		go func() { done <- e.run(ctx, args) }()
		wait := func(text string) {
			t.Helper()
			for !strings.Contains(d.Out.String(), text) {
				if ctx.Err() != nil {
					t.Fatalf("never saw %q: %s", text, d.Out)
				}
				time.Sleep(time.Millisecond)
			}
		}
		wait("node-lost")
		w.AddEvents(cluster.Event{Time: noon, Kind: "note", Node: node, Reason: cluster.Reason{Message: catalog.Quote("hello")}})
		wait(want)
		stop() // Ctrl-C
		if code := <-done; code != 0 {
			t.Fatalf("exit %d: %s", code, d.Err)
		}
		if asJSON {
			for line := range strings.Lines(d.Out.String()) {
				if !json.Valid([]byte(line)) {
					t.Errorf("not JSON: %s", line)
				}
			}
		}
	}
	synctest.Test(t, func(t *testing.T) {
		d := newPipeFixture(t, healthyBackend())
		if code := d.hactl(testContext(t), "events", "-f", "--timeout", "30ms"); code != exitTimeout {
			t.Fatalf("exit %d: %s", code, d.Err)
		}
	})
}

func TestEventsAlignLongCodes(t *testing.T) {
	w := healthyBackend()
	w.AddEvents(cluster.Event{Seq: 1, Time: noon, Kind: "note", Node: "n8"},
		cluster.Event{Seq: 2, Time: noon, Kind: "a-code-that-is-very-long", Node: "n9"})
	d := newFixture(t, w)
	d.hactl(testContext(t), "events")
	column := func(text string) int {
		before, _, _ := strings.Cut(d.Out.String(), text)
		return len(before) - strings.LastIndex(before, "\n")
	}
	if want := column("SUBJECT"); column("n8") != want || column("n9") != want {
		t.Errorf("the subjects are not aligned:\n%s", d.Out)
	}
}

func TestEventsLimit(t *testing.T) {
	w := healthyBackend()
	addSampleEvents(w)
	d := newFixture(t, w)
	if code := d.hactl(testContext(t), "events", "-n", "2"); code != 0 || strings.Count(d.Out.String(), "Mar 01") != 2 ||
		strings.Contains(d.Out.String(), "configuration 7") {
		t.Errorf("exit code %d: %s%s", code, d.Out, d.Err)
	}
}

func TestEventsFollowReportsGap(t *testing.T) {
	w := healthyBackend()
	w.AddEvents(cluster.Event{Seq: 5, Time: noon, Kind: "note"})
	d := newFixture(t, w)
	e := d.env()
	ctx, stop := context.WithCancel(testContext(t))
	done := make(chan int, 1)
	go func() { done <- e.run(ctx, []string{"events", "-f"}) }()
	for !strings.Contains(d.Out.String(), "    5  ") && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	w.AddEvents(cluster.Event{Seq: 9, Time: noon, Kind: "note"})
	for !strings.Contains(d.Err.String(), "3 events between 5 and 9 are no longer kept") && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	stop()
	<-done
	if !strings.Contains(d.Err.String(), "no longer kept") {
		t.Fatal(d.Err)
	}
}

// Guarantee E1: discarded events must not look like a period in which nothing happened.
func TestEventsReportsDiscardedHistory(t *testing.T) {
	w := healthyBackend()
	w.AddEvents(cluster.Event{Seq: 5, Time: noon.Add(-time.Hour), Kind: "note"})
	for since, says := range map[string]bool{"2h": true, "10m": false, "0": true, "4": false} {
		d := newFixture(t, w)
		code := d.hactl(testContext(t), "events", "--since", since)
		if code != 0 || strings.Contains(d.Err.String(), "before number 5 are no longer kept") != says {
			t.Errorf("since %s: exit code %d: %q", since, code, d.Err)
		}
	}
}

func TestSince(t *testing.T) {
	now := time.Date(2026, 3, 5, 8, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Duration{
		"10m": 10 * time.Minute, "2d": 48 * time.Hour, "02:30": 330 * time.Minute, "22:00": 10 * time.Hour, "2026-03-05": 8 * time.Hour,
		"2026-03-04 08:00": 24 * time.Hour, "2026-03-05T07:00:00Z": time.Hour, "2027-01-01": 0, "soon": 0,
	} {
		v := &eventsCmd{env: &env{Now: func() time.Time { return now }, Zone: time.UTC}, Since: text}
		if _, age, err := v.parseSince(); age != want || (err != nil) != (want == 0) {
			t.Errorf("%s: %v, %v", text, age, err)
		}
	}
}

func TestEventsFilters(t *testing.T) {
	w := healthyBackend()
	addSampleEvents(w)
	d := newFixture(t, w)
	for flags, want := range map[string][]uint64{
		"--group web":                  {2, 3, 4, 5, 6, 7, 8},
		"--node n1":                    {3, 4, 8},
		"--node n2 --severity warning": {3, 4, 5, 6, 7, 8},
		"--node w1":                    nil,
		"--severity critical":          {5, 6, 7},
		"--incidents":                  {5, 6, 7},
		"--code group-down --last 1":   {7},
		"--code failover":              {3, 4},
		"--since 1d":                   {2, 3, 4, 5, 6, 7, 8},
	} {
		code := d.hactl(testContext(t), strings.Fields("events -o json "+flags)...)
		var events []cluster.Event
		if err := json.Unmarshal([]byte(d.Out.String()), &events); err != nil || code != exitOK {
			t.Fatalf("%s: exit code %d, %v: %s", flags, code, err, d.Err)
		}
		var got []uint64
		for _, e := range events {
			got = append(got, e.Seq)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", flags, got, want)
		}
	}
	for flags, want := range map[string]string{"--severity high": "warning or critical", "--node n9": "n1", "--code gruop-down": "group-down"} {
		if d.hactl(testContext(t), strings.Fields("events "+flags)...); !strings.Contains(d.Err.String(), want) {
			t.Errorf("%s: %q lacks %q", flags, d.Err, want)
		}
	}
}
