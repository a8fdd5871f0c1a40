package main

import (
	"strings"
	"testing"
	"time"
)

// reads makes the lines of an agent whose figure changes with each reading.
func reads(f figure, n int, at func(i int) (pid int, value float64)) lines {
	l := lines{}
	for i := range n {
		pid, value := at(i)
		l.add(reading{"n1 agent", f, pid, value})
	}
	return l
}

func TestOnlyWhatGrowsIsNamed(t *testing.T) {
	breath := func(i int) float64 { return []float64{0, 6, 3, 5, 1}[i%5] } // of a heap between two collections
	for name, c := range map[string]struct {
		l    lines
		want string
	}{
		"nothing leaks": {reads(memory, 60, func(i int) (int, float64) { return 1, 30 + breath(i) }), ""},
		"it warms up at first": {reads(memory, 60, func(i int) (int, float64) { return 1, min(30, 15+float64(i)) }),
			""},
		"memory leaks": {reads(memory, 60, func(i int) (int, float64) { return 1, 30 + breath(i) + float64(i)/2 }),
			"n1 agent: resident memory grew from 44 to 59 MB"},
		"a descriptor leaks each minute": {reads(descriptors, 60, func(i int) (int, float64) { return 1, 20 + float64(i) }),
			"n1 agent: open descriptors grew from"},
		"it leaks, and restarts set it back": {reads(goroutines, 120, func(i int) (int, float64) {
			return i / 30, 50 + float64(i%30)
		}), "n1 agent: goroutines grew from"},
		"a process is left behind": {reads(processes, 60, func(i int) (int, float64) { return 0, 2 + float64(i/40) }),
			"n1 agent: processes grew from 2 to 3"},
		"there is too little to judge": {reads(descriptors, 7, func(i int) (int, float64) { return 1, 20 * float64(i) }), ""},
	} {
		got := strings.Join(c.l.grown(), "\n")
		if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestWhatIsExplained(t *testing.T) {
	lost := entry{name: "power cut", explained: time.Second, outage: 1200 * time.Millisecond, failed: 60}
	for name, c := range map[string]struct {
		change func(*entry)
		want   string
	}{
		"an outage of the manual":        {func(*entry) {}, ""},
		"a longer one":                   {func(e *entry) { e.outage = 2100 * time.Millisecond }, "an answer for 2.1s"},
		"many short ones":                {func(e *entry) { e.outage, e.failed = 200*time.Millisecond, 500 }, "lost 500"},
		"one lost request of a move":     {func(e *entry) { e.unseen, e.outage, e.failed = true, 0, 1 }, "none may be"},
		"the machine itself was paused":  {func(e *entry) { e.outage, e.stall = 3*time.Second, 2*time.Second }, ""},
		"a request lost because of that": {func(e *entry) { e.unseen, e.stall = true, time.Second }, ""},
		"more than that can have cost":   {func(e *entry) { e.failed, e.stall = 900, time.Second }, "lost 900 requests"},
		"the machine has too much to do": {func(e *entry) { e.unseen, e.crowded = true, 99 }, ""},
		"and it explains not everything": {func(e *entry) { e.failed, e.crowded = 900, 99 }, "99 % of the time"},
		"two owners meanwhile": {func(e *entry) { e.stall, e.two = 2*time.Second, "n1 and n2 answered" },
			"two owners: n1 and n2 answered"},
		"a request that was carried out twice": {func(e *entry) { e.repeated = 1 }, "carried out twice"},
		"a session that was not copied yet":    {func(e *entry) { e.sessions = 1 }, ""},
		"a session lost by a move":             {func(e *entry) { e.unseen, e.failed, e.sessions = true, 0, 1 }, "log in"},
		"a cluster that stays sick":            {func(e *entry) { e.sick = "the standby is down" }, "the standby is down"},
	} {
		e := lost
		c.change(&e)
		got := strings.Join(verdict([]entry{e}, nil), "\n")
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
