package main

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

func TestParseFutureTime(t *testing.T) {
	zone := time.FixedZone("", 2*60*60)
	e := &env{Now: func() time.Time { return time.Date(2026, 3, 5, 22, 0, 0, 0, zone) }, Zone: zone}
	for text, want := range map[string]string{
		"23:30": "2026-03-05T21:30:00Z", "02:00": "2026-03-06T00:00:00Z", "22:00:05": "2026-03-05T20:00:05Z",
		"2026-03-07 02:00": "2026-03-07T00:00:00Z", "2026-03-07T02:00:00Z": "2026-03-07T02:00:00Z",
		"tonight": "0001-01-01T00:00:00Z",
	} {
		if got := e.parseTime(text, e.Now(), 1).UTC().Format(time.RFC3339); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

// Times are entered and shown in the user's time zone.
func TestScheduledSwitchover(t *testing.T) {
	w := healthyBackend()
	w.OnWrite = func(_ *apitest.Backend, wr api.Request) (api.Reply, error) {
		move, _ := wr.(api.MoveRequest)
		return api.Reply{Message: "group web moves to n2 at " + move.At.UTC().Format(time.RFC3339)}, nil
	}
	d := newFixture(t, w)
	e := d.env()
	e.Now, e.Zone = time.Now, time.FixedZone("", 5*60*60+30*60)
	at := time.Now().Add(3 * time.Hour).Truncate(time.Minute)
	clock := at.In(e.Zone).Format("15:04")
	args := []string{"group", "move", "web", "n2", "--at", clock, "--pin-until", at.Add(time.Hour).Format(time.RFC3339)}
	if code := e.run(testContext(t), args); code != 0 || !strings.Contains(d.Out.String(), " "+clock+":00") {
		t.Errorf("exit code %d: %s%s", code, d.Out, d.Err)
	}
	if wr := w.Writes()[0].(api.MoveRequest); wr.Node != "n2" || !wr.At.Equal(at) || !wr.Pin.Equal(at.Add(time.Hour)) {
		t.Errorf("written: %+v", wr)
	}
	e = d.env() // The time of day in --pin-until is relative to --at.
	e.Now, e.Zone = time.Now, time.FixedZone("", 0)
	now := time.Now().UTC()
	hour := func(after time.Duration) string { return now.Add(after).Format("15:04") }
	args = []string{"group", "move", "web", "--at", hour(-time.Hour), "--pin-until", hour(2 * time.Hour)}
	if code := e.run(testContext(t), args); code != 0 ||
		w.Writes()[1].(api.MoveRequest).Pin.Sub(w.Writes()[1].(api.MoveRequest).At) != 3*time.Hour {
		t.Errorf("exit code %d: %s%s, %v", code, d.Out, d.Err, w.Writes())
	}
	for _, bad := range []string{"--at 2020-01-01", "--at 2062-01-01", "--at 2020-01-01 --pin-until 2062-01-01",
		"--at " + at.Format(time.RFC3339) + " --pin-until " + at.Add(-time.Hour).Format(time.RFC3339)} {
		code := d.hactl(testContext(t), append([]string{"group", "move", "web"}, strings.Fields(bad)...)...)
		if code != exitFailed {
			t.Errorf("%s: exit code %d: %s%s", bad, code, d.Out, d.Err)
		}
	}
	if code := d.hactl(testContext(t), "group", "cancel", "web"); code != 0 ||
		w.Writes()[len(w.Writes())-1] != (api.CancelMoveRequest{Group: "web"}) {
		t.Errorf("exit code %d: %s%s, %v", code, d.Out, d.Err, w.Writes())
	}
	if code := d.hactl(testContext(t), "node", "drain", "n1", "--to", "n2"); code != 0 ||
		w.Writes()[len(w.Writes())-1].(api.DrainRequest).To != "n2" {
		t.Errorf("exit code %d: %s%s, %v", code, d.Out, d.Err, w.Writes())
	}
}
