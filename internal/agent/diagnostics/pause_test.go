package diagnostics

import (
	"log/slog"
	"os"
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

const interval = 500 * time.Millisecond

// pair is a sender and a receiver of heartbeats, each with its own clock.
type pair struct {
	*PauseRecorder
	watch            Stopwatch
	process          string
	sender, receiver time.Time
	due              time.Time // of the sender's next heartbeat
}

func newPair(dir string) *pair {
	p := &pair{PauseRecorder: OpenPauseRecorder(dir, slog.New(slog.DiscardHandler)), sender: time.Unix(500, 0),
		receiver: time.Unix(9000, 0)}
	p.run(10)
	return p
}

func (p *pair) advance(sender, receiver time.Duration) {
	p.sender, p.receiver = p.sender.Add(sender), p.receiver.Add(receiver)
}

// send returns the next heartbeats without delivering them.
func (p *pair) send(count int) (sent []Sample) {
	for range count {
		p.advance(interval, interval)
		p.watch.Advance(p.sender, p.due)
		p.due = p.sender.Add(interval)
		sent = append(sent, Sample{Process: p.process, Running: p.watch.Running()})
	}
	return sent
}

func (p *pair) deliver(sent []Sample) {
	for _, s := range sent {
		s.At = p.receiver
		p.Observe("n1", s)
	}
}

func (p *pair) run(count int) {
	for range count {
		p.deliver(p.send(1))
	}
}

func TestPauseDetection(t *testing.T) {
	const long = 14 * time.Second
	for name, c := range map[string]struct {
		happen func(*pair)
		want   []time.Duration
	}{
		"the sender is paused":         {func(p *pair) { p.advance(long, long) }, []time.Duration{long}},
		"its clock is stopped as well": {func(p *pair) { p.advance(0, long) }, []time.Duration{long}},
		"its network returns later":    {func(p *pair) { p.advance(0, long); p.deliver(p.send(6)) }, []time.Duration{long}},
		"short pauses follow each other": {func(p *pair) {
			for range 10 {
				p.advance(time.Second, time.Second)
				p.run(1)
			}
		}, []time.Duration{time.Second}},
		"heartbeats are lost":             {func(p *pair) { p.send(28) }, nil},
		"the receiver is paused":          {func(p *pair) { p.deliver(p.send(28)[:8]) }, nil},
		"the receiver's clock is stopped": {func(p *pair) { p.send(28); p.advance(0, -long) }, nil},
		"clocks drift in a long outage":   {func(p *pair) { p.send(20000); p.advance(0, 3*time.Second) }, nil},
		"the sender reboots": {func(p *pair) {
			p.advance(0, long)
			p.process, p.watch = "next",
				Stopwatch{}
		}, nil},
	} {
		p := newPair(t.TempDir())
		c.happen(p)
		p.run(10)
		var got []time.Duration
		for _, pause := range p.Pauses() {
			got = append(got, pause.Length)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: recorded %v, want %v", name, got, c.want)
		}
	}
}

func TestRecordsSurviveARestart(t *testing.T) {
	dir := t.TempDir()
	p := newPair(dir)
	p.advance(0, time.Second)
	p.run(10)
	p.save()
	if got := newPair(dir).Pauses(); len(got) != 1 || got[0] != p.Pauses()[0] {
		t.Errorf("read %v, saved %v", got, p.Pauses())
	}
	if err := os.WriteFile(p.path, []byte("[{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := newPair(dir).Pauses(); got != nil {
		t.Errorf("read %v from a damaged file", got)
	}
}

func TestRecordsAreBoundedAndKeepTheLongestPause(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	long := cluster.Pause{Node: "n1", End: now, Length: time.Minute}
	all := []cluster.Pause{long}
	for range 30 * 24 {
		now = now.Add(time.Hour)
		all = prunePauses(append(all, cluster.Pause{Node: "n1", End: now, Length: time.Second}), now)
		age := now.Sub(long.End)
		if len(all) > latestPausesKept+15 || slices.Contains(all, long) != (age <= cluster.PauseRetention) {
			t.Fatalf("after %s: %v", age, all)
		}
	}
}
